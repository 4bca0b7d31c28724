package interop;

import java.io.IOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;

/** Carries one connection to a broker on 127.0.0.1, and can end it as the crash of a client would. */
final class ScenarioRelay {
    private final ServerSocket listener;
    private final Socket broker;
    private final Thread fromBroker = new Thread(this::relay);

    ScenarioRelay(int port) throws IOException {
        InetAddress loopback = InetAddress.getByName("127.0.0.1");
        broker = new Socket(loopback, port);
        listener = new ServerSocket(0, 1, loopback);
        fromBroker.start();
    }

    int port() {
        return listener.getLocalPort();
    }

    /** Returns when the broker has dealt with the loss and closed its own end. */
    void cut() throws IOException, InterruptedException {
        broker.shutdownOutput();
        fromBroker.join();
    }

    private void relay() {
        try (listener; broker; Socket client = listener.accept()) {
            new Thread(() -> copy(client, broker)).start();
            copy(broker, client);
            broker.getInputStream().transferTo(OutputStream.nullOutputStream()); // if the client left first
        } catch (IOException e) {
            // The JMS client reports the end of its connection.
        }
    }

    private static void copy(Socket from, Socket to) {
        try {
            to.setTcpNoDelay(true);
            from.getInputStream().transferTo(to.getOutputStream());
        } catch (IOException e) {
            // As in relay.
        }
    }
}
