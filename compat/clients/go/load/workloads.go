package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	keysPerClient = 10
	keysPerTxn    = 100
	listedKeys    = 600
	listedEvery   = 10
	storedKeys    = 10_000
	watchers      = 3
)

var workloads = map[string]struct {
	operations, clients int
	prepare             func(context.Context, *load) (steps, error)
}{
	"create":  {20_000, 100, create},
	"update":  {15_000, 100, update},
	"million": {1_000_000 / keysPerTxn, 16, million},
	"list":    {500, 4, list},
	"login":   {40, 4, login},
}

var object = randomValue(4096)

func randomValue(size int) string {
	value := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(value)
	return string(value)
}

// key scatters consecutive numbers. The factor is odd, so no two numbers share a key.
func key(prefix string, number int) string {
	return fmt.Sprintf("%sdefault/%016x", prefix, uint64(number)*0x9e3779b97f4a7c15)
}

// write stores an object as kube-apiserver does, and returns the new revision. Revision 0 creates the key.
func write(ctx context.Context, c *clientv3.Client, key string, revision int64) (int64, error) {
	txn := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).Then(clientv3.OpPut(key, object))
	if revision != 0 {
		txn = txn.Else(clientv3.OpGet(key))
	}
	reply, err := txn.Commit()
	if err != nil {
		return 0, err
	}
	if !reply.Succeeded {
		return 0, fmt.Errorf("%s is not at revision %d; each run needs a new cluster", key, revision)
	}
	return reply.Header.Revision, nil
}

// fill creates objects and returns their revisions.
func fill(ctx context.Context, l *load, count int, prefix func(int) string) ([]int64, error) {
	revisions := make([]int64, count)
	_, err := l.phase(steps{call: func(client, n int) (err error) {
		revisions[n], err = write(ctx, l.connection(client), key(prefix(n), n), 0)
		return err
	}}, 0, count)
	return revisions, err
}

func checkCount(ctx context.Context, l *load, prefix string, want int) error {
	reply, err := l.connection(0).Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err == nil && reply.Count != int64(want) {
		return fmt.Errorf("%s has %d keys instead of %d", prefix, reply.Count, want)
	}
	return err
}

func create(ctx context.Context, l *load) (steps, error) {
	const prefix = "/registry/secrets/"
	return steps{
		call: func(client, n int) error {
			_, err := write(ctx, l.connection(client), key(prefix, n), 0)
			return err
		},
		check: func() error { return checkCount(ctx, l, prefix, l.warmUp+l.operations) },
	}, nil
}

// update gives each client its own keys, so no comparison fails. A phase ends when every watcher has every event.
func update(ctx context.Context, l *load) (steps, error) {
	const prefix = "/registry/pods/"
	revisions, err := fill(ctx, l, l.clients*keysPerClient, func(int) string { return prefix })
	if err != nil {
		return steps{}, err
	}
	settle, err := watch(ctx, l, prefix, slices.Max(revisions)+1)
	return steps{
		call: func(client, n int) (err error) {
			own := client*keysPerClient + n%keysPerClient
			revisions[own], err = write(ctx, l.connection(client), key(prefix, own), revisions[own])
			return err
		},
		settle: settle,
	}, err
}

// watch starts the watchers, each with a connection to one endpoint, like the caches of three kube-apiservers.
// The returned function waits until each has checked so many further events.
func watch(ctx context.Context, l *load, prefix string, from int64) (func(int) error, error) {
	// The channel holds a result for every event and for every end of a watch, so no watcher blocks.
	results := make(chan error, watchers*(l.warmUp+l.operations+1))
	members := l.connection(0).Endpoints()
	for n := range watchers {
		c, err := connect(members[n%len(members)])
		if err != nil {
			return nil, err
		}
		replies := c.Watch(clientv3.WithRequireLeader(ctx), prefix,
			clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(from))
		go func() {
			defer c.Close()
			results <- checkEvents(replies, from, results)
		}()
	}
	return func(events int) error {
		for range watchers * events {
			if err := <-results; err != nil {
				return err
			}
		}
		return nil
	}, nil
}

// checkEvents sends nil for each correct event, and returns why the watch ended.
func checkEvents(replies clientv3.WatchChan, next int64, results chan<- error) error {
	for reply := range replies {
		if err := reply.Err(); err != nil {
			return err
		}
		for _, event := range reply.Events {
			if event.Kv.ModRevision != next || string(event.Kv.Value) != object || string(event.PrevKv.GetValue()) != object {
				return fmt.Errorf("the event of revision %d is missing or wrong", next)
			}
			next++
			results <- nil
		}
	}
	return fmt.Errorf("a watch ended before revision %d", next)
}

func million(ctx context.Context, l *load) (steps, error) {
	const prefix = "/registry/events/"
	value := randomValue(64)
	return steps{
		call: func(client, n int) error {
			puts := make([]clientv3.Op, keysPerTxn)
			for i := range puts {
				puts[i] = clientv3.OpPut(key(prefix, n*keysPerTxn+i), value)
			}
			_, err := l.connection(client).Txn(ctx).Then(puts...).Commit()
			return err
		},
		check: func() error { return checkCount(ctx, l, prefix, (l.warmUp+l.operations)*keysPerTxn) },
	}, nil
}

// list writes other objects between and after the listed ones. Quorate would read neighbouring values in one call, and
// the newest from memory.
func list(ctx context.Context, l *load) (steps, error) {
	const prefix = "/registry/configmaps/"
	_, err := fill(ctx, l, storedKeys, func(n int) string {
		if n%listedEvery == 0 && n/listedEvery < listedKeys {
			return prefix
		}
		return "/registry/secrets/"
	})
	return steps{call: func(client, _ int) error {
		reply, err := l.connection(client).Get(ctx, prefix, clientv3.WithPrefix())
		if err != nil {
			return err
		}
		if len(reply.Kvs) != listedKeys {
			return fmt.Errorf("a list has %d keys instead of %d", len(reply.Kvs), listedKeys)
		}
		for _, kv := range reply.Kvs {
			if string(kv.Value) != object {
				return fmt.Errorf("%s has a wrong value", kv.Key)
			}
		}
		return nil
	}}, err
}

// login disables authentication at its end, because the caller of this program asks the members for their leader.
func login(ctx context.Context, l *load) (steps, error) {
	const root, password = "root", "benchmark"
	c := l.connection(0)
	_, user := c.UserAdd(ctx, root, password)
	_, role := c.RoleAdd(ctx, root)
	_, grant := c.UserGrantRole(ctx, root, root)
	if err := errors.Join(user, role, grant); err != nil {
		return steps{}, err
	}
	_, err := c.AuthEnable(ctx)
	return steps{call: func(client, _ int) error {
		reply, err := l.connection(client).Authenticate(ctx, root, password)
		if err == nil && reply.Token == "" {
			return errors.New("a login returned no token")
		}
		return err
	}, check: func() error {
		admin, err := clientv3.New(clientv3.Config{Endpoints: c.Endpoints(), Username: root, Password: password, Context: ctx})
		if err != nil {
			return err
		}
		defer admin.Close()
		if _, err := admin.AuthDisable(ctx); err != nil {
			return err
		}
		// A linearizable read makes each member apply that.
		for range c.Endpoints() {
			err = errors.Join(err, checkCount(ctx, l, "/", 0))
		}
		return err
	}}, err
}
