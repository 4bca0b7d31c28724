package interop;

import java.io.File;
import java.lang.reflect.Field;
import java.net.Socket;
import org.apache.activemq.broker.BrokerFactory;
import org.apache.activemq.broker.BrokerPluginSupport;
import org.apache.activemq.broker.ConnectionContext;
import org.apache.activemq.broker.TransportConnection;
import org.apache.activemq.broker.region.Destination;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ConnectionInfo;
import org.apache.activemq.transport.Transport;

/** {@code ConfiguredActiveMQ PORT FILE} runs ActiveMQ Classic from an activemq.xml, and keeps its data next to that file. */
public final class ConfiguredActiveMQ {
    private ConfiguredActiveMQ() {}

    public static void main(String[] args) throws Exception {
        int port = UntilClosed.port(args);
        File file = new File(args[1]).getAbsoluteFile();
        System.setProperty("org.apache.activemq.default.directory.prefix", file.getParent() + "/");
        System.setProperty("derby.system.home", file.getParent());
        BrokerFactory.createBroker("xbean:" + file.toURI(), true);

        UntilClosed.ready(port);
        System.exit(0);
    }

    /** Prints how many producers each queue remembers to detect duplicates. */
    public static final class PrintAudit extends BrokerPluginSupport {
        @Override
        public Destination addDestination(ConnectionContext context, ActiveMQDestination name, boolean create) throws Exception {
            Destination added = super.addDestination(context, name, create);
            if (name.isQueue() && !name.isTemporary()) {
                System.out.println("AUDIT " + name.getPhysicalName() + " " + added.getMaxProducersToAudit());
            }
            return added;
        }
    }

    /** Prints whether each connection's socket has TCP_NODELAY, which a client could tell only by timing. */
    public static final class PrintNoDelay extends BrokerPluginSupport {
        @Override
        public void addConnection(ConnectionContext context, ConnectionInfo info) throws Exception {
            Field field = TransportConnection.class.getDeclaredField("transport");
            field.setAccessible(true);
            Socket socket = ((Transport) field.get(context.getConnection())).narrow(Socket.class);
            System.out.println("TCP_NODELAY " + socket.getTcpNoDelay());
            super.addConnection(context, info);
        }
    }
}
