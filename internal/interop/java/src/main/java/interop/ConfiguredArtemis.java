package interop;

import java.io.File;
import org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ;

/** {@code ConfiguredArtemis PORT FILE} runs ActiveMQ Artemis from a broker.xml, and keeps its data next to that file. */
public final class ConfiguredArtemis {
    private ConfiguredArtemis() {}

    public static void main(String[] args) throws Exception {
        int port = UntilClosed.port(args);
        File file = new File(args[1]).getAbsoluteFile();
        System.setProperty("artemis.instance", file.getParent());
        new EmbeddedActiveMQ().setConfigResourcePath(file.toURI().toString()).start();

        UntilClosed.ready(port);
        System.exit(0);
    }
}
