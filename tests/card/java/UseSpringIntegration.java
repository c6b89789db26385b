import java.time.Duration;
import java.util.Map;
import java.util.concurrent.locks.Lock;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceClientConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** The report card's program for the RedisLockRegistry of Spring Integration. */
final class UseSpringIntegration {
    private UseSpringIntegration() {}

    public static void main(String[] arguments) {
        Work.run(arguments[0], Map.of(
                "readme", UseSpringIntegration::readme, "careful", UseSpringIntegration::careful));
    }

    private static RedisLockRegistry registry(LettuceClientConfiguration client) {
        var server = new RedisStandaloneConfiguration(Work.server().getHost(), Work.server().getPort());
        var connections = new LettuceConnectionFactory(server, client);
        connections.afterPropertiesSet();
        return new RedisLockRegistry(connections, "locks", Work.TTL_MS);
    }

    private static void readme() throws InterruptedException {
        var scheduler = new ThreadPoolTaskScheduler();
        scheduler.initialize();
        var registry = registry(LettuceClientConfiguration.defaultConfiguration());
        registry.setRenewalTaskScheduler(scheduler);
        registry.executeLocked(Work.KEY, Work::work);
    }

    private static void careful() throws InterruptedException {
        var timeout = Duration.ofMillis(Work.TIMEOUT_MS);
        var registry = registry(LettuceClientConfiguration.builder().commandTimeout(timeout).build());
        // The token belongs to the registry. So a try takes over the key of one that failed, after
        // which unlock() sends nothing.
        Lock lock = registry.obtain(Work.KEY);
        Work.workCarefully(() -> new Work.Lease() {
            @Override
            public boolean acquire() {
                return lock.tryLock();
            }

            @Override
            public long renew() {
                registry.renewLock(Work.KEY);
                return Work.TTL_MS;
            }

            @Override
            public void release() {
                lock.unlock();
            }
        });
    }
}
