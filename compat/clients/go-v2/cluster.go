package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/v2"
)

// A client that knows one member learns of the others.
func members(ctx context.Context, _ client.KeysAPI) {
	c := dial(endpoints[0])
	assertEqual(c.Sync(ctx), nil, "the error of Sync")
	assertEqual(sorted(c.Endpoints()), sorted(endpoints), "the list of endpoints")
	var names []string
	for _, member := range must(client.NewMembersAPI(c).List(ctx)) {
		names = append(names, member.Name)
		assertEqual(len(member.PeerURLs), 1, "the number of peer URLs")
	}
	assertEqual(sorted(names), "[m1 m2 m3]", "the list of names")
	assertEqual(leader(ctx) >= 0, true, "whether the leader is a member")
	assertEqual(strings.HasPrefix(must(c.GetVersion(ctx)).Server, "3."), true, "whether the version is 3")
}

func sorted(words []string) string {
	return fmt.Sprint(slices.Sorted(slices.Values(words)))
}

// Returns the position of the leader in endpoints.
func leader(ctx context.Context) int {
	return slices.Index(endpoints, must(client.NewMembersAPI(dial(endpoints...)).Leader(ctx)).ClientURLs[0])
}

// Concurrent increments through all members lose no update.
func counter(ctx context.Context, keys client.KeysAPI) {
	const workers, increments = 6, 25
	must(keys.Set(ctx, "/counter", "0", nil))
	reasons := make(chan any, workers)
	for worker := range workers {
		go func() {
			reasons <- attempt(func() {
				own := connect(endpoints[worker%3])
				for done := 0; done < increments; {
					node := must(own.Get(ctx, "/counter", &client.GetOptions{Quorum: true})).Node
					guard := client.SetOptions{PrevIndex: node.ModifiedIndex}
					if worker%2 == 0 {
						guard = client.SetOptions{PrevValue: node.Value}
					}
					value := fmt.Sprint(must(strconv.Atoi(node.Value)) + 1)
					if refusal := code(own.Set(ctx, "/counter", value, &guard)); refusal == 0 {
						done++
					} else {
						assertEqual(refusal, client.ErrorCodeTestFailed, "the code")
					}
				}
			})
		}()
	}
	for range workers {
		assertEqual(<-reasons, nil, "the failure of a worker")
	}
	total := must(keys.Get(ctx, "/counter", &client.GetOptions{Quorum: true})).Node.Value
	assertEqual(total, fmt.Sprint(workers*increments), "the counter")
}

// Kills the leader while a watcher waits on it and a key has a TTL.
func loss(ctx context.Context, _ client.KeysAPI) {
	const numbers = 20
	pid := must(strconv.Atoi(strings.Split(os.Getenv("COMPAT_PIDS"), ",")[leader(ctx)]))
	killed := make(chan error, 1)
	kill := sync.OnceFunc(func() { killed <- syscall.Kill(pid, syscall.SIGKILL) })
	all := must(client.New(client.Config{
		Endpoints:               endpoints,
		Transport:               reporting{mutualTLS, kill},
		SelectionMode:           client.EndpointSelectionPrioritizeLeader,
		HeaderTimeoutPerRequest: 1500 * time.Millisecond,
	}))
	assertEqual(all.Sync(ctx), nil, "the error of Sync")
	keys := client.NewKeysAPI(all)
	start := must(keys.Set(ctx, "/loss/ttl", "1", &client.SetOptions{TTL: 3 * time.Second})).Index
	watcher := keys.Watcher("/loss/number", &client.WatcherOptions{AfterIndex: start, Recursive: true})
	// The library retries the broken wait with another member, so it lasts until the first write.
	first := sync.OnceValues(func() (*client.Response, error) { return watcher.Next(ctx) })
	go first()
	select {
	case err := <-killed:
		assertEqual(err, nil, "the error of kill")
	case <-ctx.Done():
	}

	for number := range numbers {
		// A key is created once, even if a request that timed out is applied later.
		for {
			_, err := keys.Create(ctx, fmt.Sprint("/loss/number/", number), "1")
			if refusal, _ := err.(client.Error); err == nil || refusal.Code == client.ErrorCodeNodeExist {
				break
			}
			assertEqual(ctx.Err(), nil, fmt.Sprintf("the deadline error after %q", err))
		}
	}
	assertResponse(must(first()), "create /loss/number/0=1")
	for number := 1; number < numbers; number++ {
		assertResponse(must(watcher.Next(ctx)), fmt.Sprintf("create /loss/number/%d=1", number))
	}
	expired := must(keys.Watcher("/loss/ttl", &client.WatcherOptions{AfterIndex: start}).Next(ctx))
	assertResponse(expired, "expire /loss/ttl= was /loss/ttl=1")
}

// A transport that calls a function when a member has accepted a wait.
type reporting struct {
	*http.Transport
	accepted func()
}

func (t reporting) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.Transport.RoundTrip(request)
	if err == nil && request.URL.Query().Has("wait") {
		t.accepted()
	}
	return response, err
}
