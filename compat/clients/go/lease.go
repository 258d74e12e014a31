package main

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// Leases: grant, attached keys, renewal, revocation and expiry.
func leases(ctx context.Context, f *fixture) {
	c := f.client
	kept, err := c.Grant(ctx, 5)
	check(err)
	assertEqual(kept.TTL, 5, "the granted TTL")
	shortLease, err := c.Grant(ctx, 3)
	check(err)
	responses := watch(ctx, c, "lease/", clientv3.WithPrefix(), clientv3.WithFilterPut())
	for _, key := range []string{"lease/b", "lease/a"} {
		_, err = c.Put(ctx, key, "1", clientv3.WithLease(shortLease.ID))
		check(err)
	}
	_, err = c.Put(ctx, "lease/kept", "1", clientv3.WithLease(kept.ID))
	check(err)

	renewals, err := c.KeepAlive(ctx, kept.ID)
	check(err)
	started := time.Now()
	for number := 0; number < 4; number++ {
		select {
		case renewal, open := <-renewals:
			must(open && renewal.TTL == 5 && renewal.ID == kept.ID, "a renewal: %v", renewal)
		case <-ctx.Done():
			panic(failure("the lease is not renewed"))
		}
	}
	must(time.Since(started) > 1500*time.Millisecond, "four renewals come at once")

	// The unrenewed lease has expired. Both keys are deleted in one revision, in key order.
	gone := next(ctx, responses)
	must(len(gone.Events) == 2 && string(gone.Events[0].Kv.Key) == "lease/a" && string(gone.Events[1].Kv.Key) == "lease/b",
		"lease expiry deletes its keys: %v", gone.Events)
	ended, err := c.TimeToLive(ctx, shortLease.ID)
	check(err)
	assertEqual(ended.TTL, -1, "the TTL of an expired lease")

	left, err := c.TimeToLive(ctx, kept.ID, clientv3.WithAttachedKeys())
	check(err)
	must(left.GrantedTTL == 5 && left.TTL >= 0 && left.TTL <= 5, "remaining TTL: %v", left)
	must(len(left.Keys) == 1 && string(left.Keys[0]) == "lease/kept", "the attached keys: %v", left.Keys)
	all, err := c.Leases(ctx)
	check(err)
	found := false
	for _, lease := range all.Leases {
		found = found || lease.ID == kept.ID
	}
	must(found, "the list of leases holds %x", kept.ID)
	once, err := c.KeepAliveOnce(ctx, kept.ID)
	check(err)
	assertEqual(once.TTL, 5, "the TTL after one renewal")

	_, err = c.Revoke(ctx, kept.ID)
	check(err)
	revoked := next(ctx, responses)
	must(len(revoked.Events) == 1 && string(revoked.Events[0].Kv.Key) == "lease/kept", "revoked: %v", revoked.Events)
	for range renewals {
		// The channel closes because renewing a revoked lease returns TTL 0.
	}
	_, err = c.Revoke(ctx, kept.ID)
	refused(err, rpctypes.ErrLeaseNotFound)
}

// A session is a lease that is renewed until it is closed or lost.
func sessions(ctx context.Context, f *fixture) {
	session, err := concurrency.NewSession(f.client, concurrency.WithTTL(5))
	check(err)
	_, err = f.client.Put(ctx, "session/a", "1", clientv3.WithLease(session.Lease()))
	check(err)
	check(session.Close())
	got, err := f.client.Get(ctx, "session/a")
	check(err)
	assertEqual(got.Count, 0, "the number of keys of a closed session")

	lost, err := concurrency.NewSession(f.client, concurrency.WithTTL(3))
	check(err)
	_, err = f.client.Revoke(ctx, lost.Lease())
	check(err)
	select {
	case <-lost.Done():
	case <-ctx.Done():
		panic(failure("a session does not notice that its lease is gone"))
	}

	lease, err := f.client.Grant(ctx, 60)
	check(err)
	own, err := concurrency.NewSession(f.client, concurrency.WithLease(lease.ID))
	check(err)
	assertEqual(own.Lease(), lease.ID, "the lease of a session that was given one")
	own.Orphan()
	left, err := f.client.TimeToLive(ctx, lease.ID)
	check(err)
	must(left.TTL > 0, "an orphaned session leaves its lease")
	_, err = f.client.Revoke(ctx, lease.ID)
	check(err)
}
