package interop;

/** Qpid Broker-J with the arguments of {@link Secured}. broker-j-secured.acl has the rights. */
public final class SecuredBrokerJ {
    private SecuredBrokerJ() {}

    public static void main(String[] args) throws Exception {
        Secured secured = Secured.of(args);
        // On a busy machine, the first TLS handshake of a new JVM can take longer than the default of 2 s.
        System.setProperty("qpid.port.protocol_handshake_timeout", "10000");
        EmbeddedBrokerJ.run(secured.port(), "broker-j-secured.json", secured.dir().toString());
    }
}
