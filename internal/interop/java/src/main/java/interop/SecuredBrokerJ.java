package interop;

/** Qpid Broker-J with the arguments of {@link Secured}. broker-j-secured.acl has the rights. */
public final class SecuredBrokerJ {
    private SecuredBrokerJ() {}

    public static void main(String[] args) throws Exception {
        Secured secured = Secured.of(args);
        EmbeddedBrokerJ.run(secured.port(), "broker-j-secured.json", secured.dir().toString());
    }
}
