package interop;

import java.util.List;
import org.apache.activemq.artemis.core.config.ClusterConnectionConfiguration;
import org.apache.activemq.artemis.core.config.Configuration;
import org.apache.activemq.artemis.core.config.ha.SharedStoreBackupPolicyConfiguration;
import org.apache.activemq.artemis.core.config.ha.SharedStorePrimaryPolicyConfiguration;
import org.apache.activemq.artemis.core.config.routing.ConnectionRouterConfiguration;
import org.apache.activemq.artemis.core.config.routing.NamedPropertyConfiguration;
import org.apache.activemq.artemis.core.config.routing.PoolConfiguration;
import org.apache.activemq.artemis.core.server.ActiveMQServer;
import org.apache.activemq.artemis.core.server.cluster.impl.MessageLoadBalancingType;

/** The part that an Artemis plays beside one other, which it reaches by a static connector on 127.0.0.1. */
enum ArtemisRole {
    /** Serves clients from a store that it shares with its backup. */
    PRIMARY,
    /** Listens only once the primary has died. */
    BACKUP,
    /** Has a store of its own, and moves messages to the broker that has consumers. */
    MEMBER,
    /** Redirects every client to the other broker. */
    ROUTER;

    private static final String NAME = "interop", SELF = "self", OTHER = "other";

    /** Adds the role to a configuration. The login is that of the other broker, or null. */
    void configure(Configuration configuration, int port, int otherPort, String login) throws Exception {
        configuration.addConnectorConfiguration(SELF, "tcp://127.0.0.1:" + port);
        configuration.addConnectorConfiguration(OTHER, "tcp://127.0.0.1:" + otherPort);
        switch (this) {
            case PRIMARY -> cluster(configuration).setHAPolicyConfiguration(new SharedStorePrimaryPolicyConfiguration());
            case BACKUP -> cluster(configuration).setHAPolicyConfiguration(new SharedStoreBackupPolicyConfiguration());
            case MEMBER -> cluster(configuration).getAddressSettings().get("#").setRedistributionDelay(0);
            case ROUTER -> route(configuration, login);
        }
    }

    /** Reports whether a server that has started is ready to play its part. */
    boolean joined(ActiveMQServer server) {
        return switch (this) {
            case PRIMARY -> server.getClusterManager().getClusterConnection(NAME).getTopology().getMembers().stream()
                    .anyMatch(member -> member.getBackup() != null);
            case BACKUP -> server.isStarted(); // the primary tells when its backup is announced
            case MEMBER -> !server.getClusterManager().getClusterConnection(NAME).getNodes().isEmpty();
            case ROUTER -> !server.getConnectionRouterManager().getRouter(NAME).getPool().getTargets().isEmpty();
        };
    }

    private static Configuration cluster(Configuration configuration) {
        return configuration.setClusterUser("cluster").setClusterPassword(NAME).addClusterConfiguration(new ClusterConnectionConfiguration()
                .setName(NAME)
                .setConnectorName(SELF)
                .setStaticConnectors(List.of(OTHER))
                .setMessageLoadBalancingType(MessageLoadBalancingType.ON_DEMAND));
    }

    private static void route(Configuration configuration, String login) {
        PoolConfiguration pool = new PoolConfiguration().setStaticConnectors(List.of(OTHER));
        if (login != null) {
            String[] pair = login.split(":", 2);
            pool.setUsername(pair[0]).setPassword(pair[1]);
        }
        configuration.addConnectionRouter(new ConnectionRouterConfiguration()
                .setName(NAME)
                .setPolicyConfiguration(new NamedPropertyConfiguration().setName("FIRST_ELEMENT"))
                .setPoolConfiguration(pool));
        configuration.getAcceptorConfigurations().forEach(acceptor -> acceptor.getParams().put("router", NAME));
    }
}
