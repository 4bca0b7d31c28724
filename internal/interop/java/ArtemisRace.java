import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.activemq.artemis.api.core.QueueConfiguration;
import org.apache.activemq.artemis.api.core.RoutingType;
import org.apache.activemq.artemis.api.core.SimpleString;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.server.ActiveMQServer;
import org.apache.activemq.artemis.core.server.ActiveMQServers;
import org.apache.activemq.artemis.core.server.Queue;
import org.apache.activemq.artemis.core.settings.impl.AddressSettings;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Shows that Artemis can lose messages when the connection of a busy AMQP consumer drops.
 *
 * <p>Two Qpid JMS consumers share a queue of an in-memory broker. One acknowledges what it gets. The other never
 * acknowledges, and loses its connection during each burst of messages. So every message should reach the first.
 *
 * <p>The cause is that MessageReferenceImpl.onDelivery stores the consumer's writer in the message's reference, which is
 * then queued as a task. If the message moves to another consumer before that task runs, the task uses the new
 * consumer's writer from the wrong thread.
 *
 * <p>With artemis-server, artemis-amqp-protocol, qpid-jms-client and their dependencies in lib/, run
 *
 * <pre>java -cp 'lib/*' ArtemisRace.java [DROPS [ACCEPTOR-OPTIONS]]</pre>
 *
 * The options {@code remotingThreads=1} are the workaround. A message counts as lost if its text has reached neither the
 * first consumer nor DLQ when both queues are empty. The program fails if there is one. As this is a race, some runs lose nothing.
 */
public final class ArtemisRace {
    private static final int BURST = 300;
    private static final InetAddress LOOPBACK = InetAddress.getLoopbackAddress();

    private final Set<String> missing = ConcurrentHashMap.newKeySet();
    private final AtomicInteger garbled = new AtomicInteger();
    private int port;

    public static void main(String[] args) {
        try {
            int lost = new ArtemisRace().run(args.length > 0 ? Integer.parseInt(args[0]) : 3000, args.length > 1 ? args[1] : "");
            System.exit(lost == 0 ? 0 : 1);
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(2);
        }
    }

    private int run(int drops, String acceptorOptions) throws Exception {
        ActiveMQServer broker = startBroker(acceptorOptions);
        Queue work = broker.createQueue(QueueConfiguration.of("work").setRoutingType(RoutingType.ANYCAST));
        Queue dead = broker.createQueue(QueueConfiguration.of("DLQ").setRoutingType(RoutingType.ANYCAST));
        Session session = connect(port, 0).createSession();
        MessageProducer producer = session.createProducer(session.createQueue("work"));

        for (int burst = 0; burst < drops; burst++) {
            // A garbled transfer can stall or disconnect the survivor, so each burst has a new one.
            try (Connection survivor = connect(port, 1000); Relay relay = new Relay(port); Connection doomed = connect(relay.port(), 250)) {
                listen(survivor, Session.AUTO_ACKNOWLEDGE, "work", this::received);
                listen(doomed, Session.CLIENT_ACKNOWLEDGE, "work", message -> relay.close());
                for (int i = 1; i <= BURST; i++) {
                    String text = "message " + (burst * BURST + i);
                    missing.add(text);
                    // Only a persistent send waits for the broker.
                    producer.setDeliveryMode(i == BURST ? DeliveryMode.PERSISTENT : DeliveryMode.NON_PERSISTENT);
                    producer.send(session.createTextMessage(text));
                }
                relay.close();
                awaitEmpty(work, 500);
            } catch (JMSException e) {
                System.err.println("burst " + burst + ": " + e); // if a send has failed, the run is inconclusive
            }
        }

        Connection last = connect(port, 1000);
        listen(last, Session.AUTO_ACKNOWLEDGE, "work", this::received);
        listen(last, Session.AUTO_ACKNOWLEDGE, "DLQ", this::received);
        boolean empty = awaitEmpty(work, 30_000) && awaitEmpty(dead, 30_000);
        System.out.printf("Artemis %s, %d dropped connections, %d messages: %d lost (%d unreadable deliveries, %d dead letters)%n",
                broker.getVersion().getFullVersion(), drops, work.getMessagesAdded(), missing.size(), garbled.get(), dead.getMessagesAdded());
        if (!empty || work.getMessagesAdded() != (long) drops * BURST) {
            throw new IllegalStateException("inconclusive: " + (empty ? "some sends failed" : "the broker still has messages"));
        }
        return missing.size();
    }

    private ActiveMQServer startBroker(String acceptorOptions) throws Exception {
        try (ServerSocket free = new ServerSocket(0, 1, LOOPBACK)) {
            port = free.getLocalPort();
        }
        ActiveMQServer broker = ActiveMQServers.newActiveMQServer(new ConfigurationImpl()
                .setSecurityEnabled(false)
                .setMaxDiskUsage(-1)
                .addAddressSetting("#", new AddressSettings().setDeadLetterAddress(SimpleString.of("DLQ")).setMaxDeliveryAttempts(-1))
                .addAcceptorConfiguration("amqp", "tcp://127.0.0.1:" + port + "?protocols=AMQP;" + acceptorOptions), false);
        broker.start();
        return broker;
    }

    private void received(Message message) {
        try {
            missing.remove(message.getBody(String.class));
        } catch (JMSException | RuntimeException e) {
            garbled.incrementAndGet();
        }
    }

    private static Connection connect(int port, int prefetch) throws JMSException {
        Connection connection = new JmsConnectionFactory(
                "amqp://127.0.0.1:" + port + "?jms.closeTimeout=2000&jms.sendTimeout=60000&jms.requestTimeout=60000&jms.prefetchPolicy.all=" + prefetch).createConnection();
        connection.start();
        return connection;
    }

    private static void listen(Connection connection, int mode, String queue, MessageListener listener) throws JMSException {
        Session session = connection.createSession(mode);
        session.createConsumer(session.createQueue(queue)).setMessageListener(listener);
    }

    private static boolean awaitEmpty(Queue queue, int millis) throws InterruptedException {
        for (int i = 0; i < millis && queue.getMessageCount() > 0; i++) {
            Thread.sleep(1);
        }
        return queue.getMessageCount() == 0;
    }

    /** Passes one TCP connection on to the broker. Closing the relay drops that connection. */
    private static final class Relay implements AutoCloseable {
        private final ServerSocket listener = new ServerSocket(0, 1, LOOPBACK);
        private final Socket broker;

        Relay(int brokerPort) throws IOException {
            broker = new Socket(LOOPBACK, brokerPort);
            new Thread(() -> {
                try (listener; Socket client = listener.accept()) {
                    new Thread(() -> copy(client, broker)).start();
                    copy(broker, client);
                } catch (IOException e) {
                    e.printStackTrace();
                }
            }).start();
        }

        int port() {
            return listener.getLocalPort();
        }

        private static void copy(Socket from, Socket to) {
            try {
                to.setTcpNoDelay(true);
                from.getInputStream().transferTo(to.getOutputStream());
            } catch (IOException e) {
                // The connection was dropped.
            }
        }

        @Override
        public void close() {
            try {
                broker.close();
            } catch (IOException e) {
                e.printStackTrace();
            }
        }
    }
}
