package bench;

import java.util.List;
import org.apache.activemq.artemis.api.core.ActiveMQException;
import org.apache.activemq.artemis.core.filter.Filter;
import org.apache.activemq.artemis.core.filter.impl.FilterImpl;
import org.apache.activemq.artemis.protocol.amqp.broker.AMQPStandardMessage;
import org.apache.activemq.artemis.utils.SelectorTranslator;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.filter.BooleanExpression;
import org.apache.activemq.filter.MessageEvaluationContext;
import org.apache.activemq.selector.SelectorParser;
import org.apache.activemq.transport.amqp.message.EncodedMessage;
import org.apache.activemq.transport.amqp.message.JMSMappingInboundTransformer;
import org.apache.qpid.server.bytebuffer.QpidByteBuffer;
import org.apache.qpid.server.filter.Filterable;
import org.apache.qpid.server.filter.JMSSelectorFilter;
import org.apache.qpid.server.message.AMQMessageHeader;
import org.apache.qpid.server.protocol.v1_0.MessageMetaData_1_0;
import org.apache.qpid.server.protocol.v1_0.messaging.SectionDecoderImpl;
import org.apache.qpid.server.protocol.v1_0.type.codec.AMQPDescribedTypeRegistry;
import org.apache.qpid.server.protocol.v1_0.type.messaging.ApplicationPropertiesSection;
import org.apache.qpid.server.protocol.v1_0.type.messaging.EncodingRetainingSection;
import org.apache.qpid.server.protocol.v1_0.type.messaging.HeaderSection;
import org.apache.qpid.server.protocol.v1_0.type.messaging.PropertiesSection;
import org.openjdk.jmh.annotations.Benchmark;
import org.openjdk.jmh.annotations.Param;
import org.openjdk.jmh.annotations.Scope;
import org.openjdk.jmh.annotations.Setup;
import org.openjdk.jmh.annotations.State;

/** Parsing selectors, and evaluating them on a broker's own form of a message and on bytes. */
@State(Scope.Thread)
public class Selectors {
    @Param({}) // the name of an input
    public String selector;

    private String text;
    private byte[] wire;

    private Filter artemis;
    private AMQPStandardMessage artemisMessage;

    private BooleanExpression activemq;
    private final MessageEvaluationContext activemqContext = new MessageEvaluationContext();
    private final JMSMappingInboundTransformer transformer = new JMSMappingInboundTransformer();
    private ActiveMQMessage activemqMessage;

    private JMSSelectorFilter brokerJ;
    private final SectionDecoderImpl decoder = new SectionDecoderImpl(
            AMQPDescribedTypeRegistry.newInstance().registerMessagingLayer().getSectionDecoderRegistry());
    private Filterable brokerJMessage;

    @Setup
    public void setup() throws Exception {
        Inputs inputs = Inputs.read();
        text = inputs.string("selector/" + selector + "/text");
        wire = inputs.bytes("selected");
        boolean selects = inputs.bytes("selector/" + selector + "/selects")[0] == 1;
        artemis = parseArtemis();
        artemisMessage = artemisMessage();
        Check.equal(matchArtemis(), selects, "Artemis, " + text);
        Check.equal(verdictOfArtemis(), selects, "Artemis, from bytes, " + text);
        activemq = parseActiveMQ();
        activemqMessage = activemqMessage();
        Check.equal(matchActiveMQ(), selects, "ActiveMQ, " + text);
        Check.equal(verdictOfActiveMQ(), selects, "ActiveMQ, from bytes, " + text);
        brokerJ = parseBrokerJ();
        brokerJMessage = brokerJMessage();
        Check.equal(matchBrokerJ(), selects, "Broker-J, " + text);
        Check.equal(verdictOfBrokerJ(), selects, "Broker-J, from bytes, " + text);
    }

    /** Parses as Artemis does for an AMQP attach. */
    @Benchmark
    public Filter parseArtemis() throws ActiveMQException {
        return FilterImpl.createFilter(SelectorTranslator.convertToActiveMQFilterString(text));
    }

    @Benchmark
    public boolean matchArtemis() {
        return artemis.match(artemisMessage);
    }

    @Benchmark
    public boolean verdictOfArtemis() {
        return artemis.match(artemisMessage());
    }

    private AMQPStandardMessage artemisMessage() {
        return new AMQPStandardMessage(0, wire, null);
    }

    /** Parses without ActiveMQ's cache. */
    @Benchmark
    public BooleanExpression parseActiveMQ() throws Exception {
        SelectorParser.clearCache();
        return SelectorParser.parse(text);
    }

    @Benchmark
    public boolean matchActiveMQ() throws Exception {
        return matchActiveMQ(activemqMessage);
    }

    @Benchmark
    public boolean verdictOfActiveMQ() throws Exception {
        return matchActiveMQ(activemqMessage());
    }

    private ActiveMQMessage activemqMessage() throws Exception {
        return transformer.transform(new EncodedMessage(0, wire, 0, wire.length));
    }

    private boolean matchActiveMQ(ActiveMQMessage message) throws Exception {
        activemqContext.setMessageReference(message);
        return activemq.matches(activemqContext);
    }

    @Benchmark
    public JMSSelectorFilter parseBrokerJ() throws Exception {
        return new JMSSelectorFilter(text);
    }

    @Benchmark
    public boolean matchBrokerJ() {
        return brokerJ.matches(brokerJMessage);
    }

    @Benchmark
    public boolean verdictOfBrokerJ() throws Exception {
        return brokerJ.matches(brokerJMessage());
    }

    private Filterable brokerJMessage() throws Exception {
        List<EncodingRetainingSection<?>> sections = decoder.parseAll(QpidByteBuffer.wrap(wire));
        HeaderSection header = null;
        PropertiesSection properties = null;
        ApplicationPropertiesSection applicationProperties = null;
        long size = 0;
        for (EncodingRetainingSection<?> section : sections) {
            if (section instanceof HeaderSection h) {
                header = h;
            } else if (section instanceof PropertiesSection p) {
                properties = p;
            } else if (section instanceof ApplicationPropertiesSection a) {
                applicationProperties = a;
            } else {
                size += section.getEncodedSize();
            }
        }
        return new OfMetaData(new MessageMetaData_1_0(header, null, null, properties, applicationProperties, null, 0, size));
    }

    /** The form of a message that Broker-J's selectors use. */
    private record OfMetaData(MessageMetaData_1_0 metaData) implements Filterable {
        @Override
        public AMQMessageHeader getMessageHeader() {
            return metaData.getMessageHeader();
        }

        @Override
        public boolean isPersistent() {
            return metaData.isPersistent();
        }

        @Override
        public boolean isRedelivered() {
            return false;
        }

        @Override
        public Object getHeader(String name) {
            return getMessageHeader().getHeader(name);
        }

        @Override
        public String getReplyTo() {
            return getMessageHeader().getReplyTo();
        }

        @Override
        public String getType() {
            return getMessageHeader().getType();
        }

        @Override
        public byte getPriority() {
            return getMessageHeader().getPriority();
        }

        @Override
        public String getMessageId() {
            return getMessageHeader().getMessageId();
        }

        @Override
        public long getTimestamp() {
            return getMessageHeader().getTimestamp();
        }

        @Override
        public String getCorrelationId() {
            return getMessageHeader().getCorrelationId();
        }

        @Override
        public long getExpiration() {
            return getMessageHeader().getExpiration();
        }

        @Override
        public Object getConnectionReference() {
            return null;
        }

        @Override
        public long getMessageNumber() {
            return 1;
        }

        @Override
        public long getArrivalTime() {
            return metaData.getArrivalTime();
        }
    }
}
