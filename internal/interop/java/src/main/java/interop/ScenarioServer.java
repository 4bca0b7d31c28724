package interop;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import javax.security.auth.Subject;
import org.apache.qpid.server.SystemLauncher;
import org.apache.qpid.server.SystemLauncherListener.DefaultSystemLauncherListener;
import org.apache.qpid.server.model.Broker;
import org.apache.qpid.server.model.Queue;
import org.apache.qpid.server.model.SystemConfig;
import org.apache.qpid.server.security.SubjectExecutionContext;

/**
 * Plays each scenario that is posted to it as JSON: {@code ScenarioServer PORT amqp=PORT}, both on 127.0.0.1.
 *
 * <p>It has a Broker-J of its own. That broker notices the end of a delay or a time to live in a periodic check, and only code in
 * its process can run the check at a known step.
 */
public final class ScenarioServer extends DefaultSystemLauncherListener {
    /** Has either the port of another broker, or the attributes of a new queue of Broker-J. */
    record Request(int port, Map<String, Object> attributes, long tickMillis, List<Scenario.Step> steps) {}

    /** Has a result for each step, unless the steps were too slow for the ticks or one failed. */
    record Response(List<String> results, boolean late, String error) {}

    private final ObjectMapper json = new ObjectMapper();
    private final SystemLauncher launcher = new SystemLauncher(this);
    private final int amqpPort;
    private SystemConfig<?> system;

    private ScenarioServer(int amqpPort) {
        this.amqpPort = amqpPort;
    }

    public static void main(String[] args) throws Exception {
        int port = UntilClosed.port(args);
        HttpServer http = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
        int amqpPort = Integer.parseInt(Options.of(args, "amqp").get("amqp"));
        ScenarioServer server = new ScenarioServer(amqpPort);
        EmbeddedBrokerJ.setProperties(amqpPort);
        server.launcher.startup(Map.of(
                "type", "Memory",
                "initialConfigurationLocation", ScenarioServer.class.getResource("broker-j-scenarios.json").toExternalForm()));

        http.createContext("/", server::handle);
        http.setExecutor(Executors.newCachedThreadPool());
        http.start();
        UntilClosed.ready(port);
        System.exit(0);
    }

    @Override
    public void onContainerResolve(SystemConfig<?> config) {
        system = config;
    }

    private void handle(HttpExchange exchange) throws IOException {
        Response response;
        try {
            response = new Response(play(json.readValue(exchange.getRequestBody(), Request.class)), false, null);
        } catch (ScenarioClock.Late e) {
            response = new Response(null, true, null);
        } catch (Exception e) {
            e.printStackTrace();
            response = new Response(null, false, e.toString());
        }
        try (exchange) {
            exchange.sendResponseHeaders(200, 0);
            json.writeValue(exchange.getResponseBody(), response);
        }
    }

    private List<String> play(Request request) throws Exception {
        String name = UUID.randomUUID().toString();
        int port = request.port();
        Runnable checkTimes = () -> {};
        boolean brokerJ = request.attributes() != null;
        if (brokerJ) {
            request.attributes().put("name", name);
            Broker<?> broker = (Broker<?>) system.getContainer();
            Queue<?> queue = asSystem(() -> broker.findVirtualHostByName("default").createChild(Queue.class, request.attributes()));
            port = amqpPort;
            checkTimes = () -> asSystem(() -> {
                queue.checkMessageStatus();
                return null;
            });
        }
        try (Scenario scenario = new Scenario(port, brokerJ, name, new ScenarioClock(request.tickMillis(), checkTimes))) {
            return scenario.play(request.steps());
        }
    }

    private <T> T asSystem(Callable<T> action) {
        Subject subject = new Subject(true, Set.of(launcher.getSystemPrincipal()), Set.of(), Set.of());
        return SubjectExecutionContext.withSubjectUnchecked(subject, action);
    }
}
