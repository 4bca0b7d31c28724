package interop;

import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.net.URI;
import java.util.Enumeration;

/**
 * A listener that passes each message on as a text with its properties, without a transaction:
 * {@code PropertyCopier URL FROM TO [skip]}. With {@code skip} it omits the properties that a broker adds to an AMQP message.
 * The URL selects the client, as in {@link JmsApp}.
 */
public final class PropertyCopier {
    private PropertyCopier() {}

    public static void main(String[] args) throws Exception {
        int port = URI.create(args[0]).getPort();
        boolean skip = args.length > 3 && args[3].equals("skip");
        try (Connection connection = JmsApp.factory(args[0]).createConnection()) {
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
        Message copy = session.createTextMessage(original instanceof TextMessage text ? text.getText() : "converted");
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
