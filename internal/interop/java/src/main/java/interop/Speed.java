package interop;

import jakarta.jms.BytesMessage;
import jakarta.jms.CompletionListener;
import jakarta.jms.Connection;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import java.util.Scanner;
import java.util.concurrent.Semaphore;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Qpid JMS's side of BenchmarkClient: {@code Speed URL}. It reads lines of "send|consume QUEUE COUNT SIZE IN-FLIGHT", and answers
 * each with the elapsed time and its own CPU time, in nanoseconds.
 */
public final class Speed {
    private Speed() {}

    public static void main(String[] args) throws Exception {
        try (Connection connection = new JmsConnectionFactory(args[0]).createConnection()) {
            connection.start();
            for (Scanner in = new Scanner(System.in); in.hasNext(); ) {
                try (Session session = connection.createSession()) {
                    boolean sends = in.next().equals("send");
                    Queue queue = session.createQueue(in.next());
                    int count = in.nextInt(), size = in.nextInt(), inFlight = in.nextInt();
                    long cpu = cpu(), start = System.nanoTime();
                    if (sends) {
                        send(session, queue, count, new byte[size], inFlight);
                    } else {
                        consume(session.createConsumer(queue), count, size);
                    }
                    System.out.println((System.nanoTime() - start) + " " + (cpu() - cpu));
                }
            }
        }
    }

    private static long cpu() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
    }

    private static void send(Session session, Queue queue, int count, byte[] body, int inFlight) throws Exception {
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
        MessageProducer producer = session.createProducer(queue);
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

    private static void consume(MessageConsumer consumer, int count, int size) throws Exception {
        for (int i = 0; i < count; i++) {
            Message m = consumer.receive(60_000);
            if (m.getBody(byte[].class).length != size || !m.getStringProperty("region").equals("north")
                    || m.getLongProperty("n") < 0 || !m.getBooleanProperty("urgent")) {
                throw new IllegalStateException("wrong message " + i);
            }
        }
    }
}
