import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.kv.TxnResponse;
import io.etcd.jetcd.maintenance.StatusResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.LeaseOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.TxnOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import io.etcd.jetcd.watch.WatchResponse;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;

/** Kills the leader while a writer and a lease are active and a watch is connected to it. */
final class Loss {
    private static final int NUMBERS = 30;
    private static final ByteSequence NUMBER = Fixture.bytes("loss/number");
    /** The timeout of one attempt, in milliseconds. */
    private static final int ATTEMPT_TIMEOUT = 1500;

    private Loss() {
    }

    static void leaderDies(Fixture fixture) throws Exception {
        int index = fixture.leader();
        StatusResponse first = fixture.status(index);
        long leader = first.getHeader().getMemberId();
        Client c = fixture.client;
        Fixture.of(c.getKVClient().put(NUMBER, Fixture.bytes("-1")));
        long lease = Fixture.of(c.getLeaseClient().grant(20)).getID();
        Leases.put(c.getKVClient(), "loss/leased", lease);
        WatchQueue seen = watchAt(c, leader);
        CompletableFuture<Void> writing = CompletableFuture.runAsync(() -> write(fixture, index));

        // Every number once and in order.
        int expected = 0;
        long revision = 0;
        long member = leader;
        while (expected < NUMBERS) {
            // The client reports the disconnect and resumes the watch on another member.
            if (!(seen.received.take() instanceof WatchResponse response)) {
                continue;
            }
            member = response.getHeader().getMemberId();
            for (WatchEvent event : response.getEvents()) {
                KeyValue kv = event.getKeyValue();
                Fixture.must(kv.getModRevision() > revision, "revision " + kv.getModRevision() + " after " + revision);
                revision = kv.getModRevision();
                Fixture.assertEqual(Integer.parseInt(Fixture.text(kv.getValue())), expected, "the watched number");
                expected += 1;
            }
        }
        Fixture.of(writing);
        Fixture.must(member != leader, "the watch went to another member");
        int next = (index + 1) % fixture.endpoints.size();
        StatusResponse status = retry(() -> c.getMaintenanceClient().statusMember(fixture.endpoints.get(next)));
        Fixture.must(status.getLeader() != leader && status.getRaftTerm() > first.getRaftTerm(), "the leader has changed: " + status);
        // The lease and its key survive the leader change.
        Fixture.assertEqual(retry(() -> c.getLeaseClient().keepAliveOnce(lease)).getTTL(), 20L, "a renewal by the new leader");
        LeaseOption keys = LeaseOption.builder().withAttachedKeys().build();
        Fixture.assertEqual(retry(() -> c.getLeaseClient().timeToLive(lease, keys)).getKeys(), List.of(Fixture.bytes("loss/leased")), "its keys");
    }

    /** Opens watches until one connects to this member. The client uses the endpoints in turn. */
    private static WatchQueue watchAt(Client client, long member) throws Exception {
        while (true) {
            WatchQueue seen = new WatchQueue(client.getWatchClient(), "loss/number", WatchOption.builder());
            if (seen.member == member) {
                return seen;
            }
            seen.close();
        }
    }

    private static void write(Fixture fixture, int leader) {
        for (int number = 0; number < NUMBERS; number++) {
            if (number == NUMBERS / 3) {
                Fixture.must(ProcessHandle.of(fixture.pids.get(leader)).orElseThrow().destroyForcibly(), "the leader is killed");
            }
            int next = number;
            TxnResponse response = retry(() -> count(fixture.client.getKVClient(), next));
            if (!response.isSucceeded()) {
                KeyValue there = response.getGetResponses().get(0).getKvs().get(0);
                Fixture.assertEqual(Integer.parseInt(Fixture.text(there.getValue())), number, "the number that an earlier attempt wrote");
            }
        }
    }

    /**
     * Writes the number if the key holds its predecessor. An attempt whose response was lost may have been applied,
     * or be applied later. The comparison makes the duplicate a no-op, so automatic retries are safe too.
     */
    private static CompletableFuture<TxnResponse> count(KV client, int number) {
        Cmp before = new Cmp(NUMBER, Cmp.Op.EQUAL, CmpTarget.value(Fixture.bytes(String.valueOf(number - 1))));
        Op put = Op.put(NUMBER, Fixture.bytes(String.valueOf(number)), PutOption.DEFAULT);
        TxnOption retried = TxnOption.builder().withAutoRetry().build();
        return client.txn(retried).If(before).Then(put).Else(Op.get(NUMBER, GetOption.DEFAULT)).commit();
    }

    /** Retries until the attempt succeeds. */
    private static <T> T retry(Supplier<CompletableFuture<T>> attempt) {
        while (true) {
            CompletableFuture<T> call = attempt.get();
            try {
                return call.get(ATTEMPT_TIMEOUT, TimeUnit.MILLISECONDS);
            } catch (ExecutionException | TimeoutException error) {
                call.cancel(true);
            } catch (InterruptedException error) {
                throw new IllegalStateException(error);
            }
        }
    }
}
