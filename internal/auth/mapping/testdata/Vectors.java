import static java.nio.charset.StandardCharsets.*;

import java.io.*;
import java.util.*;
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
    }
}
