import static io.etcd.jetcd.common.exception.ErrorCode.NOT_FOUND;

import io.etcd.jetcd.KV;
import io.etcd.jetcd.Lease;
import io.etcd.jetcd.common.exception.EtcdException;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.lease.LeaseTimeToLiveResponse;
import io.etcd.jetcd.options.LeaseOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.CloseableClient;
import io.etcd.jetcd.watch.WatchResponse;
import io.grpc.stub.StreamObserver;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** Leases: grant, renewal, inspection, expiry and revocation. */
final class Leases {
    private static final String GONE = "etcdserver: requested lease not found";

    private Leases() {
    }

    static void leases(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        Lease leases = fixture.client.getLeaseClient();
        long kept = Fixture.of(leases.grant(5)).getID();
        long shortLease = Fixture.of(leases.grant(3)).getID();
        try (WatchQueue gone = new WatchQueue(fixture.client.getWatchClient(), "lease/", WatchOption.builder().isPrefix(true).withNoPut(true))) {
            put(c, "lease/b", shortLease);
            put(c, "lease/a", shortLease);
            put(c, "lease/kept", kept);
            Fixture.assertEqual(Fixture.of(c.get(Fixture.bytes("lease/kept"))).getKvs().get(0).getLease(), kept, "the lease of a key");
            BlockingQueue<Object> renewals = new LinkedBlockingQueue<>();
            try (CloseableClient keeper = leases.keepAlive(kept, listener(renewals))) {
                // The client renews automatically: immediately, then every third of the TTL.
                for (int number = 0; number < 2; number++) {
                    Object renewal = renewals.take();
                    Fixture.must(renewal instanceof LeaseKeepAliveResponse answer && answer.getTTL() == 5 && answer.getID() == kept,
                        "a renewal: " + renewal);
                }
                // The unrenewed lease expires. Both keys are deleted in one revision, in key order.
                WatchResponse both = gone.next();
                List<String> keys = both.getEvents().stream().map(event -> Fixture.text(event.getKeyValue().getKey())).toList();
                Fixture.assertEqual(keys, List.of("lease/a", "lease/b"), "the deletion on lease expiry");

                LeaseTimeToLiveResponse left = Fixture.of(leases.timeToLive(kept, LeaseOption.builder().withAttachedKeys().build()));
                Fixture.must(left.getGrantedTTL() == 5 && left.getTTL() >= 0 && left.getTTL() <= 5, "remaining TTL: " + left);
                Fixture.assertEqual(left.getKeys(), List.of(Fixture.bytes("lease/kept")), "the keys of the lease");

                // A put without a lease detaches the key.
                put(c, "lease/free", kept);
                Fixture.of(c.put(Fixture.bytes("lease/free"), Fixture.bytes("2")));
                Fixture.of(leases.revoke(kept));
                Fixture.assertEqual(gone.take(1), "DELETE lease/kept=", "the deletion on revocation");
                Fixture.assertEqual(Fixture.of(c.get(Fixture.bytes("lease/free"))).getCount(), 1L, "a detached key");
                // Renewing a revoked lease reports an error.
                Object last = renewals.take();
                while (last instanceof LeaseKeepAliveResponse) {
                    last = renewals.take();
                }
                Fixture.must(last instanceof EtcdException error && error.getErrorCode() == NOT_FOUND, "the end of renewals: " + last);
            }
            Fixture.assertEqual(Fixture.of(leases.timeToLive(shortLease, LeaseOption.DEFAULT)).getTTL(), -1L, "the TTL of an expired lease");
            Fixture.refused(leases.keepAliveOnce(shortLease), NOT_FOUND, GONE);
            Fixture.refused(leases.revoke(kept), NOT_FOUND, GONE);
        }
    }

    static void put(KV client, String key, long lease) throws Exception {
        Fixture.of(client.put(Fixture.bytes(key), Fixture.bytes("1"), PutOption.builder().withLeaseId(lease).build()));
    }

    private static StreamObserver<LeaseKeepAliveResponse> listener(BlockingQueue<Object> received) {
        return new StreamObserver<>() {
            @Override
            public void onNext(LeaseKeepAliveResponse response) {
                received.add(response);
            }

            @Override
            public void onError(Throwable error) {
                received.add(error);
            }

            @Override
            public void onCompleted() {
                received.add("completed");
            }
        };
    }
}
