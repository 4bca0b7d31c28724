package interop;

import jakarta.jms.Connection;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.concurrent.CountDownLatch;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * A JMS application that sends two requests, and waits for their replies: {@code TracedRequests URL QUEUE REPLY_QUEUE}.
 * It knows nothing of traces, which come from OpenTelemetry's agent.
 */
public final class TracedRequests implements MessageListener { // the agent does not instrument a lambda
    private static final int REQUESTS = 2;

    private final CountDownLatch replies = new CountDownLatch(REQUESTS);

    private TracedRequests() {}

    @Override
    public void onMessage(Message reply) {
        replies.countDown();
    }

    public static void main(String[] args) throws Exception {
        TracedRequests listener = new TracedRequests();
        try (Connection connection = new JmsConnectionFactory(args[0]).createConnection()) {
            Session receiving = connection.createSession();
            receiving.createConsumer(receiving.createQueue(args[2])).setMessageListener(listener);
            connection.start();

            Session sending = connection.createSession();
            MessageProducer producer = sending.createProducer(sending.createQueue(args[1]));
            for (int i = 0; i < REQUESTS; i++) {
                Message request = sending.createTextMessage("request " + i);
                request.setJMSReplyTo(sending.createQueue(args[2]));
                producer.send(request);
            }
            listener.replies.await();
        } // closing waits for the listener, so its last span has ended
        System.exit(0);
    }
}
