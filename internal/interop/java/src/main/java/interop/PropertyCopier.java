package interop;

import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.Enumeration;
import org.apache.activemq.artemis.jms.client.ActiveMQConnectionFactory;

/**
 * A listener on Artemis's core client that passes each text on with its properties, without a transaction:
 * {@code PropertyCopier PORT FROM TO [skip]}. With {@code skip} it omits the properties that Artemis adds to an AMQP message.
 */
public final class PropertyCopier {
    private PropertyCopier() {}

    public static void main(String[] args) throws Exception {
        int port = Integer.parseInt(args[0]);
        boolean skip = args.length > 3 && args[3].equals("skip");
        try (Connection connection = new ActiveMQConnectionFactory("tcp://127.0.0.1:" + port).createConnection()) {
            Session session = connection.createSession(Session.AUTO_ACKNOWLEDGE);
            MessageProducer producer = session.createProducer(session.createQueue(args[2]));
            session.createConsumer(session.createQueue(args[1])).setMessageListener(original -> {
                try {
                    producer.send(copy(session, original, skip));
                } catch (JMSException | RuntimeException e) {
                    // Spring's listener container also logs the failure and goes on.
                    System.out.println(e);
                }
            });
            connection.start();
            UntilClosed.ready(port);
        }
        System.exit(0);
    }

    private static Message copy(Session session, Message original, boolean skip) throws JMSException {
        Message copy = session.createTextMessage(original.getBody(String.class));
        for (Enumeration<?> names = original.getPropertyNames(); names.hasMoreElements();) {
            String name = (String) names.nextElement();
            if (skip && (name.startsWith("JMS_AMQP_") || name.equals("NATIVE_MESSAGE_ID"))) {
                continue;
            }
            copy.setObjectProperty(name, original.getObjectProperty(name));
        }
        return copy;
    }
}
