package interop;

import java.net.URL;
import java.util.Map;
import org.apache.qpid.server.SystemLauncher;

/**
 * Qpid Broker-J on 127.0.0.1: {@code EmbeddedBrokerJ PORT [data=DIR]}. broker-j-virtualhost.json defines the queues that it
 * creates on demand in memory, and broker-j-installed.json those with a data directory.
 */
public final class EmbeddedBrokerJ {
    private EmbeddedBrokerJ() {}

    public static void main(String[] args) throws Exception {
        int port = UntilClosed.port(args);
        String data = Options.of(args, "data").get("data");
        run(port, data == null ? "broker-j.json" : "broker-j-persistent.json", data);
    }

    /** Runs a broker with the configuration in a resource. Its directory for data may be null. */
    static void run(int port, String resource, String data) throws Exception {
        run(port, resource, data, "Memory");
    }

    /** With the store "JSON", the resource only supplies the first config.json in the directory. */
    static void run(int port, String resource, String data, String store) throws Exception {
        setProperties(port);
        if (data != null) {
            System.setProperty("qpid.work_dir", data);
            System.setProperty("derby.system.home", data);
        }
        URL configuration = EmbeddedBrokerJ.class.getResource(resource);
        new SystemLauncher().startup(Map.of(
                "type", store,
                "initialConfigurationLocation", configuration.toExternalForm(),
                "startupLoggedToSystemOut", true));

        UntilClosed.ready(port);
        System.exit(0);
    }

    /** Sets the system properties that every Broker-J of the tests needs. */
    static void setProperties(int port) {
        // For ${...} in the configuration.
        System.setProperty("interop.port", String.valueOf(port));
        // Derby starts even for a broker in memory, and would write derby.log to the working directory.
        System.setProperty("derby.stream.error.method", "java.io.OutputStream.nullOutputStream");
        // On a busy machine, the first handshake of a new JVM can take longer than the default of 2 s, above all with TLS.
        System.setProperty("qpid.port.protocol_handshake_timeout", "10000");
    }
}
