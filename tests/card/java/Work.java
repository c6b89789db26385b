import java.net.URI;
import java.util.Map;
import java.util.Objects;
import java.util.function.Supplier;

/** The work and the careful caller that the Java programs share; see ../README.md. */
final class Work {
    static final String KEY = "orders:42";
    static final long TTL_MS = 2000;
    static final int TIMEOUT_MS = 300;
    private static final int STEPS = 40;
    private static final long STEP_MS = 120;
    private static final long MARGIN_MS = 200;
    private static final int TRIES = 30;
    private static final long BACKOFF_MS = 100;

    interface Mode {
        void run() throws Exception;
    }

    /** One try to hold the lock. A call that fails throws. */
    interface Lease {
        boolean acquire();

        /** Returns how many milliseconds the lease lasts, counted from the call. */
        long renew();

        void release();
    }

    private Work() {}

    /** Runs the named mode, and ends the process with the libraries' threads. */
    static void run(String mode, Map<String, Mode> modes) {
        try {
            Objects.requireNonNull(modes.get(mode), "unknown mode").run();
        } catch (Exception error) {
            System.err.println(error);
            System.exit(1);
        }
        System.exit(0);
    }

    static URI server() {
        return URI.create(System.getenv("REDIS_URL"));
    }

    static void work() throws InterruptedException {
        checkedWork(() -> {});
    }

    static void workFor(int steps) throws InterruptedException {
        for (int order = 1; order <= steps; order++) {
            step(order);
        }
    }

    static void checkedWork(Runnable check) throws InterruptedException {
        for (int order = 1; order <= STEPS; order++) {
            check.run();
            step(order);
        }
    }

    static void workCarefully(Supplier<Lease> newLease) throws InterruptedException {
        for (int tries = 0; tries < TRIES; tries++) {
            Lease lease = newLease.get();
            long sent = now();
            if (acquires(lease) && !expired(sent, TTL_MS)) {
                try {
                    workUnder(lease, sent);
                } finally {
                    releaseOrLog(lease);
                }
                return;
            }
            try {
                // A try that failed may still have set the key.
                lease.release();
            } catch (RuntimeException notHeld) {
                // It has not, or the server cannot be reached.
            }
            Thread.sleep(BACKOFF_MS);
        }
        throw new IllegalStateException("the lock was not acquired");
    }

    private static boolean acquires(Lease lease) {
        try {
            return lease.acquire();
        } catch (RuntimeException error) {
            return false;
        }
    }

    private static void releaseOrLog(Lease lease) {
        try {
            lease.release();
        } catch (RuntimeException error) {
            System.err.println("release: " + error);
        }
    }

    private static void workUnder(Lease lease, long acquireSent) throws InterruptedException {
        long sent = acquireSent;
        long validity = TTL_MS;
        for (int order = 1; order <= STEPS; order++) {
            if (!expired(sent, validity) && now() - sent > TTL_MS / 3) {
                sent = now();
                validity = lease.renew();
            }
            if (expired(sent, validity)) {
                throw new IllegalStateException("the lock is lost");
            }
            step(order);
        }
    }

    private static void step(int order) throws InterruptedException {
        System.out.println("charging order " + order);
        Thread.sleep(STEP_MS);
    }

    private static boolean expired(long sent, long validity) {
        return now() - sent > validity - MARGIN_MS;
    }

    private static long now() {
        return System.nanoTime() / 1_000_000;
    }
}
