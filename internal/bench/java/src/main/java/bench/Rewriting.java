package bench;

import java.nio.ByteBuffer;
import org.apache.qpid.proton.amqp.messaging.Header;
import org.apache.qpid.proton.message.Message;
import org.openjdk.jmh.annotations.Benchmark;
import org.openjdk.jmh.annotations.Scope;
import org.openjdk.jmh.annotations.Setup;
import org.openjdk.jmh.annotations.State;

/** Rewriting a typical message with an explicit durable. */
@State(Scope.Thread)
public class Rewriting {
    private final Codec codec = new Codec();
    private ByteBuffer in;

    @Setup
    public void setup() {
        byte[] wire = Inputs.read().bytes("message/256 B");
        in = ByteBuffer.wrap(wire);
        Message message = Message.Factory.create();
        message.decode(wire, 0, wire.length);
        Message again = Message.Factory.create();
        ByteBuffer rewritten = header();
        again.decode(rewritten.array(), 0, rewritten.position());
        Check.equal(again.toString(), message.toString(), "the message with its header encoded");
    }

    /** Decodes and encodes the header, and copies the rest. */
    @Benchmark
    public ByteBuffer header() {
        codec.rewind(in);
        Header header = (Header) codec.read();
        if (header.getDurable() == null) {
            header.setDurable(false);
        }
        return codec.write(header).put(in);
    }
}
