package interop;

import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.activemq.artemis.core.config.Configuration;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.server.ActiveMQServer;
import org.apache.activemq.artemis.core.server.ActiveMQServers;
import org.apache.activemq.artemis.spi.core.security.ActiveMQJAASSecurityManager;

/**
 * ActiveMQ Artemis on 127.0.0.1 that offers SCRAM-SHA-256 and PLAIN: {@code ScramArtemis PORT DIR}. Only SCRAM knows
 * the user clerk, and only PLAIN the user porter. Both have the password hunter2.
 */
public final class ScramArtemis {
    private ScramArtemis() {}

    private static final String LOGIN = """
            plain {
                org.apache.activemq.artemis.spi.core.security.jaas.PropertiesLoginModule sufficient
                org.apache.activemq.jaas.properties.user="plain.properties"
                org.apache.activemq.jaas.properties.role="roles.properties";
                org.apache.activemq.artemis.spi.core.security.jaas.SCRAMLoginModule sufficient;
            };
            scram {
                org.apache.activemq.artemis.spi.core.security.jaas.SCRAMPropertiesLoginModule required
                org.apache.activemq.jaas.properties.user="scram.properties"
                org.apache.activemq.jaas.properties.role="roles.properties";
            };
            """;

    public static void main(String[] args) throws Exception {
        int port = UntilClosed.port(args);
        Path dir = Path.of(args[1]);
        Files.writeString(dir.resolve("plain.properties"), "porter=hunter2\n");
        Files.writeString(dir.resolve("scram.properties"), "clerk=hunter2\n");
        Files.writeString(dir.resolve("roles.properties"), "users=clerk,porter\n");
        System.setProperty("java.security.auth.login.config", Files.writeString(dir.resolve("login.config"), LOGIN).toString());

        Configuration configuration = new ConfigurationImpl()
                .setName("scram")
                .setMaxDiskUsage(-1)
                .setJMXManagementEnabled(false)
                .addAcceptorConfiguration("artemis", "tcp://127.0.0.1:" + port
                        + "?protocols=AMQP;saslMechanisms=SCRAM-SHA-256,PLAIN;saslLoginConfigScope=scram");
        ActiveMQServer server = ActiveMQServers.newActiveMQServer(configuration, null, new ActiveMQJAASSecurityManager("plain"), false);
        server.start();

        UntilClosed.ready(port);
        System.exit(0);
    }
}
