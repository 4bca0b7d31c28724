package interop;

import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.Scanner;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Qpid JMS's side of BenchmarkClientTx: {@code SpeedTx URL FROM TO}. It reads lines of "COUNT SESSIONS
 * MESSAGES-PER-COMMIT", and answers each with the elapsed time and its own CPU time, in nanoseconds.
 */
public final class SpeedTx implements MessageListener {
    private final Session session;
    private final MessageProducer producer;
    private final int perCommit;
    private final Semaphore committed;
    private int moved;

    private SpeedTx(Session session, String to, int perCommit, Semaphore committed) throws JMSException {
        this.session = session;
        this.producer = session.createProducer(session.createQueue(to));
        this.perCommit = perCommit;
        this.committed = committed;
    }

    public static void main(String[] args) throws Exception {
        for (Scanner in = new Scanner(System.in); in.hasNext(); ) {
            int count = in.nextInt(), sessions = in.nextInt(), perCommit = in.nextInt();
            // With the default of 1000, the first sessions would take all of a short backlog.
            var factory = new JmsConnectionFactory(args[0] + "&jms.prefetchPolicy.all=" + Math.min(1000, count / sessions));
            Connection connection = factory.createConnection();
            Semaphore committed = new Semaphore(0);
            for (int i = 0; i < sessions; i++) {
                Session session = connection.createSession(Session.SESSION_TRANSACTED);
                SpeedTx mover = new SpeedTx(session, args[2], perCommit, committed);
                session.createConsumer(session.createQueue(args[1])).setMessageListener(mover);
            }
            long cpu = cpu(), start = System.nanoTime();
            connection.start();
            if (!committed.tryAcquire(count, 5, TimeUnit.MINUTES)) {
                fail(new IllegalStateException("committed " + committed.availablePermits() + " of " + count));
            }
            String cost = (System.nanoTime() - start) + " " + (cpu() - cpu);
            connection.close();
            System.out.println(cost);
        }
    }

    @Override
    public void onMessage(Message input) {
        try {
            BytesMessage output = session.createBytesMessage();
            output.writeBytes(input.getBody(byte[].class));
            output.setStringProperty("region", "north");
            output.setLongProperty("n", input.getLongProperty("n"));
            output.setBooleanProperty("urgent", true);
            producer.send(output, input.getJMSDeliveryMode(), Message.DEFAULT_PRIORITY, Message.DEFAULT_TIME_TO_LIVE);
            if (++moved % perCommit == 0) {
                session.commit();
                committed.release(perCommit);
            }
        } catch (JMSException e) {
            fail(e);
        }
    }

    private static long cpu() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
    }

    private static void fail(Exception e) {
        e.printStackTrace();
        System.exit(1);
    }
}
