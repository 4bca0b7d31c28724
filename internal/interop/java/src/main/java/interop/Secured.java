package interop;

import java.io.InputStream;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.List;

/**
 * What the secured brokers share. Their arguments are {@code PORT CERTIFICATE-PORT DIR}. Both ports have TLS, and the
 * second takes the user from a client certificate. DIR has ca.pem, server.pem and server.key.
 */
record Secured(int port, int certificatePort, Path dir) {
    static final String PASSWORD = "secret"; // of each user, and of the key stores
    static final List<String> USERS = List.of("admin", "sender", "asker", "worker", "mover", "limited", "subscriber", "checker");

    /** Reads the arguments, and converts the files of DIR to server.p12 and trust.p12. */
    static Secured of(String[] args) throws Exception {
        Secured s = new Secured(UntilClosed.port(args), Integer.parseInt(args[1]), Path.of(args[2]));
        byte[] encoded = Base64.getMimeDecoder().decode(Files.readString(s.dir.resolve("server.key")).replaceAll("-----.*-----", ""));
        PrivateKey key = KeyFactory.getInstance("EC").generatePrivate(new PKCS8EncodedKeySpec(encoded));
        s.store("server.p12", new KeyStore.PrivateKeyEntry(key, new Certificate[] {s.certificate("server.pem")}),
                new KeyStore.PasswordProtection(PASSWORD.toCharArray()));
        s.store("trust.p12", new KeyStore.TrustedCertificateEntry(s.certificate("ca.pem")), null);

        // For ${...} in a configuration.
        System.setProperty("interop.port", args[0]);
        System.setProperty("interop.certificatePort", args[1]);
        System.setProperty("interop.dir", args[2]);
        return s;
    }

    private Certificate certificate(String file) throws Exception {
        try (InputStream in = Files.newInputStream(dir.resolve(file))) {
            return CertificateFactory.getInstance("X.509").generateCertificate(in);
        }
    }

    private void store(String file, KeyStore.Entry entry, KeyStore.ProtectionParameter protection) throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        store.setEntry("only", entry, protection);
        try (OutputStream out = Files.newOutputStream(dir.resolve(file))) {
            store.store(out, PASSWORD.toCharArray());
        }
    }

    /**
     * Sets up the JAAS domains "password" and "certificate". Each user has a role of the same name. As with
     * {@code artemis create}, the broker notices a change to the files users and roles.
     */
    void useJaas(String modulePackage, String roleOption) throws Exception {
        Files.write(dir.resolve("users"), USERS.stream().map(user -> user + "=" + PASSWORD).toList());
        Files.write(dir.resolve("subjects"), USERS.stream().map(user -> user + "=CN=" + user).toList());
        Files.write(dir.resolve("roles"), USERS.stream().map(user -> user + "=" + user).toList());
        Path login = Files.writeString(dir.resolve("login.config"), """
                password {
                    %1$s.PropertiesLoginModule required
                    reload=true
                    org.apache.activemq.jaas.properties.user=users
                    org.apache.activemq.jaas.properties.%2$s=roles;
                };
                certificate {
                    %1$s.TextFileCertificateLoginModule required
                    org.apache.activemq.jaas.textfiledn.user=subjects
                    org.apache.activemq.jaas.textfiledn.%2$s=roles;
                };
                """.formatted(modulePackage, roleOption));
        System.setProperty("java.security.auth.login.config", login.toString());
    }
}
