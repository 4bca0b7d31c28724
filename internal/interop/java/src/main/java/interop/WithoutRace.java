package interop;

import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import org.apache.activemq.artemis.core.server.Queue;
import org.apache.activemq.artemis.core.server.ServerConsumer;
import org.apache.activemq.artemis.core.server.plugin.ActiveMQServerConsumerPlugin;

/**
 * Disables what README.md calls "A race in Artemis" on the queues that begin with "ledger.". Their consumers are told
 * that the queue allows no callback in a message's reference, so each delivery gets its own task. The queue is unchanged.
 */
final class WithoutRace implements ActiveMQServerConsumerPlugin {
    @Override
    public void afterCreateConsumer(ServerConsumer consumer) {
        Queue queue = consumer.getQueue();
        if (!queue.getName().toString().startsWith("ledger.")) {
            return;
        }
        Object proxy = Proxy.newProxyInstance(Queue.class.getClassLoader(), new Class<?>[] {Queue.class}, (self, method, args) -> {
            try {
                return method.getName().equals("allowsReferenceCallback") ? Boolean.FALSE : method.invoke(queue, args);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        });
        try {
            Field field = consumer.getClass().getDeclaredField("messageQueue");
            field.setAccessible(true);
            field.set(consumer, proxy);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException(e);
        }
    }
}
