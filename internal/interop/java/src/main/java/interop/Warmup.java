package interop;

import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/**
 * {@code Warmup DIR} runs each broker and JMS client for a moment, with their data in DIR. build.sh saves the classes that this
 * loads in an ahead-of-time cache, because the tests start hundreds of JVMs, which would each load and verify them again.
 */
public final class Warmup {
    private static final Set<Integer> PORTS = new HashSet<>(); // that freePort has returned

    private Warmup() {}

    private interface Broker {
        void main(String[] args) throws Exception;
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((_, e) -> {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        });

        String data = "data=" + args[0];
        int openWire = freePort();
        int artemis = start(EmbeddedArtemis::main, data + "/artemis");
        int classic = start(EmbeddedActiveMQ::main, data + "/classic", "openwire=" + openWire);
        int brokerJ = start(EmbeddedBrokerJ::main, data + "/brokerj");

        JmsApp app = new JmsApp();
        String queue = "'destination': {'t': 'destination', 'kind': 'queue', 'name': 'declared.warmup'}";
        for (String url : List.of(url("amqp", artemis), url("core", artemis), url("amqp", classic), url("openwire", openWire), url("amqp", brokerJ))) {
            run(app, "{'op': 'connect', 'url': '" + url + "'}");
            run(app, "{'op': 'temporary', 'kind': 'temporary-queue'}");
            for (String kind : List.of("text", "bytes", "map", "stream", "object")) {
                run(app, "{'op': 'send', 'transacted': true, 'message': '" + kind + "', " + queue + "}");
                run(app, "{'op': 'receive', 'selector': '1 = 1', " + queue + "}");
            }
        }
        run(app, "{'op': 'quit'}");
    }

    private static void run(JmsApp app, String command) throws Exception {
        String answer = app.answer(command.replace('\'', '"'));
        if (answer.startsWith("{\"error\"")) {
            throw new IllegalStateException(command + ": " + answer);
        }
    }

    private static String url(String scheme, int port) {
        return scheme + "://127.0.0.1:" + port;
    }

    /** Starts a broker, and returns its port once it is ready. */
    private static int start(Broker broker, String... options) throws Exception {
        int port = freePort();
        String[] args = new String[1 + options.length];
        args[0] = String.valueOf(port);
        System.arraycopy(options, 0, args, 1, options.length);
        // A broker reads its standard input once it is ready, and runs until that ends.
        Semaphore ready = new Semaphore(0);
        System.setIn(new InputStream() {
            @Override
            public int read() {
                ready.release();
                new Semaphore(0).acquireUninterruptibly();
                return -1;
            }
        });
        Thread.ofPlatform().start(() -> {
            try {
                broker.main(args);
            } catch (Exception e) {
                throw new IllegalStateException(e);
            }
        });
        if (!ready.tryAcquire(5, TimeUnit.MINUTES)) {
            throw new IllegalStateException("the broker on port " + port + " did not start");
        }
        return port;
    }

    private static int freePort() throws IOException {
        try (ServerSocket socket = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return PORTS.add(socket.getLocalPort()) ? socket.getLocalPort() : freePort();
        }
    }
}
