package interop;

import org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ;
import org.apache.activemq.artemis.spi.core.security.ActiveMQJAASSecurityManager;

/** ActiveMQ Artemis with the arguments of {@link Secured}. artemis-secured.xml has the rights. */
public final class SecuredArtemis {
    private SecuredArtemis() {}

    public static void main(String[] args) throws Exception {
        Secured secured = Secured.of(args);
        secured.useJaas("org.apache.activemq.artemis.spi.core.security.jaas", "role");
        System.setProperty("artemis.instance", secured.dir().toString());
        new EmbeddedActiveMQ()
                .setConfigResourcePath("interop/artemis-secured.xml")
                .setSecurityManager(new ActiveMQJAASSecurityManager("password"))
                .start();

        UntilClosed.ready(secured.port());
        System.exit(0);
    }
}
