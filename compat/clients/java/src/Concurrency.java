import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.election.CampaignResponse;
import io.etcd.jetcd.election.LeaderKey;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;

/** The server's own Lock and Election services. */
final class Concurrency {
    private static final int TURNS = 4;

    private Concurrency() {
    }

    static void locks(Fixture fixture) throws Exception {
        AtomicInteger inside = new AtomicInteger();
        List<CompletableFuture<Void>> contenders = new ArrayList<>();
        for (String endpoint : fixture.endpoints) {
            contenders.add(CompletableFuture.runAsync(() -> {
                try (Client own = Fixture.clientOf(List.of(endpoint))) {
                    contend(own, inside);
                } catch (Exception error) {
                    throw new IllegalStateException(error);
                }
            }));
        }
        for (CompletableFuture<Void> contender : contenders) {
            Fixture.of(contender);
        }
        KV c = fixture.client.getKVClient();
        long version = Fixture.of(c.get(Fixture.bytes("fenced"))).getKvs().get(0).getVersion();
        Fixture.assertEqual(version, (long) fixture.endpoints.size() * TURNS, "the number of fenced writes");

        // Revoking the holder's lease releases the lock.
        long lease = Fixture.of(fixture.client.getLeaseClient().grant(30)).getID();
        ByteSequence held = Fixture.of(fixture.client.getLockClient().lock(Fixture.bytes("lock"), lease)).getKey();
        Fixture.assertEqual(Fixture.of(c.get(held)).getKvs().get(0).getLease(), lease, "the lease of the lock's key");
        Fixture.of(fixture.client.getLeaseClient().revoke(lease));
        Fixture.assertEqual(Fixture.of(c.get(held)).getCount(), 0L, "the lock's key without its lease");
    }

    private static void contend(Client own, AtomicInteger inside) throws Exception {
        long lease = Fixture.of(own.getLeaseClient().grant(30)).getID();
        for (int turn = 0; turn < TURNS; turn++) {
            ByteSequence key = Fixture.of(own.getLockClient().lock(Fixture.bytes("lock"), lease)).getKey();
            Fixture.assertEqual(inside.incrementAndGet(), 1, "the number of lock holders");
            // A fenced write: only while the lock's key is there.
            Cmp owned = new Cmp(key, Cmp.Op.GREATER, CmpTarget.createRevision(0));
            Op write = Op.put(Fixture.bytes("fenced"), Fixture.bytes("1"), PutOption.DEFAULT);
            Fixture.must(Fixture.of(own.getKVClient().txn().If(owned).Then(write).commit()).isSucceeded(), "a fenced write");
            inside.decrementAndGet();
            Fixture.of(own.getLockClient().unlock(key));
        }
        Fixture.of(own.getLeaseClient().revoke(lease));
    }

    static void elections(Fixture fixture) throws Exception {
        Election election = fixture.client.getElectionClient();
        ByteSequence name = Fixture.bytes("election");
        long lease = Fixture.of(fixture.client.getLeaseClient().grant(30)).getID();
        long second = Fixture.of(fixture.client.getLeaseClient().grant(30)).getID();
        LeaderKey first = Fixture.of(election.campaign(name, lease, Fixture.bytes("one"))).getLeader();
        Fixture.assertEqual(first.getLease(), lease, "the lease of the leader");
        BlockingQueue<String> seen = new LinkedBlockingQueue<>();
        election.observe(name, new Election.Listener() {
            @Override
            public void onNext(LeaderResponse response) {
                seen.add(Fixture.text(response.getKv().getValue()));
            }

            @Override
            public void onError(Throwable error) {
                seen.add(error.toString());
            }

            @Override
            public void onCompleted() {
                seen.add("completed");
            }
        });
        Fixture.assertEqual(seen.take(), "one", "the leader");
        Fixture.of(election.proclaim(first, Fixture.bytes("again")));
        Fixture.assertEqual(seen.take(), "again", "the proclaimed value");
        Fixture.assertEqual(Fixture.text(Fixture.of(election.leader(name)).getKv().getValue()), "again", "the queried leader");
        CompletableFuture<CampaignResponse> waiting = election.campaign(name, second, Fixture.bytes("two"));
        // Wait until the second candidate has created its key.
        KV c = fixture.client.getKVClient();
        GetOption candidates = GetOption.builder().isPrefix(true).withCountOnly(true).build();
        while (Fixture.of(c.get(Fixture.bytes("election/"), candidates)).getCount() < 2) {
            Fixture.must(!waiting.isDone(), "two candidates are elected at once");
        }
        Fixture.of(election.resign(first));
        LeaderKey next = Fixture.of(waiting).getLeader();
        Fixture.assertEqual(seen.take(), "two", "the next leader");
        Fixture.of(election.resign(next));
        Fixture.assertEqual(Fixture.of(c.get(Fixture.bytes("election/"), candidates)).getCount(), 0L, "the number of election keys");
    }
}
