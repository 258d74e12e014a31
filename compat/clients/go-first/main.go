// Tests the official Go client 3.5.0, which Kubernetes 1.22 and 1.23 use, against three members.
//
// This release sends `#initially=[…]` as the host of every request. This is a smoke test; ../go covers the full API.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const partTimeout = 40 * time.Second

// The exit code when all failures are timeouts.
const exitTimeout = 75

type failure string

// Fails the part unless the values are equal.
func assertEqual(got, expected any, what string) {
	if got != expected {
		panic(failure(fmt.Sprintf("%s is %v and should be %v", what, got, expected)))
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(failure(err.Error()))
	}
	return value
}

func keyValue(ctx context.Context, client *clientv3.Client) {
	first := must(client.Put(ctx, "first/a", "1")).Header.Revision
	must(client.Put(ctx, "first/a", "2"))
	got := must(client.Get(ctx, "first/", clientv3.WithPrefix()))
	assertEqual(string(got.Kvs[0].Value), "2", "the value")
	past := must(client.Get(ctx, "first/a", clientv3.WithRev(first)))
	assertEqual(string(past.Kvs[0].Value), "1", "the value before")
	is := clientv3.Compare(clientv3.Value("first/a"), "=", "2")
	txn := must(client.Txn(ctx).If(is).Then(clientv3.OpDelete("first/a")).Else(clientv3.OpGet("first/a")).Commit())
	assertEqual(txn.Succeeded, true, "the comparison")
	assertEqual(must(client.Get(ctx, "first/a")).Count, int64(0), "the count")
}

func watching(ctx context.Context, client *clientv3.Client) {
	first := must(client.Put(ctx, "first/w", "0")).Header.Revision
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := client.Watch(clientv3.WithRequireLeader(ctx), "first/w", clientv3.WithRev(first))
	must(client.Put(ctx, "first/w", "1"))
	for next := 0; next < 2; {
		response, open := <-events
		assertEqual(open, true, "whether the watch is open")
		assertEqual(response.Err(), nil, "the watch error")
		for _, event := range response.Events {
			assertEqual(string(event.Kv.Value), fmt.Sprint(next), "the event")
			next++
		}
	}
}

func leases(ctx context.Context, client *clientv3.Client) {
	session := must(concurrency.NewSession(client, concurrency.WithTTL(5)))
	mutex := concurrency.NewMutex(session, "first/lock")
	assertEqual(mutex.Lock(ctx), nil, "the Lock error")
	left := must(client.TimeToLive(ctx, session.Lease(), clientv3.WithAttachedKeys()))
	assertEqual(string(left.Keys[0]), mutex.Key(), "the lease's key")
	assertEqual(session.Close(), nil, "the Close error")
	assertEqual(must(client.Get(ctx, mutex.Key())).Count, int64(0), "the count")
}

func members(ctx context.Context, client *clientv3.Client) {
	assertEqual(len(must(client.MemberList(ctx)).Members), 3, "the number of members")
	for _, endpoint := range client.Endpoints() {
		status := must(client.Status(ctx, endpoint))
		assertEqual(status.Leader != 0, true, "whether a leader exists")
	}
}

// Returns nil in plain text.
func certificates() *tls.Config {
	if os.Getenv("COMPAT_CACERT") == "" {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("COMPAT_CACERT"))))
	pair := must(tls.LoadX509KeyPair(os.Getenv("COMPAT_CERT"), os.Getenv("COMPAT_KEY")))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}
}

func main() {
	endpoints := strings.Split(os.Getenv("COMPAT_ENDPOINTS"), ",")
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: certificates(), DialTimeout: 5 * time.Second})
	if err != nil {
		fmt.Println("FAILED connect:", err)
		os.Exit(1)
	}
	defer client.Close()
	failed, timedOut := 0, 0
	for _, part := range []struct {
		name string
		run  func(context.Context, *clientv3.Client)
	}{{"kv", keyValue}, {"watch", watching}, {"lease", leases}, {"members", members}} {
		func() {
			ctx, cancel := context.WithTimeout(context.Background(), partTimeout)
			defer cancel()
			defer func() {
				if why := recover(); why != nil {
					failed++
					if ctx.Err() != nil {
						timedOut++
					}
					fmt.Printf("FAILED %s: %v\n", part.name, why)
				}
			}()
			part.run(ctx, client)
			fmt.Println("ok", part.name)
		}()
	}
	if failed > 0 && failed == timedOut {
		os.Exit(exitTimeout)
	}
	if failed > 0 {
		os.Exit(1)
	}
}
