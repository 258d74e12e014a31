import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Tests Java's jetcd against three members.
 *
 * Each part is a test case. All but the last, which kills the leader, leave the cluster usable. The assertions hold
 * for etcd and for any compatible server.
 */
public final class Main {
    /** How long one part may take, in seconds; the longest needs about five. */
    private static final int PART_TIMEOUT = 40;

    /** The exit code when all failures are timeouts. */
    private static final int EXIT_TIMEOUT = 75;

    private interface Code {
        void run(Fixture fixture) throws Exception;
    }

    private record Part(String name, Code code) {
    }

    private static final List<Part> PARTS = List.of(
        new Part("auth", Passwords::logins),
        new Part("kv", Keys::keys),
        new Part("ranges", Keys::ranges),
        new Part("txn", Transactions::branches),
        new Part("refusals", Keys::refusals),
        new Part("compaction", Keys::compaction),
        new Part("namespace", Keys::namespaces),
        new Part("watch", Watches::live),
        new Part("watch-history", Watches::history),
        new Part("watch-refused", Watches::refused),
        new Part("lease", Leases::leases),
        new Part("lock", Concurrency::locks),
        new Part("election", Concurrency::elections),
        new Part("maintenance", Maintenance::members),
        new Part("loss", Loss::leaderDies)); // kills a member, so it must run last

    public static void main(String[] arguments) {
        Fixture fixture = Fixture.fromEnvironment();
        ExecutorService runner = Executors.newCachedThreadPool();
        int failed = 0;
        int timedOut = 0;
        for (Part part : PARTS) {
            long started = System.nanoTime();
            try {
                runner.submit(() -> {
                    part.code.run(fixture);
                    return null;
                }).get(PART_TIMEOUT, TimeUnit.SECONDS);
                System.out.printf("ok %s (%d ms)%n", part.name, (System.nanoTime() - started) / 1_000_000);
            } catch (ExecutionException error) {
                failed += 1;
                // A request timeout also counts as a timeout.
                timedOut += error.getCause() instanceof TimeoutException ? 1 : 0;
                System.out.printf("FAILED %s: %s%n", part.name, error.getCause());
                error.getCause().printStackTrace(System.out);
            } catch (InterruptedException | TimeoutException error) {
                failed += 1;
                timedOut += 1;
                System.out.printf("FAILED %s: timed out after %d s%n", part.name, PART_TIMEOUT);
            }
        }
        if (failed > 0) {
            System.out.printf("%d of %d parts failed, %d of them timed out%n", failed, PARTS.size(), timedOut);
        }
        // Tasks left by a failed part must not keep the process alive.
        System.exit(failed == 0 ? 0 : failed == timedOut ? EXIT_TIMEOUT : 1);
    }
}
