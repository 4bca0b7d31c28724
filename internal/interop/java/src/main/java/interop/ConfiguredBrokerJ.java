package interop;

/** {@code ConfiguredBrokerJ PORT DIR} runs Qpid Broker-J from the configuration files that its first start writes to a work directory. */
public final class ConfiguredBrokerJ {
    private ConfiguredBrokerJ() {}

    public static void main(String[] args) throws Exception {
        EmbeddedBrokerJ.run(UntilClosed.port(args), "broker-j-persistent.json", args[1], "JSON");
    }
}
