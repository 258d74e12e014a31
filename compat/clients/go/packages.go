package main

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/mirror"
	"go.etcd.io/etcd/client/v3/namespace"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/ordering"
	"go.uber.org/zap"
)

// A namespace prefixes keys transparently.
func namespaces(ctx context.Context, f *fixture) {
	c := f.dial(f.endpoints...)
	defer c.Close()
	c.KV = namespace.NewKV(c.KV, "namespace/")
	c.Watcher = namespace.NewWatcher(c.Watcher, "namespace/")
	c.Lease = namespace.NewLease(c.Lease, "namespace/")
	responses := watch(ctx, c, "a", clientv3.WithPrefix())
	lease, err := c.Grant(ctx, 60)
	check(err)
	_, err = c.Put(ctx, "a", "1", clientv3.WithLease(lease.ID))
	check(err)
	assertEqual(events(ctx, responses, 1), "PUT a=1", "the event inside")
	outside, err := f.client.Get(ctx, "namespace/a")
	check(err)
	assertEqual(outside.Count, 1, "the number of keys outside")
	inside, err := c.Txn(ctx).If(clientv3.Compare(clientv3.Value("a"), "=", "1")).Then(clientv3.OpGet("", clientv3.WithFromKey())).Commit()
	check(err)
	must(inside.Succeeded && string(inside.Responses[0].GetResponseRange().Kvs[0].Key) == "a", "inside: %v", inside)
	left, err := c.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
	check(err)
	must(len(left.Keys) == 1 && string(left.Keys[0]) == "a", "the attached keys inside: %v", left.Keys)
	_, err = c.Revoke(ctx, lease.ID)
	check(err)
}

// A mirror copies the existing keys, then streams updates.
func mirrors(ctx context.Context, f *fixture) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	const many = 30
	for number := 0; number < many; number++ {
		_, err := f.client.Put(ctx, fmt.Sprintf("mirror/%02d", number), fmt.Sprint(number))
		check(err)
	}
	syncer := mirror.NewSyncer(f.client, "mirror/", 0)
	base, broken := syncer.SyncBase(ctx)
	copied := 0
	for response := range base {
		copied += len(response.Kvs)
	}
	for err := range broken {
		check(err)
	}
	assertEqual(copied, many, "the number of copied keys")
	updates := syncer.SyncUpdates(ctx)
	_, err := f.client.Put(ctx, "mirror/new", "x")
	check(err)
	assertEqual(events(ctx, updates, 1), "PUT mirror/new=x", "the update")
}

// Revisions never decrease, whichever member responds.
func orderings(ctx context.Context, f *fixture) {
	c := f.dial(f.endpoints...)
	defer c.Close()
	// The library's closure fails after 15 stale responses in its lifetime, which a lagging member can cause.
	ordered := ordering.NewKV(c.KV, func(op clientv3.Op, response clientv3.OpResponse, previous int64) error {
		return ordering.NewOrderViolationSwitchEndpointClosure(c)(op, response, previous)
	})
	last := int64(0)
	for number := 0; number < 20; number++ {
		_, err := f.client.Put(ctx, "ordering/a", fmt.Sprint(number))
		check(err)
		_, err = ordered.Get(ctx, "ordering/b")
		check(err)
		got, err := ordered.Get(ctx, "ordering/a", clientv3.WithSerializable())
		check(err)
		must(got.Header.Revision >= last, "revision %d after %d", got.Header.Revision, last)
		last = got.Header.Revision
	}
}

// The leasing cache is invalidated before a cached key changes.
func leasingCache(ctx context.Context, f *fixture) {
	one, closeOne, err := leasing.NewKV(f.client, "leasing/")
	check(err)
	defer closeOne()
	two, closeTwo, err := leasing.NewKV(f.client, "leasing/")
	check(err)
	defer closeTwo()
	for number := 0; number < 3; number++ {
		value := fmt.Sprint(number)
		_, err = one.Put(ctx, "leased", value)
		check(err)
		for _, kv := range []clientv3.KV{one, two, one} {
			got, err := kv.Get(ctx, "leased")
			check(err)
			assertEqual(string(got.Kvs[0].Value), value, "the leased value")
		}
		txn, err := two.Txn(ctx).If(clientv3.Compare(clientv3.Value("leased"), "=", value)).Then(clientv3.OpPut("leased", value+"!")).Commit()
		check(err)
		must(txn.Succeeded, "a transaction past the cache")
		got, err := one.Get(ctx, "leased")
		check(err)
		assertEqual(string(got.Kvs[0].Value), value+"!", "the value after another's transaction")
	}
	_, err = two.Delete(ctx, "leased")
	check(err)
	got, err := one.Get(ctx, "leased")
	check(err)
	assertEqual(got.Count, 0, "the number of keys that are left")
}

// Service discovery, as used by the gRPC resolver.
func namings(ctx context.Context, f *fixture) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	manager, err := endpoints.NewManager(f.client, "naming/service")
	check(err)
	updates, err := manager.NewWatchChannel(ctx)
	check(err)
	check(manager.AddEndpoint(ctx, "naming/service/one", endpoints.Endpoint{Addr: "127.0.0.1:1", Metadata: "meta"}))
	update := <-updates
	must(len(update) == 1 && update[0].Op == endpoints.Add && update[0].Endpoint.Addr == "127.0.0.1:1", "added: %v", update)
	f.settle(ctx) // the list is a local read
	list, err := manager.List(ctx)
	check(err)
	assertEqual(list["naming/service/one"].Addr, "127.0.0.1:1", "the listed address")
	check(manager.DeleteEndpoint(ctx, "naming/service/one"))
	update = <-updates
	must(len(update) == 1 && update[0].Op == endpoints.Delete, "deleted: %v", update)
}

// The client interface that Kubernetes uses.
func kubernetesInterface(ctx context.Context, f *fixture) {
	c, err := kubernetes.New(clientv3.Config{Endpoints: f.endpoints, TLS: certificates(), Logger: zap.NewNop()})
	check(err)
	defer c.Close()
	put, err := c.Kubernetes.OptimisticPut(ctx, "kubernetes/a", []byte("1"), 0, kubernetes.PutOptions{})
	check(err)
	must(put.Succeeded, "created")
	again, err := c.Kubernetes.OptimisticPut(ctx, "kubernetes/a", []byte("2"), 0, kubernetes.PutOptions{GetOnFailure: true})
	check(err)
	must(!again.Succeeded && string(again.KV.Value) == "1", "created twice: %v", again)
	got, err := c.Kubernetes.Get(ctx, "kubernetes/a", kubernetes.GetOptions{})
	check(err)
	assertEqual(got.KV.ModRevision, put.Revision, "the revision of what was put")
	changed, err := c.Kubernetes.OptimisticPut(ctx, "kubernetes/a", []byte("3"), got.KV.ModRevision, kubernetes.PutOptions{})
	check(err)
	must(changed.Succeeded, "changed")
	_, err = c.Kubernetes.OptimisticPut(ctx, "kubernetes/b", []byte("1"), 0, kubernetes.PutOptions{})
	check(err)
	page, err := c.Kubernetes.List(ctx, "kubernetes/", kubernetes.ListOptions{Limit: 1})
	check(err)
	must(len(page.Kvs) == 1 && page.Count == 2, "a page: %v", page)
	rest, err := c.Kubernetes.List(ctx, "kubernetes/", kubernetes.ListOptions{Revision: page.Revision, Continue: string(page.Kvs[0].Key) + "\x00"})
	check(err)
	must(len(rest.Kvs) == 1 && string(rest.Kvs[0].Key) == "kubernetes/b", "the rest: %v", rest)
	count, err := c.Kubernetes.Count(ctx, "kubernetes/", kubernetes.CountOptions{})
	check(err)
	assertEqual(count, 2, "the count")
	deleted, err := c.Kubernetes.OptimisticDelete(ctx, "kubernetes/a", got.KV.ModRevision, kubernetes.DeleteOptions{GetOnFailure: true})
	check(err)
	must(!deleted.Succeeded, "an old revision deletes nothing")
	deleted, err = c.Kubernetes.OptimisticDelete(ctx, "kubernetes/a", changed.Revision, kubernetes.DeleteOptions{})
	check(err)
	must(deleted.Succeeded, "deleted")
	_, err = c.Kubernetes.List(ctx, "kubernetes/", kubernetes.ListOptions{Revision: deleted.Revision + 1000})
	refused(err, rpctypes.ErrFutureRev)
}
