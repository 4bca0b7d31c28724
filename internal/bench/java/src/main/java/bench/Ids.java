package bench;

import java.nio.ByteBuffer;
import org.apache.qpid.jms.exceptions.IdConversionException;
import org.apache.qpid.jms.provider.amqp.message.AmqpMessageIdHelper;
import org.openjdk.jmh.annotations.Benchmark;
import org.openjdk.jmh.annotations.Param;
import org.openjdk.jmh.annotations.Scope;
import org.openjdk.jmh.annotations.Setup;
import org.openjdk.jmh.annotations.State;

/** Converting ids between decoded objects and JMS strings. */
@State(Scope.Thread)
public class Ids {
    @Param({}) // the name of an input
    public String kind;

    private Object value;
    private String jms;

    @Setup
    public void setup() throws IdConversionException {
        Inputs inputs = Inputs.read();
        Codec codec = new Codec();
        codec.rewind(ByteBuffer.wrap(inputs.bytes("id/" + kind + "/wire")));
        value = codec.read();
        jms = inputs.string("id/" + kind + "/jms");
        Check.equal(messageIdString(), jms, "the JMSMessageID");
        Check.equal(idObject(), value, "the id");
    }

    @Benchmark
    public String messageIdString() {
        return AmqpMessageIdHelper.toMessageIdString(value);
    }

    @Benchmark
    public Object idObject() throws IdConversionException {
        return AmqpMessageIdHelper.toIdObject(jms);
    }
}
