package interop;

import jakarta.jms.BytesMessage;
import jakarta.jms.CompletionListener;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;
import java.util.UUID;
import java.util.concurrent.Semaphore;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Qpid JMS's side of BenchmarkClient and BenchmarkClientCalls. It reads lines of "URL OP QUEUE COUNT SIZE IN-FLIGHT", and answers
 * each with the elapsed time and its own CPU time, in nanoseconds. For the OP batches, IN-FLIGHT is how many messages it
 * acknowledges at once. For send-few, it is how many it sends before it waits for all their outcomes.
 */
public final class Speed {
    private Speed() {}

    public static void main(String[] args) throws Exception {
        Map<String, Connection> connections = new HashMap<>();
        try {
            for (Scanner in = new Scanner(System.in); in.hasNext(); ) {
                String url = in.next();
                if (!connections.containsKey(url)) {
                    connections.put(url, new JmsConnectionFactory(url).createConnection());
                    connections.get(url).start();
                }
                lap(url, connections.get(url), in.next(), in.next(), in.nextInt(), in.nextInt(), in.nextInt());
            }
        } finally {
            for (Connection connection : connections.values()) {
                connection.close();
            }
        }
    }

    private static void lap(String url, Connection connection, String op, String name, int count, int size, int inFlight) throws Exception {
        String cost;
        try (Session session = connection.createSession(op.equals("batches") ? Session.CLIENT_ACKNOWLEDGE : Session.AUTO_ACKNOWLEDGE)) {
            Queue queue = session.createQueue(name);
            // The Go sides' links are open before the lap too.
            MessageProducer producer = op.startsWith("send") || op.endsWith("request") ? session.createProducer(queue) : null;
            TemporaryQueue temporary = op.equals("request") ? session.createTemporaryQueue() : null;
            MessageConsumer replies = temporary == null ? null : session.createConsumer(temporary);
            byte[] body = new byte[size];
            long cpu = cpu(), start = System.nanoTime();
            switch (op) {
                case "send" -> send(session, producer, count, body, inFlight);
                case "consume" -> consume(session.createConsumer(queue), count, size);
                case "batches" -> {
                    try (MessageConsumer consumer = session.createConsumer(queue)) {
                        for (int left = count; left > 0; left -= inFlight) {
                            consume(consumer, Math.min(left, inFlight), size).acknowledge();
                        }
                    }
                }
                case "send-few" -> {
                    for (int left = count; left > 0; left -= inFlight) {
                        send(session, producer, inFlight, body, inFlight);
                    }
                }
                case "request" -> {
                    for (int i = 0; i < count; i++) {
                        ask(producer, message(session, i, body), temporary, replies);
                    }
                }
                case "named-request" -> {
                    for (int i = 0; i < count; i++) {
                        askBySelector(session, producer, message(session, i, body), session.createQueue(name + ".replies"));
                    }
                }
                case "program" -> {
                    for (int i = 0; i < count; i++) {
                        connectAndSend(url, name, i, body);
                    }
                }
                case "disconnect" -> connection.close();
                default -> throw new IllegalArgumentException(op);
            }
            cost = (System.nanoTime() - start) + " " + (cpu() - cpu);
            if (temporary != null) {
                replies.close();
                temporary.delete();
            }
        }
        System.out.println(cost); // only now, or the consumer could take messages of the next lap
    }

    private static long cpu() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
    }

    private static void send(Session session, MessageProducer producer, int count, byte[] body, int inFlight) throws Exception {
        Semaphore room = new Semaphore(inFlight);
        CompletionListener confirmed = new CompletionListener() {
            @Override
            public void onCompletion(Message message) {
                room.release();
            }

            @Override
            public void onException(Message message, Exception e) {
                e.printStackTrace();
                System.exit(1);
            }
        };
        for (long i = 0; i < count; i++) {
            room.acquire();
            producer.send(message(session, i, body), confirmed);
        }
        room.acquire(inFlight);
    }

    private static Message message(Session session, long n, byte[] body) throws Exception {
        BytesMessage m = session.createBytesMessage();
        m.writeBytes(body);
        m.setStringProperty("region", "north");
        m.setLongProperty("n", n);
        m.setBooleanProperty("urgent", true);
        return m;
    }

    private static void ask(MessageProducer producer, Message request, Queue replyTo, MessageConsumer replies) throws Exception {
        request.setJMSReplyTo(replyTo);
        producer.send(request, DeliveryMode.NON_PERSISTENT, Message.DEFAULT_PRIORITY, Message.DEFAULT_TIME_TO_LIVE);
        if (replies.receive(60_000) == null) {
            throw new IllegalStateException("no reply");
        }
    }

    private static void askBySelector(Session session, MessageProducer producer, Message request, Queue replyTo) throws Exception {
        String id = UUID.randomUUID().toString();
        request.setJMSCorrelationID(id);
        try (MessageConsumer replies = session.createConsumer(replyTo, "JMSCorrelationID = '" + id + "'")) {
            ask(producer, request, replyTo, replies);
        }
    }

    private static void connectAndSend(String url, String queue, long n, byte[] body) throws Exception {
        try (Connection connection = new JmsConnectionFactory(url).createConnection()) {
            Session session = connection.createSession();
            session.createProducer(session.createQueue(queue)).send(message(session, n, body));
        }
    }

    /** Reads messages into one buffer, and returns the last. */
    private static Message consume(MessageConsumer consumer, int count, int size) throws Exception {
        BytesMessage m = null;
        byte[] body = new byte[size];
        for (int i = 0; i < count; i++) {
            m = (BytesMessage) consumer.receive(60_000);
            if (m.getBodyLength() != size || m.readBytes(body) != size || !m.getStringProperty("region").equals("north")
                    || m.getLongProperty("n") < 0 || !m.getBooleanProperty("urgent")) {
                throw new IllegalStateException("wrong message " + i);
            }
        }
        return m;
    }
}
