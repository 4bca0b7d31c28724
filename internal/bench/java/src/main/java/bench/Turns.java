package bench;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.List;
import org.openjdk.jmh.infra.BenchmarkParams;
import org.openjdk.jmh.infra.IterationParams;
import org.openjdk.jmh.profile.InternalProfiler;
import org.openjdk.jmh.results.IterationResult;
import org.openjdk.jmh.results.Result;
import org.openjdk.jmh.runner.IterationType;

/**
 * Makes JMH take turns with the other sides of internal/bench/peers. It is a profiler, because JMH calls those in the
 * benchmark's JVM between iterations. After the warm-up it connects to the port in the property bench.port. It runs one
 * iteration for each byte that it reads, and answers with the score as a double.
 */
public final class Turns implements InternalProfiler {
    private Socket socket;

    @Override
    public String getDescription() {
        return "waits for its turn before each measured iteration";
    }

    @Override
    public void beforeIteration(BenchmarkParams benchmark, IterationParams iteration) {
        if (iteration.getType() == IterationType.MEASUREMENT && socket == null) {
            try {
                socket = new Socket(InetAddress.getByName("127.0.0.1"), Integer.getInteger("bench.port"));
                socket.getInputStream().read();
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
    }

    /** Also waits after the last iteration, until the socket closes, so that this JVM's exit disturbs no other side. */
    @Override
    public List<Result<?>> afterIteration(BenchmarkParams benchmark, IterationParams iteration, IterationResult result) {
        if (socket != null) {
            try {
                socket.getOutputStream().write(ByteBuffer.allocate(Double.BYTES).putDouble(result.getPrimaryResult().getScore()).array());
                socket.getInputStream().read();
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
        return List.of();
    }
}
