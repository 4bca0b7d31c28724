package interop;

import java.util.List;
import java.util.stream.Stream;
import org.apache.activemq.broker.BrokerPlugin;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import org.apache.activemq.security.AuthorizationEntry;
import org.apache.activemq.security.AuthorizationPlugin;
import org.apache.activemq.security.DefaultAuthorizationMap;
import org.apache.activemq.security.JaasAuthenticationPlugin;
import org.apache.activemq.security.JaasDualAuthenticationPlugin;
import org.apache.activemq.security.TempDestinationAuthorizationEntry;

/**
 * ActiveMQ Classic with the arguments of {@link Secured}. It listens only on PORT, and takes users from certificates if that
 * is also the CERTIFICATE-PORT. One broker cannot do both, as its plugin treats all ports with TLS alike.
 */
public final class SecuredActiveMQ {
    private SecuredActiveMQ() {}

    private static final List<String> QUEUES = List.of("orders", "requests", "in", "out", "dead", "forbidden");

    public static void main(String[] args) throws Exception {
        Secured secured = Secured.of(args);
        secured.useJaas("org.apache.activemq.jaas", "group");
        System.setProperty("javax.net.ssl.keyStore", secured.dir().resolve("server.p12").toString());
        System.setProperty("javax.net.ssl.keyStorePassword", Secured.PASSWORD);
        System.setProperty("javax.net.ssl.trustStore", secured.dir().resolve("trust.p12").toString());
        System.setProperty("javax.net.ssl.trustStorePassword", Secured.PASSWORD);

        boolean byCertificate = secured.port() == secured.certificatePort();
        JaasDualAuthenticationPlugin dual = new JaasDualAuthenticationPlugin();
        dual.setSslConfiguration("certificate");
        JaasAuthenticationPlugin login = byCertificate ? dual : new JaasAuthenticationPlugin();
        login.setConfiguration("password");

        BrokerService broker = new BrokerService();
        broker.setBrokerName("port" + secured.port()); // which names its store
        broker.setDataDirectoryFile(secured.dir().toFile());
        broker.setUseJmx(false);
        broker.setUseShutdownHook(false);
        broker.getSystemUsage().getMemoryUsage().setLimit(64 << 20);
        broker.setDestinations(Stream.concat(QUEUES.stream().map(ActiveMQQueue::new), Stream.of(new ActiveMQTopic("news")))
                .toArray(ActiveMQDestination[]::new));
        broker.setPlugins(new BrokerPlugin[] {login, new AuthorizationPlugin(rights())});
        broker.addConnector("amqp+ssl://127.0.0.1:" + secured.port() + "?transport.needClientAuth=" + byCertificate);
        broker.start();
        broker.waitUntilStarted();

        UntilClosed.ready(secured.port());
        System.exit(0);
    }

    private static DefaultAuthorizationMap rights() throws Exception {
        String all = String.join(",", Secured.USERS);
        DefaultAuthorizationMap rights = new DefaultAuthorizationMap(List.of(
                // destination, write, read, admin
                entry(new ActiveMQQueue(">"), "admin", "admin", "admin"),
                entry(new ActiveMQQueue("orders"), "sender", "", ""),
                entry(new ActiveMQQueue("requests"), "asker", "worker", ""),
                entry(new ActiveMQQueue("in"), "", "mover", ""),
                entry(new ActiveMQQueue("out"), "mover", "", ""),
                entry(new ActiveMQQueue("dead"), "mover", "", ""),
                entry(new ActiveMQTopic("news"), "admin", "subscriber", "admin"),
                entry(new ActiveMQTopic("ActiveMQ.Advisory.>"), all, all, all)));
        TempDestinationAuthorizationEntry temporary = new TempDestinationAuthorizationEntry();
        temporary.setWrite("worker");
        temporary.setRead("asker");
        temporary.setAdmin("asker");
        rights.setTempDestinationAuthorizationEntry(temporary);
        return rights;
    }

    private static AuthorizationEntry entry(ActiveMQDestination destination, String write, String read, String admin) throws Exception {
        AuthorizationEntry entry = new AuthorizationEntry();
        entry.setDestination(destination);
        entry.setWrite(write);
        entry.setRead(read);
        entry.setAdmin(admin);
        return entry;
    }
}
