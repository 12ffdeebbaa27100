import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.security.*;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.*;
import javax.crypto.spec.SecretKeySpec;
import javax.net.ssl.SSLEngine;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;
import org.bouncycastle.jce.provider.BouncyCastleProvider;

/** The part of setups.sh that writes Java's stores, and runs a handshake between Kafka's TLS engines for each setup. */
public class Setups {
    static Certificate certificate(String name) throws Exception {
        return CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(name + ".crt"));
    }

    static void addKey(KeyStore store, String alias, String name, String password) throws Exception {
        var der = Base64.getMimeDecoder().decode(Files.readString(Path.of(name + ".key")).replaceAll("-----.*", ""));
        var leaf = certificate(name);
        var key = KeyFactory.getInstance(leaf.getPublicKey().getAlgorithm()).generatePrivate(new PKCS8EncodedKeySpec(der));
        store.setKeyEntry(alias, key, password.toCharArray(), new Certificate[] {leaf, certificate("ca")});
    }

    static String typeOf(String file) {
        return file.endsWith("p12") ? "PKCS12" : file.endsWith("jks") ? "JKS" : file.endsWith("jceks") ? "JCEKS" : "PEM";
    }

    static void writeStore(String name, String suffix, String password) throws Exception {
        var store = suffix.equals("bc.p12") ? KeyStore.getInstance("PKCS12", new BouncyCastleProvider()) : KeyStore.getInstance(typeOf(suffix));
        store.load(null, null);
        addKey(store, "broker", "broker", name.equals("key-password") ? "other" : password);
        if (name.equals("several-keys")) addKey(store, "another", "rsa1024", password);
        if (name.equals("odd-entries")) {
            addKey(store, "a-ed448", "ed448", password);
            for (var ca : List.of("brainpool", "ca", "negative-root", "expired-root")) store.setCertificateEntry(ca, certificate(ca));
            if (suffix.equals("jceks") || suffix.equals("p12"))
                for (var alias : List.of("aes", "hmac"))
                    store.setKeyEntry(alias, new SecretKeySpec(new byte[16], "AES"), password.toCharArray(), null);
        }
        try (var out = new FileOutputStream(name + "." + suffix)) {
            store.store(out, password.toCharArray());
        }
    }

    static DefaultSslEngineFactory configure(String text) {
        var properties = new HashMap<String, Object>();
        for (var pair : text.trim().split(" +")) {
            var parts = ("ssl." + pair).split("=", 2);
            properties.put(parts[0], parts[1]);
            if (parts[0].endsWith("location")) properties.put(parts[0].replace("location", "type"), typeOf(parts[1]));
        }
        properties.putAll(new ConfigDef().withClientSslSupport().parse(properties));
        var factory = new DefaultSslEngineFactory();
        factory.configure(properties);
        return factory;
    }

    static void step(SSLEngine engine, ByteBuffer in, ByteBuffer out) throws Exception {
        engine.wrap(ByteBuffer.allocate(0), out);
        engine.unwrap(in.flip(), ByteBuffer.allocate(1 << 16));
        in.compact();
        for (Runnable task; (task = engine.getDelegatedTask()) != null; ) task.run();
    }

    static String judge(String name, String brokerProperties, String clientProperties) {
        try {
            var broker = configure(brokerProperties).createServerSslEngine("localhost", 1);
            var client = configure(clientProperties).createClientSslEngine("localhost", 1, "https");
            ByteBuffer toBroker = ByteBuffer.allocate(1 << 16), toClient = ByteBuffer.allocate(1 << 16);
            for (int i = 0; i < 30; i++) {
                step(client, toClient, toBroker);
                step(broker, toBroker, toClient);
            }
            broker.getSession().getPeerPrincipal();
            return "accepted";
        } catch (Exception e) {
            System.out.println(name + ": " + e);
            return "rejected";
        }
    }

    public static void main(String[] args) throws Exception {
        for (var suffix : List.of("jks", "jceks", "p12", "bc.p12"))
            for (var name : List.of("plain", "several-keys", "odd-entries", "key-password")) writeStore(name, suffix, "secret");
        writeStore("unicode", "jks", "\u043f\u0430\u0440\u043e\u043b\u044c");
        for (var aliases : List.of("old-new", "new-old", "client-admin", "admin-client")) {
            var store = KeyStore.getInstance("PKCS12");
            store.load(null, null);
            addKey(store, aliases.split("-")[0], "client", "secret");
            addKey(store, aliases.split("-")[1], "unknown-critical", "secret");
            store.store(new FileOutputStream(aliases + ".p12"), "secret".toCharArray());
        }

        var lines = Files.readAllLines(Path.of("list"));
        var usual = lines.get(0).split("\t");
        try (var out = new PrintWriter(args[0], UTF_8)) {
            for (var line : lines) {
                var row = line.split("\t", -1);
                out.println(line + "\t" + judge(row[0], usual[1] + " " + row[1], usual[2] + " " + row[2]));
            }
        }
    }
}
