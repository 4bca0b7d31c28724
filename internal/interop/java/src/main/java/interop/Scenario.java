package interop;

import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.QueueBrowser;
import jakarta.jms.Session;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.Enumeration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsQueue;
import org.apache.qpid.jms.message.JmsMessageSupport;

/** Plays the steps of testdata/queue-scenarios.txt with Qpid JMS. The broker has dealt with each step before the next begins. */
final class Scenario implements AutoCloseable {
    record Step(String op, String name, String selector, String group, String key, String color,
            int priority, int delay, int ttl, boolean newest) {}

    private record Consumer(ScenarioRelay relay, Connection connection, Session session, MessageConsumer link, Deque<Message> held) {}

    private static final int INDIVIDUAL_ACKNOWLEDGE = 101;
    private static final long PATIENCE_MILLIS = 30_000;
    /** The broker alone decides what a consumer gets. A browser needs more credit after two messages. */
    private static final String OPTIONS = "?jms.prefetchPolicy.queuePrefetch=0&jms.prefetchPolicy.queueBrowserPrefetch=2"
            + "&jms.localMessageExpiry=false&jms.forceSyncSend=true";

    private final int port;
    private final boolean brokerJ;
    private final Queue queue;
    private final ScenarioClock clock;
    private final List<Connection> connections = new ArrayList<>();
    private final Map<String, Consumer> consumers = new HashMap<>();
    private final Map<String, List<Object>> sent = new HashMap<>();
    private final Session session;
    private final MessageProducer producer;

    Scenario(int port, boolean brokerJ, String queueName, ScenarioClock clock) throws JMSException {
        this.port = port;
        this.brokerJ = brokerJ;
        this.clock = clock;
        queue = new JmsQueue(queueName);
        session = connect(port).createSession();
        producer = session.createProducer(queue);
    }

    /** Returns the messages that each step got. */
    List<String> play(List<Step> steps) throws Exception {
        List<String> results = new ArrayList<>();
        for (Step step : steps) {
            List<String> got = new ArrayList<>();
            Consumer consumer = consumers.get(step.name());
            switch (step.op()) {
                case "send" -> send(step);
                case "open" -> open(step);
                case "get" -> hold(consumer, receiveNow(consumer), got);
                case "all" -> {
                    while (hold(consumer, receiveNow(consumer), got)) {
                        clock.check();
                    }
                }
                case "await" -> hold(consumer, receiveDuringTick(consumer), got);
                case "browse" -> browse(step.selector(), got);
                case "accept" -> settle(consumer, step, JmsMessageSupport.ACCEPTED);
                case "reject" -> settle(consumer, step, JmsMessageSupport.REJECTED);
                case "release" -> settle(consumer, step, JmsMessageSupport.RELEASED);
                case "fail" -> settle(consumer, step, JmsMessageSupport.MODIFIED_FAILED);
                case "refuse" -> settle(consumer, step, JmsMessageSupport.MODIFIED_FAILED_UNDELIVERABLE);
                case "close" -> {
                    consumer.session().close();
                    roundTrip(consumer);
                }
                case "cut" -> consumer.relay().cut();
                case "tick" -> clock.tick();
                default -> throw new IllegalArgumentException("unknown step " + step.op());
            }
            clock.check();
            results.add(String.join(" ", got));
        }
        return results;
    }

    @Override
    public void close() throws JMSException {
        for (Connection connection : connections) {
            connection.close();
        }
    }

    private Connection connect(int to) throws JMSException {
        Connection connection = new JmsConnectionFactory("amqp://127.0.0.1:" + to + OPTIONS).createConnection();
        connections.add(connection);
        connection.start();
        return connection;
    }

    private void open(Step step) throws JMSException, IOException {
        ScenarioRelay relay = new ScenarioRelay(port);
        Connection connection = connect(relay.port());
        Session own = connection.createSession(INDIVIDUAL_ACKNOWLEDGE);
        consumers.put(step.name(), new Consumer(relay, connection, own, own.createConsumer(queue, step.selector()), new ArrayDeque<>()));
    }

    private void send(Step step) throws JMSException, ScenarioClock.Late {
        Message message = session.createTextMessage(step.name());
        for (var property : Map.of("JMSXGroupID", step.group(), "article", step.key(), "color", step.color()).entrySet()) {
            if (!property.getValue().isEmpty()) {
                message.setStringProperty(property.getKey(), property.getValue());
            }
        }
        long delay = clock.span(step.delay());
        long ttl = clock.span(step.ttl());
        producer.setDeliveryDelay(delay);
        producer.send(message, DeliveryMode.NON_PERSISTENT, step.priority(), ttl);
        clock.started(step.delay(), delay);
        clock.started(step.ttl(), ttl);
        sent.put(step.name(), fields(message));
    }

    /**
     * Broker-J is asked twice. With shared groups, it ends a drain without the waiting message if it had meant to offer the consumer
     * an earlier one that has since left the queue (DefinedGroupMessageGroupManager.assignMessage).
     */
    private Message receiveNow(Consumer consumer) throws JMSException {
        Message message = consumer.link().receiveNoWait();
        return message == null && brokerJ ? consumer.link().receiveNoWait() : message;
    }

    private Message receiveDuringTick(Consumer consumer) throws Exception {
        FutureTask<Message> receive = new FutureTask<>(() -> consumer.link().receive(clock.tickMillis + PATIENCE_MILLIS));
        new Thread(receive).start();
        clock.tick();
        return receive.get();
    }

    private boolean hold(Consumer consumer, Message message, List<String> got) throws JMSException {
        if (message != null) {
            consumer.held().add(message);
            got.add(describe(message));
        }
        return message != null;
    }

    private void browse(String selector, List<String> got) throws JMSException {
        try (QueueBrowser browser = session.createBrowser(queue, selector)) {
            for (Enumeration<?> messages = browser.getEnumeration(); messages.hasMoreElements();) {
                got.add(describe((Message) messages.nextElement()));
            }
        }
    }

    private static void settle(Consumer consumer, Step step, int outcome) throws JMSException {
        Message message = step.newest() ? consumer.held().pollLast() : consumer.held().pollFirst();
        if (message != null) {
            message.setIntProperty(JmsMessageSupport.JMS_AMQP_ACK_TYPE, outcome);
            message.acknowledge();
            roundTrip(consumer);
        }
    }

    /** Waits until the broker has dealt with the consumer's frames: an outcome has no answer of its own. */
    private static void roundTrip(Consumer consumer) throws JMSException {
        consumer.connection().createSession().close();
    }

    /** Returns the name of a message, its JMSXDeliveryCount if it is redelivered, and its fields if they changed on the way. */
    private String describe(Message message) throws JMSException {
        String name = message.getBody(String.class);
        String count = message.getJMSRedelivered() ? "#" + message.getIntProperty("JMSXDeliveryCount") : "";
        List<Object> fields = fields(message);
        return name + count + (fields.equals(sent.get(name)) ? "" : " sent as " + sent.get(name) + ", received as " + fields);
    }

    private static List<Object> fields(Message m) throws JMSException {
        return List.of(m.getJMSMessageID(), m.getJMSDeliveryMode(), m.getJMSPriority(), m.getJMSTimestamp(), m.getJMSDeliveryTime(),
                m.getJMSExpiration(), String.valueOf(m.getStringProperty("JMSXGroupID")));
    }
}
