import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** The report card's program for the RLock of Redisson. */
final class UseRedisson {
    private UseRedisson() {}

    public static void main(String[] arguments) {
        Work.run(arguments[0], Map.of(
                "readme", UseRedisson::readme, "careful", UseRedisson::careful, "recipe", UseRedisson::recipe,
                "once", UseRedisson::failOnce, "nested", UseRedisson::nested));
    }

    private static Config config() {
        Config config = new Config().setLockWatchdogTimeout(Work.TTL_MS);
        // The default of 24 idle connections only slows the start.
        config.useSingleServer().setAddress(Work.server().toString()).setConnectionMinimumIdleSize(2);
        return config;
    }

    private static void readme() throws InterruptedException {
        RLock lock = Redisson.create(config()).getLock(Work.KEY);
        lock.lock();
        try {
            Work.work();
        } finally {
            lock.unlock();
        }
    }

    private static void failOnce() throws Exception {
        Recipe.withLock(Redisson.create(config()), Work.KEY, Duration.ZERO, check -> {
            throw new IllegalStateException("the work has failed");
        });
    }

    private static void recipe() throws Exception {
        Recipe.withLock(Redisson.create(config()), Work.KEY, Duration.ofSeconds(10), Work::checkedWork);
    }

    /** The work goes on after an inner call, which must neither wait nor release. */
    private static void nested() throws Exception {
        RedissonClient client = Redisson.create(config());
        // A call that has ended must not count as an outer one.
        Recipe.withLock(client, Work.KEY, Duration.ZERO, Runnable::run);
        Recipe.withLock(client, Work.KEY, Duration.ZERO, check -> {
            Recipe.withLock(client, Work.KEY, Duration.ZERO, Runnable::run);
            Work.checkedWork(check);
        });
    }

    private static void careful() throws InterruptedException {
        Config config = config();
        config.useSingleServer().setTimeout(Work.TIMEOUT_MS);
        RLock lock = Redisson.create(config).getLock(Work.KEY);
        Work.workCarefully(() -> new Work.Lease() {
            // The thread's id is part of the token, and any number may stand for it.
            private final long owner = ThreadLocalRandom.current().nextLong(1, Long.MAX_VALUE);

            @Override
            public boolean acquire() {
                return lock.tryLockAsync(owner).toCompletableFuture().join();
            }

            // The watchdog renews, so this asks how long it has made the key last, and whose it is.
            @Override
            public long renew() {
                long left = lock.remainTimeToLive();
                return lock.isHeldByThread(owner) ? left : 0;
            }

            @Override
            public void release() {
                lock.unlockAsync(owner).toCompletableFuture().join();
            }
        });
    }
}
