package interop;

import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;

/** Tells the tests when a broker has reached the other broker of its cluster, which may start later. */
final class Joined {
    private Joined() {}

    /** Prints JOINED, in the background, once the condition holds. */
    static void when(BooleanSupplier condition) {
        new Thread(() -> {
            while (!condition.getAsBoolean()) {
                LockSupport.parkNanos(50_000_000);
            }
            System.out.println("JOINED");
        }).start();
    }
}
