package bench;

import org.apache.qpid.proton.message.Message;
import org.openjdk.jmh.annotations.Benchmark;
import org.openjdk.jmh.annotations.Scope;
import org.openjdk.jmh.annotations.Setup;
import org.openjdk.jmh.annotations.State;

/** Encoding a message whose fields are all set, with a reused buffer. The message is one that Go wrote. */
@State(Scope.Thread)
public class Writing {
    private final Message message = Message.Factory.create();
    private byte[] out;

    @Setup
    public void setup() {
        byte[] wire = Inputs.read().bytes("written");
        message.decode(wire, 0, wire.length);
        out = new byte[wire.length + 256];
        Message again = Message.Factory.create();
        again.decode(out, 0, write());
        Check.equal(again.toString(), message.toString(), "the message");
    }

    @Benchmark
    public int write() {
        return message.encode(out, 0, out.length);
    }
}
