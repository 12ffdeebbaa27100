import static java.nio.charset.StandardCharsets.*;

import java.io.*;
import java.util.*;
import javax.security.auth.x500.X500Principal;

/** Writes to names.tsv how Java formats distinguished names. */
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
    }
}
