import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.config.Config;

/** The job of .ci/clients for Redisson. It never checks its lock. */
final class UseClientRedisson {
    private static final int STEPS = 10;

    private UseClientRedisson() {}

    public static void main(String[] arguments) {
        String address = Work.server().toString();
        Work.run(arguments[0], Map.of(
                "plain", () -> job(config -> config.useSingleServer().setAddress(address)),
                "cluster", () -> job(config -> config.useClusterServers().addNodeAddress(address)),
                "sentinel", () -> job(config -> config.useSentinelServers()
                        .addSentinelAddress(address)
                        .setMasterName("orders")
                        .setSentinelPassword("sentinel-secret"))));
    }

    private static void job(Consumer<Config> setServers) throws InterruptedException {
        Config config = new Config().setPassword("secret");
        setServers.accept(config);
        RLock lock = Redisson.create(config).getLock(Work.KEY);
        lock.lock(Work.TTL_MS, TimeUnit.MILLISECONDS);
        try {
            Work.workFor(STEPS);
        } finally {
            lock.unlock();
        }
    }
}
