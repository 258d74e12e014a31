package main

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/etcd/client/v2"
)

func keyValue(ctx context.Context, keys client.KeysAPI) {
	assertEqual(code(keys.Get(ctx, "/keys/a", nil)), client.ErrorCodeKeyNotFound, "the code")
	assertEqual(code(keys.Update(ctx, "/keys/a", "0")), client.ErrorCodeKeyNotFound, "the code")
	created := must(keys.Create(ctx, "/keys/a", "1"))
	assertResponse(created, "create /keys/a=1")
	assertEqual(created.Node.CreatedIndex, created.Index, "the index of creation")
	assertEqual(created.ClusterID != "", true, "whether the cluster has an id")
	assertEqual(code(keys.Create(ctx, "/keys/a", "2")), client.ErrorCodeNodeExist, "the code")

	updated := must(keys.Update(ctx, "/keys/a", "2"))
	assertResponse(updated, "update /keys/a=2 was /keys/a=1")
	assertEqual(updated.Node.CreatedIndex, created.Index, "the index of creation after an update")
	set := must(keys.Set(ctx, "/keys/a", "3", nil))
	assertResponse(set, "set /keys/a=3 was /keys/a=2")
	assertEqual(set.Node.CreatedIndex, set.Index, "the index of creation after a set")
	for _, endpoint := range endpoints {
		assertResponse(must(connect(endpoint).Get(ctx, "/keys/a", &client.GetOptions{Quorum: true})), "get /keys/a=3")
	}
	assertResponse(must(keys.Delete(ctx, "/keys/a", nil)), "delete /keys/a= was /keys/a=3")
	assertEqual(code(keys.Delete(ctx, "/keys/a", nil)), client.ErrorCodeKeyNotFound, "the code")

	const key, value = "/keys/ä ?%+", "a&b=c;\n\"<€>\""
	assertResponse(must(keys.Set(ctx, key, value, nil)), "set "+key+"="+value)
	assertResponse(must(keys.Get(ctx, key, nil)), "get "+key+"="+value)
	assertEqual(must(keys.Set(ctx, key, "", &client.SetOptions{NoValueOnSuccess: true})).Node, nil, "the node")
}

func comparisons(ctx context.Context, keys client.KeysAPI) {
	const key, failed = "/compare", client.ErrorCodeTestFailed
	first := must(keys.Set(ctx, key, "1", nil)).Index
	assertEqual(code(keys.Set(ctx, key, "2", &client.SetOptions{PrevValue: "0"})), failed, "the code")
	swapped := must(keys.Set(ctx, key, "2", &client.SetOptions{PrevValue: "1", PrevIndex: first}))
	assertResponse(swapped, "compareAndSwap /compare=2 was /compare=1")
	assertEqual(code(keys.Set(ctx, key, "3", &client.SetOptions{PrevIndex: first})), failed, "the code")
	assertEqual(code(keys.Delete(ctx, key, &client.DeleteOptions{PrevIndex: first})), failed, "the code")
	assertEqual(code(keys.Delete(ctx, key, &client.DeleteOptions{PrevValue: "1"})), failed, "the code")
	deleted := must(keys.Delete(ctx, key, &client.DeleteOptions{PrevValue: "2", PrevIndex: swapped.Index}))
	assertResponse(deleted, "compareAndDelete /compare= was /compare=2")
}

func directories(ctx context.Context, keys client.KeysAPI) {
	assertResponse(must(keys.Set(ctx, "/d/empty", "", &client.SetOptions{Dir: true})), "set /d/empty[]")
	for _, key := range []string{"/d/b/c", "/d/a", "/d/_hidden"} {
		must(keys.Set(ctx, key, "1", nil))
	}
	assertResponse(must(keys.Get(ctx, "/d", &client.GetOptions{Sort: true})), "get /d[/d/a=1 /d/b[] /d/empty[]]")
	tree := must(keys.Get(ctx, "/d", &client.GetOptions{Sort: true, Recursive: true}))
	assertResponse(tree, "get /d[/d/a=1 /d/b[/d/b/c=1] /d/empty[]]")
	assertResponse(must(keys.Get(ctx, "/d/_hidden", nil)), "get /d/_hidden=1")

	assertEqual(code(keys.Set(ctx, "/d", "1", nil)), client.ErrorCodeNotFile, "the code")
	assertEqual(code(keys.Set(ctx, "/d/a/b", "1", nil)), client.ErrorCodeNotDir, "the code")
	assertEqual(code(keys.Set(ctx, "/", "1", nil)), client.ErrorCodeRootROnly, "the code")
	assertEqual(code(keys.Delete(ctx, "/d", nil)), client.ErrorCodeNotFile, "the code")
	assertEqual(code(keys.Delete(ctx, "/d", &client.DeleteOptions{Dir: true})), client.ErrorCodeDirNotEmpty, "the code")

	must(keys.Delete(ctx, "/d/b/c", nil))
	assertResponse(must(keys.Delete(ctx, "/d/b", &client.DeleteOptions{Dir: true})), "delete /d/b[] was /d/b[]")
	assertResponse(must(keys.Delete(ctx, "/d", &client.DeleteOptions{Recursive: true})), "delete /d[] was /d[]")
	assertEqual(code(keys.Get(ctx, "/d/_hidden", nil)), client.ErrorCodeKeyNotFound, "the code")
}

func inOrder(ctx context.Context, keys client.KeysAPI) {
	var created []string
	for number := range 12 {
		node := must(connect(endpoints[number%3]).CreateInOrder(ctx, "/queue", fmt.Sprint(number), nil)).Node
		created = append(created, describe(node))
	}
	queue := must(keys.Get(ctx, "/queue", &client.GetOptions{Sort: true, Quorum: true}))
	assertResponse(queue, "get /queue"+fmt.Sprint(created))
	for _, node := range queue.Node.Nodes {
		assertEqual(node.Key, fmt.Sprintf("/queue/%020d", node.CreatedIndex), "the key")
	}
}

func expiry(ctx context.Context, keys client.KeysAPI) {
	set := must(keys.Set(ctx, "/ttl/key", "1", &client.SetOptions{TTL: time.Hour}))
	assertEqual(set.Node.TTLDuration().Round(time.Minute), time.Hour, "the TTL")
	assertEqual(time.Until(*set.Node.Expiration).Round(time.Minute), time.Hour, "the time until expiry")
	started := time.Now()
	refresh := client.SetOptions{TTL: time.Second, Refresh: true, PrevExist: client.PrevExist}
	refreshed := must(keys.Set(ctx, "/ttl/key", "", &refresh))
	assertResponse(refreshed, "update /ttl/key=1 was /ttl/key=1")
	watcher := keys.Watcher("/ttl/key", &client.WatcherOptions{AfterIndex: refreshed.Index})
	assertResponse(must(watcher.Next(ctx)), "expire /ttl/key= was /ttl/key=1")
	assertEqual(time.Since(started) >= time.Second, true, "whether the TTL has passed")
	assertEqual(code(keys.Set(ctx, "/ttl/key", "", &refresh)), client.ErrorCodeKeyNotFound, "the code")

	// A directory expires with its keys.
	must(keys.Set(ctx, "/ttl/d", "", &client.SetOptions{Dir: true, TTL: 2 * time.Second}))
	child := must(keys.Set(ctx, "/ttl/d/a", "1", nil))
	expired := must(keys.Watcher("/ttl/d", &client.WatcherOptions{AfterIndex: child.Index}).Next(ctx))
	assertEqual(expired.Action+" "+expired.Node.Key, "expire /ttl/d", "the event")
	assertResponse(must(keys.Get(ctx, "/ttl", nil)), "get /ttl[]")
}

// Another member reports past and new changes.
func watching(ctx context.Context, keys client.KeysAPI) {
	start := must(keys.Set(ctx, "/w", "", &client.SetOptions{Dir: true})).Index
	must(keys.Create(ctx, "/w/a", "1"))
	must(keys.Set(ctx, "/wider", "1", nil))
	must(keys.Set(ctx, "/w/d/b", "2", nil))
	must(keys.Update(ctx, "/w/a", "3"))
	must(keys.Set(ctx, "/w/a", "4", &client.SetOptions{PrevValue: "3"}))
	must(keys.Delete(ctx, "/w/a", &client.DeleteOptions{PrevValue: "4"}))

	other := connect(endpoints[1])
	tree := other.Watcher("/w", &client.WatcherOptions{AfterIndex: start, Recursive: true})
	assertResponse(must(tree.Next(ctx)), "create /w/a=1")
	assertResponse(must(tree.Next(ctx)), "set /w/d/b=2")
	assertResponse(must(tree.Next(ctx)), "update /w/a=3 was /w/a=1")
	assertResponse(must(tree.Next(ctx)), "compareAndSwap /w/a=4 was /w/a=3")
	assertResponse(must(tree.Next(ctx)), "compareAndDelete /w/a= was /w/a=4")
	single := other.Watcher("/w/d/b", &client.WatcherOptions{AfterIndex: start})
	assertResponse(must(single.Next(ctx)), "set /w/d/b=2")

	// A watcher without an index sees only new changes. It also sees the deletion of a parent.
	remove := func() { _, _ = keys.Delete(ctx, "/w/d", &client.DeleteOptions{Recursive: true}) }
	live := must(client.New(client.Config{Endpoints: endpoints[1:2], Transport: reporting{mutualTLS, remove}}))
	assertResponse(must(client.NewKeysAPI(live).Watcher("/w/d/b", nil).Next(ctx)), "delete /w/d[] was /w/d[]")
	assertResponse(must(tree.Next(ctx)), "delete /w/d[] was /w/d[]")
}
