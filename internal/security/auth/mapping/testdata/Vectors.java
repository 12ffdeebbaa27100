import static java.nio.charset.StandardCharsets.*;

import java.io.*;
import java.util.*;
import org.apache.kafka.common.security.kerberos.*;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/**
 * Writes the user names that Kafka's mapping rules return. Run it in this directory with the jars of Apache Kafka:
 *
 * <pre>java -cp 'KAFKA/libs/*' Vectors.java</pre>
 */
public class Vectors {
    public static void main(String[] args) throws Exception {
        try (var out = new PrintWriter("certificates.tsv", UTF_8)) {
            for (var rules : List.of("DEFAULT", "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, DEFAULT",
                    "RULE:^CN=(.*?),OU=(.*?),O=(.*)$/$1@$2/U,RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/",
                    "RULE:.*/x/", "RULE:(.*)/<$1>/", "RULE:^(.*)$/<$1>/", "RULE:CN=(.*?)/$1/", "RULE:.*CN=([^,]+).*/$1/L",
                    "RULE:^CN=([^,]*).*/$1@$4/", "RULE:^CN=([^,]*).*/$12a$0/", "RULE:^CN=(?<user>[^,]*).*/${user}\\$\\/x/",
                    "RULE:^CN=a\\/b.*$/slash/,DEFAULT", "RULE:^CN=(\\w{1,5}),.*/$1/L ,,DEFAULT", "RULE:CN=Duke|CN=Duke,.*/y/",
                    "RULE:^CN=((\\\\,|[^,])+).*$/$1/",
                    "RULE:^(?=.*OU=ServiceUsers)CN=([^,]+).*$/$1/L", "RULE:^CN=(?!Duke)(.*)$/$1/,DEFAULT", "RULE:(?!x).*/x/",
                    "RULE:^CN=(.*?)(?<!\\\\),.*$/$1/", "RULE:^(?<type>\\w++)=(?>([^,]*)).*/$2\\$${type}$1$3/",
                    "RULE:.*(\\w).*\\1.*/$1/", "RULE:^CN=(\\p{Alpha}+)\\P{Alnum}.*/$1/", "RULE:^(?=C)\\QCN=\\E([\\p{Lower}\\/]+)\\Z/$1/"))
                for (var name : List.of("CN=Duke,OU=ServiceUsers,O=Org", "CN=Duke", "OU=x,CN=a.b", "CN=a/b", "CN=Doe\\, J,O=x", "O=none")) {
                    String principal;
                    try {
                        principal = SslPrincipalMapper.fromRules(rules).getName(name);
                    } catch (SslPrincipalMapper.NoMatchingRule e) {
                        principal = "(no match)";
                    }
                    out.println(rules + "\t" + name + "\t" + principal);
                }
        }

        try (var out = new PrintWriter("kerberos.tsv", UTF_8)) {
            for (var rules : List.of("DEFAULT", "RULE:[1:$1]", "RULE:[2:$1]", "RULE:[1:$1]/L,RULE:[2:$1]/U", "RULE:[1:$1]L",
                    "RULE:[1:$1@$0](.*@OTHER.COM)s/@.*//,DEFAULT", "RULE:[1:$1@$0](.*@OTHER.COM),DEFAULT",
                    "RULE:[1:$1@$0](.*@OTHER.COM)s/@.*///L,DEFAULT", "RULE:[1:$1@$0](.*@OTHER.COM)s/@.*//L",
                    "RULE:[2:$1@$0](kafka@.*)s/.*/broker/,RULE:[1:$1]", "RULE:[2:$1@$0](kafka@.*)s/.*/broker/g",
                    "RULE:[2:$1-$2]s/\\./_/", "RULE:[2:$1-$2]s/\\./_/g", "RULE:[2:$1-$2]s/\\./_/g/U", "RULE:[2:$1/$2],DEFAULT",
                    "RULE:[1:$1]s/a*/x/g", "RULE:[1:$1]s/a*/x/", "RULE:[1:$1]s//x/g", "RULE:[1:$1](ali)", "RULE:[1:$1]()",
                    "RULE:[1:$1@$0]s/(.*)@(\\w+).*/$2-$1/", "RULE:[1:$1@$0]s/(?<user>.*)@.*/${user}\\$/", "RULE:[1:$1]s/(.)/$10/g",
                    "RULE:[2:$2]s/(?<=\\w)\\..*//", "RULE:[1:$1]s/(?i)A/4/g", "RULE:[1:$01$1](\\p{Lower}+|Bob.*)", "RULE:[1:fixed]",
                    "RULE:[3:$1],DEFAULT", "RULE:[0:$0],DEFAULT", "RULE:[1:$1.$0]s/x/y/", "DEFAULT,RULE:[1:guest]"))
                for (var name : List.of("alice@EXAMPLE.COM", "Bob@OTHER.COM", "baab@example.com", "kafka/a.example.com@EXAMPLE.COM",
                        "Alice/admin@OTHER.COM", "a/b/c@EXAMPLE.COM", "alice\\@corp.com@EXAMPLE.COM", "HOST$@EXAMPLE.COM")) {
                    var namer = KerberosShortNamer.fromUnparsedRules("EXAMPLE.COM", List.of(rules.split(",")));
                    String user;
                    try {
                        user = namer.shortName(KerberosName.parse(name));
                    } catch (NoMatchingRule | IllegalArgumentException e) {
                        user = "(no match)";
                    }
                    out.println(rules + "\t" + name + "\t" + user);
                }
        }
    }
}
