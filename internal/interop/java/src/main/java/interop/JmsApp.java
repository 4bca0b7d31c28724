package interop;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TextMessage;
import jakarta.jms.Topic;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.io.Serializable;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Enumeration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * A JMS application controlled by tests: it reads a command from each line of standard input and writes an answer to standard
 * output, both JSON objects. It uses only the JMS interfaces, so it sees what any JMS application sees. {@link Tagged}
 * describes tagged values, and {@link View} the messages in answers.
 *
 * <p>The answer to a failed command is {"error": {"t": "error", "step": ..., "message": ..., "cause": ...}}, where "step" is
 * the JMS call that threw, or "command" for an invalid command. Earlier steps of the command remain in effect. A command's
 * "op" is one of these:
 *
 * <pre>
 * connect                fields: "url", with options; the scheme "core:" selects Artemis's client, "openwire:" Classic's, and
 *                          any other Qpid JMS; optionally "clientID"
 *                        answer: {}; closes the previous connection
 * temporary              fields: "kind": "temporary-queue" or "temporary-topic"
 *                        answer: "destination"
 * send                   fields: "destination", and a message (below)
 *                        answer: "observed": the message after send, without its body
 * subscribe              fields: "consumer": a name; "destination", "selector", "ack", "noLocal"; for a subscription its
 *                          name, "subscription", with "durable", "shared" or both
 *                        answer: {}; the consumer stays open
 * receive                fields: "consumer", or "destination", "selector", "ack" for a temporary consumer; "timeout", "then"
 *                        answer: "message", or null
 * browse                 fields: "destination"
 *                        answer: "replies": the texts that a QueueBrowser shows
 * reply                  fields: "destination", "selector", "ack", "timeout", "passCorrelationID", and a message (below)
 *                        answer: "request", or null; "observed": the reply after send
 * serve                  fields: those of "subscribe"
 *                        answer: {}; answers each request in the background with "re: " and its text
 * request                fields: "destination", "count", "deliveryMode", "timeout"; "passCorrelationID" to set correlation
 *                          ids
 *                        answer: "replies": the texts that answer the requests "0", "1" and so on
 * unsubscribe            fields: "consumer"
 *                        answer: {}; closes the consumer and keeps a durable subscription
 * delete-subscription    fields: "subscription"
 *                        answer: {}; deletes the durable subscription
 * close                  answer: {}; ends consumers and temporary destinations
 * quit                   answer: none
 * </pre>
 *
 * <ul>
 * <li>"ack": "auto" (default), "client" or "transacted": the mode of the consumer's own session.
 * <li>"then": the next step after receiving a message: "acknowledge" (default of "client"), "recover", "commit" (default of
 * "transacted"), "rollback", or "nothing".
 * <li>"failOn": a text for which "then" is "recover".
 * <li>"timeout": milliseconds to wait for a message; 0 does not wait; default 10000.
 * <li>"reply" sends to the request's JMSReplyTo. Its correlation id is the request's JMSMessageID, or with "passCorrelationID"
 * the request's JMSCorrelationID. In "auto" mode, receiving acknowledges the request.
 * </ul>
 *
 * <p>A message, all fields optional:
 *
 * <pre>
 * message                "text" (default), "bytes", "map", "stream", "object" (serialized), "typed-object" (an AMQP value),
 *                          "message"
 * body                   a tagged value: string, bytes, map, list, or any for the objects
 * headers                object of tagged values: "JMSCorrelationID", "JMSCorrelationIDAsBytes", "JMSReplyTo", "JMSType"
 * properties             array of [name, tagged value], set in this order, including group id and sequence
 * deliveryMode, priority
 *                        number
 * timeToLive, deliveryDelay
 *                        milliseconds, as a string
 * disableMessageID, disableMessageTimestamp, transacted
 *                        boolean
 * </pre>
 */
public final class JmsApp {
    private static final long TIMEOUT_MILLIS = 10_000;

    private final ObjectMapper json = JsonMapper.builder()
            .enable(JsonWriteFeature.ESCAPE_NON_ASCII)
            .disable(JsonGenerator.Feature.AUTO_CLOSE_TARGET)
            .build();

    private Connection connection;
    private final Map<String, Subscription> subscriptions = new HashMap<>();
    private final Map<String, Destination> temporaries = new HashMap<>();

    /** The current JMS call, for the answer if it throws. */
    private String step;

    /**
     * A consumer with its own session, so that it can be recovered or rolled back alone. It keeps the session's mode, because a
     * broker can close the session just after a message, and getAcknowledgeMode then throws although the message is readable.
     */
    private record Subscription(Session session, int mode, MessageConsumer consumer) implements AutoCloseable {
        @Override
        public void close() throws JMSException {
            session.close();
        }
    }

    public static void main(String[] args) throws Exception {
        // Only answers go to standard output.
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        System.setOut(System.err);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        JmsApp app = new JmsApp();
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            out.println(app.answer(line));
        }
        // Threads of the client may still wait for a closed peer.
        System.exit(0);
    }

    /** Runs a command. Errors are answers too. */
    String answer(String line) throws Exception {
        ObjectNode answer = json.createObjectNode();
        step = "command";
        try {
            run(json.readTree(line), answer);
        } catch (Exception e) {
            answer.removeAll();
            answer.set("error", Tagged.error(e).put("step", step));
        }
        return json.writeValueAsString(answer);
    }

    private void run(JsonNode command, ObjectNode answer) throws Exception {
        String op = command.path("op").asText();
        switch (op) {
            case "connect" -> connect(command.path("url").textValue(), command.path("clientID").textValue());
            case "temporary" -> answer.set("destination", temporary(command.path("kind").asText()));
            case "send" -> answer.set("observed", send(command));
            case "subscribe" -> subscribe(command);
            case "unsubscribe" -> unsubscribe(command.path("consumer").asText());
            case "delete-subscription" -> deleteSubscription(command.path("subscription").asText());
            case "receive" -> answer.set("message", receive(command));
            case "browse" -> answer.set("replies", json.valueToTree(browse(command)));
            case "reply" -> reply(command, answer);
            case "serve" -> serve(command);
            case "request" -> answer.set("replies", json.valueToTree(request(command)));
            case "close" -> close();
            case "quit" -> {
                close();
                System.exit(0);
            }
            default -> throw new IllegalArgumentException("no such command: " + op);
        }
    }

    private void connect(String url, String clientID) throws JMSException {
        close();
        step = "connect";
        connection = factory(url).createConnection();
        if (clientID != null) {
            connection.setClientID(clientID);
        }
        connection.start();
    }

    /** Selects the client by the URL's scheme: core for Artemis's, openwire for Classic's, and any other for Qpid JMS. */
    static ConnectionFactory factory(String url) {
        String tcp = url.replaceFirst("^\\w+:", "tcp:");
        if (url.startsWith("core:")) {
            return new org.apache.activemq.artemis.jms.client.ActiveMQConnectionFactory(tcp);
        }
        if (url.startsWith("openwire:")) {
            return new org.apache.activemq.ActiveMQConnectionFactory(tcp);
        }
        JmsConnectionFactory factory = new JmsConnectionFactory();
        // The client waits forever by default. Options in the URL take precedence.
        factory.setConnectTimeout(TIMEOUT_MILLIS);
        factory.setRequestTimeout(TIMEOUT_MILLIS);
        factory.setSendTimeout(TIMEOUT_MILLIS);
        factory.setCloseTimeout(TIMEOUT_MILLIS);
        factory.setRemoteURI(url);
        return factory;
    }

    private void close() throws JMSException {
        step = "close";
        Connection c = connection;
        connection = null;
        subscriptions.clear();
        temporaries.clear();
        if (c != null) {
            c.close();
        }
    }

    private JsonNode temporary(String kind) throws JMSException {
        try (Session session = session(Session.AUTO_ACKNOWLEDGE)) {
            step = "createTemporary";
            Destination d = switch (kind) {
                case "temporary-queue" -> session.createTemporaryQueue();
                case "temporary-topic" -> session.createTemporaryTopic();
                default -> throw new IllegalArgumentException("no such kind of temporary destination: " + kind);
            };
            ObjectNode n = Tagged.of(d);
            temporaries.put(n.get("name").textValue(), d);
            return n;
        }
    }

    private JsonNode send(JsonNode command) throws JMSException {
        boolean transacted = command.path("transacted").asBoolean();
        try (Session session = session(transacted ? Session.SESSION_TRANSACTED : Session.AUTO_ACKNOWLEDGE)) {
            Message m = message(session, command);
            send(session, destination(session, command.path("destination")), m, command);
            if (transacted) {
                step = "commit";
                session.commit();
            }
            return View.withoutBody(m);
        }
    }

    private void send(Session session, Destination to, Message m, JsonNode command) throws JMSException {
        step = "configureProducer";
        try (MessageProducer producer = session.createProducer(to)) {
            for (Map.Entry<String, JsonNode> e : command.properties()) {
                JsonNode v = e.getValue();
                switch (e.getKey()) {
                    case "deliveryMode" -> producer.setDeliveryMode(v.intValue());
                    case "priority" -> producer.setPriority(v.intValue());
                    case "timeToLive" -> producer.setTimeToLive(Long.parseLong(v.asText()));
                    case "deliveryDelay" -> producer.setDeliveryDelay(Long.parseLong(v.asText()));
                    case "disableMessageID" -> producer.setDisableMessageID(v.booleanValue());
                    case "disableMessageTimestamp" -> producer.setDisableMessageTimestamp(v.booleanValue());
                    default -> {
                        // Set on the message.
                    }
                }
            }
            step = "send";
            producer.send(m);
        }
    }

    /** Creates the message that a command describes. */
    private Message message(Session session, JsonNode command) throws JMSException {
        step = "createMessage";
        Message m = body(session, command.path("message").asText("text"), command.get("body"));
        for (Map.Entry<String, JsonNode> e : command.path("headers").properties()) {
            step = "set" + e.getKey();
            JsonNode v = e.getValue();
            switch (e.getKey()) {
                case "JMSCorrelationID" -> m.setJMSCorrelationID((String) Tagged.parse(v));
                case "JMSCorrelationIDAsBytes" -> m.setJMSCorrelationIDAsBytes((byte[]) Tagged.parse(v));
                case "JMSReplyTo" -> m.setJMSReplyTo(destination(session, v));
                case "JMSType" -> m.setJMSType((String) Tagged.parse(v));
                default -> throw new IllegalArgumentException("no such header to set: " + e.getKey());
            }
        }
        for (JsonNode pair : command.path("properties")) {
            String name = pair.get(0).textValue();
            step = "setProperty " + name;
            m.setObjectProperty(name, Tagged.parse(pair.get(1)));
        }
        return m;
    }

    private static Message body(Session session, String kind, JsonNode body) throws JMSException {
        Object value = body == null ? null : Tagged.parse(body);
        switch (kind) {
            case "message":
                return session.createMessage();
            case "text":
                return session.createTextMessage((String) value);
            case "bytes":
                BytesMessage bytes = session.createBytesMessage();
                if (value != null) {
                    bytes.writeBytes((byte[]) value);
                }
                return bytes;
            case "map":
                MapMessage map = session.createMapMessage();
                if (value != null) {
                    for (Map.Entry<?, ?> e : ((Map<?, ?>) value).entrySet()) {
                        map.setObject((String) e.getKey(), e.getValue());
                    }
                }
                return map;
            case "stream":
                StreamMessage stream = session.createStreamMessage();
                if (value != null) {
                    for (Object element : (Iterable<?>) value) {
                        stream.writeObject(element);
                    }
                }
                return stream;
            case "object":
            case "typed-object":
                ObjectMessage object = session.createObjectMessage();
                if (kind.equals("typed-object")) {
                    // Must precede the object, which is encoded when set.
                    object.setBooleanProperty("JMS_AMQP_TYPED_ENCODING", true);
                }
                object.setObject((Serializable) value);
                return object;
            default:
                throw new IllegalArgumentException("no such kind of message: " + kind);
        }
    }

    private void subscribe(JsonNode command) throws JMSException {
        String name = command.path("consumer").asText();
        if (subscriptions.containsKey(name)) {
            throw new IllegalArgumentException("there is a consumer of this name: " + name);
        }
        subscriptions.put(name, open(command));
    }

    private void unsubscribe(String name) throws JMSException {
        Subscription s = subscription(name);
        subscriptions.remove(name);
        step = "close";
        s.close();
    }

    private Subscription subscription(String name) {
        Subscription s = subscriptions.get(name);
        if (s == null) {
            throw new IllegalArgumentException("no such consumer: " + name);
        }
        return s;
    }

    private Subscription open(JsonNode command) throws JMSException {
        String ack = command.path("ack").asText("auto");
        int mode = switch (ack) {
            case "auto" -> Session.AUTO_ACKNOWLEDGE;
            case "client" -> Session.CLIENT_ACKNOWLEDGE;
            case "transacted" -> Session.SESSION_TRANSACTED;
            default -> throw new IllegalArgumentException("no such way to acknowledge: " + ack);
        };
        Session session = session(mode);
        step = "createConsumer";
        try {
            Destination from = destination(session, command.path("destination"));
            return new Subscription(session, mode, consumer(session, from, command));
        } catch (JMSException | RuntimeException e) {
            session.close();
            throw e;
        }
    }

    /** Creates the kind of consumer that a command names. */
    private MessageConsumer consumer(Session session, Destination from, JsonNode command) throws JMSException {
        String selector = command.path("selector").textValue();
        boolean noLocal = command.path("noLocal").asBoolean();
        String name = command.path("subscription").asText();
        if (name.isEmpty()) {
            return session.createConsumer(from, selector, noLocal);
        }
        boolean durable = command.path("durable").asBoolean();
        if (!command.path("shared").asBoolean()) {
            return session.createDurableConsumer((Topic) from, name, selector, noLocal);
        }
        return durable
                ? session.createSharedDurableConsumer((Topic) from, name, selector)
                : session.createSharedConsumer((Topic) from, name, selector);
    }

    /** Deletes a durable subscription without consumers. */
    private void deleteSubscription(String name) throws JMSException {
        try (Session session = session(Session.AUTO_ACKNOWLEDGE)) {
            step = "unsubscribe";
            session.unsubscribe(name);
        }
    }

    private JsonNode receive(JsonNode command) throws JMSException {
        if (command.has("consumer")) {
            return receive(subscription(command.get("consumer").asText()), command);
        }
        try (Subscription s = open(command)) {
            return receive(s, command);
        }
    }

    private List<String> browse(JsonNode command) throws JMSException {
        try (Session session = session(Session.AUTO_ACKNOWLEDGE)) {
            step = "browse";
            List<String> texts = new ArrayList<>();
            Enumeration<?> messages = session.createBrowser(session.createQueue(command.path("destination").path("name").asText())).getEnumeration();
            while (messages.hasMoreElements()) {
                texts.add(((TextMessage) messages.nextElement()).getText());
            }
            return texts;
        }
    }

    private JsonNode receive(Subscription s, JsonNode command) throws JMSException {
        Message m = next(s, command);
        if (m == null) {
            return null;
        }
        step = "read";
        // Before the session's state changes: recovery changes the message.
        JsonNode view = View.withBody(m);
        String then = command.path("then").asText(switch (s.mode()) {
            case Session.CLIENT_ACKNOWLEDGE -> "acknowledge";
            case Session.SESSION_TRANSACTED -> "commit";
            default -> "nothing";
        });
        if (m instanceof TextMessage text && command.has("failOn") && command.get("failOn").asText().equals(text.getText())) {
            then = "recover";
        }
        step = then;
        switch (then) {
            case "acknowledge" -> m.acknowledge();
            case "recover" -> s.session().recover();
            case "commit" -> s.session().commit();
            case "rollback" -> s.session().rollback();
            case "nothing" -> {
                // Already acknowledged, or left to the session's close.
            }
            default -> throw new IllegalArgumentException("no such thing to do after receiving: " + then);
        }
        return view;
    }

    private Message next(Subscription s, JsonNode command) throws JMSException {
        step = "receive";
        long timeout = command.path("timeout").asLong(TIMEOUT_MILLIS);
        // JMS waits forever for 0.
        return timeout > 0 ? s.consumer().receive(timeout) : s.consumer().receiveNoWait();
    }

    /** Replies to a request as any JMS application would. */
    private void reply(JsonNode command, ObjectNode answer) throws JMSException {
        try (Subscription s = open(command)) {
            Message request = next(s, command);
            if (request == null) {
                answer.putNull("request");
                return;
            }
            answer.set("request", View.withBody(request));
            Message reply = message(s.session(), command);
            step = "setJMSCorrelationID";
            boolean passOn = command.path("passCorrelationID").asBoolean();
            reply.setJMSCorrelationID(passOn ? request.getJMSCorrelationID() : request.getJMSMessageID());
            send(s.session(), request.getJMSReplyTo(), reply, command);
            answer.set("observed", View.withoutBody(reply));
        }
    }

    /**
     * Subscribes, and answers each request in the background with "re: " and its text. Like Spring's listeners, it passes on the
     * correlation id, or else the message id.
     */
    private void serve(JsonNode command) throws JMSException {
        subscribe(command);
        Subscription s = subscription(command.path("consumer").asText());
        MessageProducer producer = s.session().createProducer(null);
        s.consumer().setMessageListener(request -> {
            try {
                Message reply = s.session().createTextMessage("re: " + text(request));
                String id = request.getJMSCorrelationID();
                reply.setJMSCorrelationID(id != null ? id : request.getJMSMessageID());
                producer.send(request.getJMSReplyTo(), reply, request.getJMSDeliveryMode(), Message.DEFAULT_PRIORITY, 0);
            } catch (JMSException e) {
                e.printStackTrace();
            }
        });
    }

    /** Sends the requests "0", "1" and so on, all before it reads a reply. Returns the text of the reply to each. */
    private String[] request(JsonNode command) throws JMSException {
        try (Session session = session(Session.AUTO_ACKNOWLEDGE)) {
            Destination replyTo = session.createTemporaryQueue();
            Subscription s = new Subscription(session, Session.AUTO_ACKNOWLEDGE, session.createConsumer(replyTo));
            MessageProducer producer = session.createProducer(destination(session, command.path("destination")));
            producer.setDeliveryMode(command.path("deliveryMode").asInt(Message.DEFAULT_DELIVERY_MODE));
            String[] replies = new String[command.path("count").asInt()];
            Map<String, Integer> pending = new HashMap<>();
            step = "send";
            for (int i = 0; i < replies.length; i++) {
                Message m = session.createTextMessage(Integer.toString(i));
                String id = command.path("passCorrelationID").asBoolean() ? UUID.randomUUID().toString() : null;
                m.setJMSCorrelationID(id);
                m.setJMSReplyTo(replyTo);
                producer.send(m);
                pending.put(id != null ? id : m.getJMSMessageID(), i);
            }
            while (!pending.isEmpty()) {
                Message reply = next(s, command);
                if (reply == null) {
                    throw new IllegalStateException("requests without a reply: " + pending.size());
                }
                Integer i = pending.remove(reply.getJMSCorrelationID());
                if (i == null) {
                    throw new IllegalStateException("no request waits for the correlation id " + reply.getJMSCorrelationID());
                }
                replies[i] = text(reply);
            }
            return replies;
        }
    }

    private static String text(Message m) throws JMSException {
        return m instanceof TextMessage text ? text.getText() : "not a text";
    }

    private Session session(int mode) throws JMSException {
        if (connection == null) {
            throw new IllegalStateException("not connected");
        }
        step = "createSession";
        return connection.createSession(mode == Session.SESSION_TRANSACTED, mode);
    }

    private Destination destination(Session session, JsonNode n) throws JMSException {
        String kind = n.path("kind").asText();
        String name = n.path("name").asText();
        switch (kind) {
            case "queue":
                return session.createQueue(name);
            case "topic":
                return session.createTopic(name);
            case "temporary-queue":
            case "temporary-topic":
                Destination d = temporaries.get(name);
                if (d == null) {
                    throw new IllegalArgumentException("no such temporary destination: " + name);
                }
                return d;
            default:
                throw new IllegalArgumentException("no such kind of destination: " + n);
        }
    }
}
