package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// One client spreads its requests over all three members.
func balancing(ctx context.Context, f *fixture) {
	c := f.dial(f.endpoints...)
	defer c.Close()
	answered := map[uint64]int{}
	for len(answered) < len(f.endpoints) {
		got, err := c.Get(ctx, "balance/a", clientv3.WithSerializable())
		check(err)
		answered[got.Header.MemberId]++
	}
	// A client that knows one member learns of the others.
	one := f.dial(f.endpoints[0])
	defer one.Close()
	check(one.Sync(ctx))
	known := one.Endpoints()
	assertEqual(len(known), len(f.endpoints), "the number of endpoints after Sync")
	list, err := c.MemberList(ctx)
	check(err)
	for _, member := range list.Members {
		must(answered[member.ID] > 0, "member %x served no request", member.ID)
		must(!member.IsLearner && len(member.ClientURLs) == 1, "a member: %v", member)
	}
}

// Returns the index of the member that reports itself as leader.
func leader(ctx context.Context, f *fixture) int {
	for {
		for number, endpoint := range f.endpoints {
			status, err := f.client.Status(ctx, endpoint)
			if err == nil && status.Leader == status.Header.MemberId {
				return number
			}
		}
		must(ctx.Err() == nil, "no leader")
	}
}

// Status, hashes, alarms, a change of leader.
func maintenance(ctx context.Context, f *fixture) {
	c := f.client
	put, err := c.Put(ctx, "maintenance/a", "1")
	check(err)
	f.settle(ctx)
	var hashes []uint32
	leaders := map[uint64]bool{}
	ids := map[int]uint64{}
	for number, endpoint := range f.endpoints {
		status, err := c.Status(ctx, endpoint)
		check(err)
		must(status.Version != "" && status.DbSize > 0 && status.RaftTerm > 0 && status.RaftIndex > 0, "a status: %v", status)
		must(status.Header.Revision >= put.Header.Revision && !status.IsLearner, "a status: %v", status)
		leaders[status.Leader] = true
		ids[number] = status.Header.MemberId
		hash, err := c.HashKV(ctx, endpoint, put.Header.Revision)
		check(err)
		hashes = append(hashes, hash.Hash)
	}
	assertEqual(len(leaders), 1, "the number of leaders")
	for _, hash := range hashes {
		assertEqual(hash, hashes[0], "the hash of a member")
	}
	alarms, err := c.AlarmList(ctx)
	check(err)
	assertEqual(len(alarms.Alarms), 0, "the number of alarms")

	old := leader(ctx, f)
	next := (old + 1) % len(f.endpoints)
	follower := f.dial(f.endpoints[next])
	defer follower.Close()
	_, err = follower.MoveLeader(ctx, ids[next])
	refused(err, rpctypes.ErrNotLeader)
	own := f.dial(f.endpoints[old])
	defer own.Close()
	_, err = own.MoveLeader(ctx, ids[next])
	check(err)
	assertEqual(leader(ctx, f), next, "the leader after the move")
	_, err = c.Put(ctx, "maintenance/a", "2")
	check(err)
}

// Kills the leader while a watch and a contended mutex are active, then a second member to lose quorum.
func losses(ctx context.Context, f *fixture) {
	const numbers, contenders, turns = 40, 3, 4
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	seen := watch(ctx, f.client, "loss/number")
	first := leader(ctx, f)
	killed := make(chan struct{})

	done := make(chan any, 1)
	go func() {
		defer func() { done <- recover() }()
		runParallel(1+contenders, func(worker int) {
			if worker < contenders {
				contend(ctx, f, worker, turns, killed)
				return
			}
			for number := 0; number < numbers; number++ {
				if number == numbers/4 {
					kill(f.pids[first])
					close(killed)
				}
				retry(ctx, func(ctx context.Context) error {
					_, err := f.client.Put(ctx, "loss/number", fmt.Sprint(number))
					return err
				})
			}
		})
	}()

	// Every number, in order; a retry may repeat one, nothing may be missing.
	expected, revision := 0, int64(0)
	for expected < numbers {
		response := next(ctx, seen)
		check(response.Err())
		for _, event := range response.Events {
			must(event.Kv.ModRevision > revision, "revision %d after %d", event.Kv.ModRevision, revision)
			revision = event.Kv.ModRevision
			switch value := string(event.Kv.Value); value {
			case fmt.Sprint(expected):
				expected++
			case fmt.Sprint(expected - 1):
			default:
				must(false, "the watch delivered %s, expected %d", value, expected)
			}
		}
	}
	if reason := <-done; reason != nil {
		panic(reason)
	}

	// After quorum loss, a watch that requires a leader fails. Other watches stay open.
	last := (first + 1) % len(f.endpoints)
	second := (first + 2) % len(f.endpoints)
	alone := f.dial(f.endpoints[last])
	defer alone.Close()
	_, err := alone.Get(ctx, "loss/number") // then this member has the last number, and the watches get no event
	check(err)
	leaderWatch := watch(clientv3.WithRequireLeader(ctx), alone, "loss/number")
	plainWatch := watch(ctx, alone, "loss/number")
	kill(f.pids[second])
	response := next(ctx, leaderWatch)
	refused(response.Err(), rpctypes.ErrNoLeader)
	select {
	case response := <-plainWatch:
		must(false, "a watch that requires no leader ended: %v", response)
	default:
	}
	got, err := alone.Get(ctx, "loss/number", clientv3.WithSerializable())
	check(err)
	assertEqual(string(got.Kvs[0].Value), fmt.Sprint(numbers-1), "the value on the last member")
	shortCtx, stop := context.WithTimeout(ctx, 500*time.Millisecond)
	defer stop()
	_, err = alone.Get(shortCtx, "loss/number")
	must(err != nil, "a linearizable read without a majority is answered")
	_, err = alone.Put(clientv3.WithRequireLeader(ctx), "loss/number", "rejected")
	refused(err, rpctypes.ErrNoLeader)
}

// Acquires a lock repeatedly, before and after the leader is killed. The holder writes its name and must not find
// another holder's name.
func contend(ctx context.Context, f *fixture, worker, turns int, killed chan struct{}) {
	own, err := concurrency.NewSession(f.client, concurrency.WithTTL(20))
	check(err)
	defer own.Close()
	for turn := 0; turn < turns; turn++ {
		mutex := concurrency.NewMutex(own, "loss/lock")
		retry(ctx, mutex.Lock)
		name := fmt.Sprintf("%d/%d", worker, turn)
		retry(ctx, func(ctx context.Context) error {
			fenced, err := f.client.Txn(ctx).If(mutex.IsOwner(), clientv3.Compare(clientv3.Version("loss/inside"), "=", 0)).
				Then(clientv3.OpPut("loss/inside", name)).Else(clientv3.OpGet("loss/inside")).Commit()
			if err == nil && !fenced.Succeeded {
				found := fenced.Responses[0].GetResponseRange().Kvs
				must(len(found) == 1 && string(found[0].Value) == name, "%s holds the lock and finds %v inside", name, found)
			}
			return err
		})
		if turn == 0 && worker == 1 {
			select { // the lock is held while the leader dies
			case <-killed:
			case <-ctx.Done():
			}
		}
		retry(ctx, func(ctx context.Context) error {
			_, err := f.client.Delete(ctx, "loss/inside")
			return err
		})
		retry(ctx, mutex.Unlock)
	}
}

// Retries until an attempt succeeds, with a timeout of 1.5 s per attempt.
func retry(ctx context.Context, attempt func(ctx context.Context) error) {
	for {
		shortCtx, stop := context.WithTimeout(ctx, 1500*time.Millisecond)
		err := attempt(shortCtx)
		stop()
		if err == nil {
			return
		}
		must(ctx.Err() == nil, "retries timed out: %v", err)
	}
}

func kill(pid int) {
	process, err := os.FindProcess(pid)
	check(err)
	check(process.Kill())
}
