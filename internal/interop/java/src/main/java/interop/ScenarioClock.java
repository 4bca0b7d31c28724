package interop;

import java.util.TreeMap;

/**
 * Maps the ticks of a scenario to real time, so that results do not depend on the speed of the machine. Delays and times to live
 * end only during a tick. If one may have ended during another step, the run is void.
 */
final class ScenarioClock {
    /** The steps did not fit between two ticks. */
    static final class Late extends Exception {
        private static final long serialVersionUID = 1;
    }

    final long tickMillis;
    private final Runnable checkTimes;
    /** By the time of a coming tick, when the last of its spans has surely ended. */
    private final TreeMap<Long, Long> pending = new TreeMap<>();
    private long lastTick;

    /** checkTimes makes the broker compare its messages with the clock, which it would otherwise do at moments of its own. */
    ScenarioClock(long tickMillis, Runnable checkTimes) {
        this.tickMillis = tickMillis;
        this.checkTimes = checkTimes;
    }

    /** Returns the milliseconds until so many ticks have passed. The spans of one tick end in the order of these calls. */
    long span(int ticks) throws Late {
        if (ticks == 0) {
            return 0;
        }
        long now = System.currentTimeMillis();
        if (pending.isEmpty()) {
            lastTick = now;
        }
        long end = lastTick + ticks * tickMillis;
        pending.putIfAbsent(end, end);
        check();
        return pending.get(end) + 1 - now;
    }

    /** Notes that the broker has a message with this span, which it may count from the arrival. */
    void started(int ticks, long span) {
        if (ticks > 0) {
            pending.merge(lastTick + ticks * tickMillis, System.currentTimeMillis() + span, Math::max);
            checkTimes.run();
        }
    }

    void tick() throws InterruptedException {
        lastTick += tickMillis;
        Long end = pending.remove(lastTick);
        while (end != null && System.currentTimeMillis() <= end) {
            Thread.sleep(Math.max(1, end - System.currentTimeMillis()));
        }
        checkTimes.run();
    }

    void check() throws Late {
        if (!pending.isEmpty() && System.currentTimeMillis() >= pending.firstKey()) {
            throw new Late();
        }
    }
}
