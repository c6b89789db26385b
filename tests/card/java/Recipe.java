import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.LockSupport;
import org.redisson.api.RLock;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.client.RedisException;
import org.redisson.client.codec.StringCodec;

/** Runs work under an RLock of Redisson. */
final class Recipe {
    interface Job {
        void run(Runnable check) throws Exception;
    }

    private static final String RENEW = "if redis.call('hexists', KEYS[1], ARGV[1]) == 1 then "
            + "return redis.call('pexpire', KEYS[1], ARGV[2]) end return 0";
    /** The checks of the locks that this thread holds, by client and name. */
    private static final ThreadLocal<Map<String, Check>> HELD = ThreadLocal.withInitial(HashMap::new);

    /**
     * Waits for the lock, and runs the job under it. Call the check before each step: it throws if
     * the lock is lost, or less than a tenth of the TTL is left. The TTL is lockWatchdogTimeout.
     *
     * <p>A job may call withLock again for its own lock, on the same thread. It must not call
     * RLock.lock for it, which would wait for ever.
     *
     * <p>It is safe with the defaults for a single server. With replicas, set ReadMode.MASTER.
     */
    static void withLock(RedissonClient client, String name, Duration wait, Job job) throws Exception {
        String id = client.getId() + ":" + name;
        if (HELD.get().containsKey(id)) {
            HELD.get().get(id).around(job);
            return;
        }
        RLock lock = client.getLock(name);
        long giveUp = System.nanoTime() + wait.toNanos();
        Check check = new Check(client, name);
        while (!lock.tryLockAsync(check.owner).toCompletableFuture().join()) {
            if (System.nanoTime() - giveUp >= 0) {
                throw new TimeoutException("the lock is taken");
            }
            Thread.sleep(ThreadLocalRandom.current().nextLong(50, 250));
            check = new Check(client, name);
        }
        try {
            HELD.get().put(id, check);
            check.around(job);
        } finally {
            HELD.get().remove(id);
            // The checks have judged the work, and the key expires.
            lock.unlockAsync(check.owner).toCompletableFuture().exceptionally(error -> null).join();
        }
    }

    /** Asks the server, because the watchdog tells nobody when it fails. Times are in ms. */
    private static final class Check implements Runnable {
        // In place of the thread's id, so that each try has a token of its own.
        final long owner = ThreadLocalRandom.current().nextLong(1, Long.MAX_VALUE);
        private final RedissonClient client;
        private final String name;
        private final long ttl;
        private long deadline;

        Check(RedissonClient client, String name) {
            this.client = client;
            this.name = name;
            ttl = client.getConfig().getLockWatchdogTimeout();
            deadline = now() + ttl - ttl / 10;
        }

        void around(Job job) throws Exception {
            run();
            job.run(this);
            run();
        }

        @Override
        public synchronized void run() {
            while (true) {
                try {
                    if (isHeld()) {
                        return;
                    }
                    throw new IllegalStateException("the lock is lost");
                } catch (RedisException error) {
                    if (now() >= deadline || Thread.currentThread().isInterrupted()) {
                        throw new IllegalStateException("the lock is lost", error);
                    }
                    LockSupport.parkNanos(ttl / 20 * 1_000_000);
                }
            }
        }

        private boolean isHeld() {
            RLock lock = client.getLock(name);
            long asked = now();
            // In this order, the time that is left cannot be that of a rival's key.
            long left = lock.remainTimeToLive();
            if (!lock.isHeldByThread(owner)) {
                return false;
            }
            deadline = asked + left - ttl / 10;
            // The watchdog has missed a renewal, and would try only once more.
            if (left < ttl / 2 && now() < deadline) {
                if (!client.getScript(StringCodec.INSTANCE).<Boolean>eval(name, RScript.Mode.READ_WRITE, RENEW,
                        RScript.ReturnType.BOOLEAN, List.of(name), client.getId() + ":" + owner, ttl)) {
                    return false;
                }
                deadline = asked + ttl - ttl / 10;
            }
            return now() < deadline;
        }

        private static long now() {
            return System.nanoTime() / 1_000_000;
        }
    }
}
