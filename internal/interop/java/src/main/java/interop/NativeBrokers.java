package interop;

import org.apache.activemq.artemis.api.core.SimpleString;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.server.ActiveMQServers;
import org.apache.activemq.artemis.core.settings.impl.AddressSettings;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.scheduler.memory.InMemoryJobSchedulerStore;

/**
 * Artemis and ActiveMQ Classic in memory, with listeners for their own JMS clients, on 127.0.0.1:
 * {@code NativeBrokers ARTEMIS OPENWIRE DEFAULT RAW JMS}. Artemis serves core and AMQP on the first port. The last three are
 * Classic's AMQP ports, one for each transformer.
 */
public final class NativeBrokers {
    private NativeBrokers() {}

    public static void main(String[] ports) throws Exception {
        ActiveMQServers.newActiveMQServer(new ConfigurationImpl()
                .setSecurityEnabled(false)
                .setJMXManagementEnabled(false)
                .addAddressSetting("#", new AddressSettings().setDefaultGroupFirstKey(SimpleString.of("JMSXGroupFirstForConsumer")))
                .addAcceptorConfiguration("artemis", "tcp://127.0.0.1:" + ports[0] + "?protocols=CORE,AMQP"), false).start();

        BrokerService classic = new BrokerService();
        classic.setPersistent(false);
        classic.setUseJmx(false);
        classic.setUseShutdownHook(false);
        classic.getSystemUsage().getMemoryUsage().setLimit(64 << 20);
        classic.setSchedulerSupport(true);
        classic.setJobSchedulerStore(new InMemoryJobSchedulerStore());
        classic.addConnector("tcp://127.0.0.1:" + ports[1]);
        classic.addConnector("amqp://127.0.0.1:" + ports[2]);
        classic.addConnector("amqp://127.0.0.1:" + ports[3] + "?transport.transformer=raw");
        classic.addConnector("amqp://127.0.0.1:" + ports[4] + "?transport.transformer=jms");
        classic.start();
        classic.waitUntilStarted();

        UntilClosed.ready(Integer.parseInt(ports[0]));
        System.exit(0);
    }
}
