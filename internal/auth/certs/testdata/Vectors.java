import static java.nio.charset.StandardCharsets.*;

import java.io.*;
import java.util.*;
import javax.security.auth.x500.X500Principal;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/** Writes what Java and Kafka return for distinguished names (names.tsv) and mapping rules (rules.tsv). */
public class Vectors {
    static byte[] tlv(int tag, byte[]... parts) throws IOException {
        var body = new ByteArrayOutputStream();
        for (var p : parts) body.write(p);
        var out = new ByteArrayOutputStream();
        out.write(tag);
        out.write(body.size());
        body.writeTo(out);
        return out.toByteArray();
    }

    static byte[] commonName(int tag, byte[] value) throws IOException {
        return tlv(0x30, tlv(0x31, tlv(0x30, tlv(6, new byte[] {0x55, 4, 3}), tlv(tag, value))));
    }

    public static void main(String[] args) throws Exception {
        var names = new ArrayList<byte[]>();
        for (var s : List.of("", "CN=alice", "CN=alice, OU=b, OU=a, O=Example Inc., L=Köln, ST=NRW, C=DE",
                "C=US, O=Example, CN=reversed", "UID=jdoe, DC=example, DC=com", "CN=a+OU=b+UID=c, O=d",
                "EMAILADDRESS=a@example.com, CN=a", "SERIALNUMBER=42, T=Dr, SURNAME=Doe, GIVENNAME=J, STREET=1 Main St",
                "OID.2.5.4.17=12345, OID.1.3.6.1.4.1.311.60.2.1.3=US, DNQ=q", "CN=\"Doe, John\", O=\"a\\\"b\""))
            names.add(new X500Principal(s).getEncoded());
        for (var s : List.of("", " ", "  a  b  ", "#a#", "a=b+c<d>e;f\\g\"h,i", "a\0b", "\ra\r", "\na\tb\n", "*.example.com",
                "a/b'c", "日本語😀", " \0 "))
            names.add(commonName(0x0c, s.getBytes(UTF_8)));
        names.add(commonName(0x14, "Jürgen".getBytes(ISO_8859_1)));
        names.add(commonName(0x14, "a_b".getBytes(ISO_8859_1)));
        names.add(commonName(0x1e, "bmp".getBytes(UTF_16BE)));
        names.add(commonName(0x16, "ia5@".getBytes(UTF_8)));
        names.add(commonName(0x12, "123".getBytes(UTF_8)));
        names.add(commonName(0x1c, "u".getBytes("UTF-32BE")));
        var hex = HexFormat.of();
        try (var out = new PrintWriter("names.tsv", UTF_8)) {
            for (var der : names)
                out.println(hex.formatHex(der) + "\t" + hex.formatHex(new X500Principal(der).getName().getBytes(UTF_8)));
        }

        try (var out = new PrintWriter("rules.tsv", UTF_8)) {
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
