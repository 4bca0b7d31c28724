package interop;

import jakarta.jms.BytesMessage;
import jakarta.jms.CompletionListener;
import jakarta.jms.Connection;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Semaphore;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Qpid JMS's side of BenchmarkClient. It reads lines of "URL send|consume|batches QUEUE COUNT SIZE IN-FLIGHT", and answers each
 * with the elapsed time and its own CPU time, in nanoseconds. For batches, IN-FLIGHT is how many messages it acknowledges at once.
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
                lap(connections.get(url), in.next(), in.next(), in.nextInt(), in.nextInt(), in.nextInt());
            }
        } finally {
            for (Connection connection : connections.values()) {
                connection.close();
            }
        }
    }

    private static void lap(Connection connection, String op, String name, int count, int size, int inFlight) throws Exception {
        String cost;
        try (Session session = connection.createSession(op.equals("batches") ? Session.CLIENT_ACKNOWLEDGE : Session.AUTO_ACKNOWLEDGE)) {
            Queue queue = session.createQueue(name);
            MessageProducer producer = op.equals("send") ? session.createProducer(queue) : null; // the Go sides' links are open too
            long cpu = cpu(), start = System.nanoTime();
            switch (op) {
                case "send" -> send(session, producer, count, new byte[size], inFlight);
                case "consume" -> consume(session.createConsumer(queue), count, size);
                case "batches" -> {
                    try (MessageConsumer consumer = session.createConsumer(queue)) {
                        for (int left = count; left > 0; left -= inFlight) {
                            consume(consumer, Math.min(left, inFlight), size).acknowledge();
                        }
                    }
                }
                default -> throw new IllegalArgumentException(op);
            }
            cost = (System.nanoTime() - start) + " " + (cpu() - cpu);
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
            BytesMessage m = session.createBytesMessage();
            m.writeBytes(body);
            m.setStringProperty("region", "north");
            m.setLongProperty("n", i);
            m.setBooleanProperty("urgent", true);
            producer.send(m, confirmed);
        }
        room.acquire(inFlight);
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
