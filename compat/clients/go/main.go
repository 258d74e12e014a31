// Tests the official Go client against three members.
//
// Each part is a test case. All but the last, which kills the leader, leave the cluster usable. The assertions hold
// for etcd and for any compatible server.
package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// The slowest part takes about five seconds.
const partTimeout = 40 * time.Second

// The exit code when all failures are timeouts.
const exitTimeout = 75

// The state shared by all parts.
type fixture struct {
	endpoints []string
	pids      []int
	client    *clientv3.Client
}

// The panic value of a failed assertion. It is recovered so that the other parts still run.
type failure string

type part struct {
	name string
	run  func(ctx context.Context, f *fixture)
}

func main() {
	parts := []part{
		{"auth", authentication},
		{"kv", keyValue},
		{"ranges", ranges},
		{"txn", transactions},
		{"refusals", refusals},
		{"compaction", compaction},
		{"watch", watching},
		{"watch-history", watchHistory},
		{"watch-fragments", watchFragments},
		{"watch-progress", watchProgress},
		{"lease", leases},
		{"session", sessions},
		{"mutex", mutexes},
		{"election", elections},
		{"stm", softwareTransactions},
		{"namespace", namespaces},
		{"mirror", mirrors},
		{"ordering", orderings},
		{"leasing", leasingCache},
		{"naming", namings},
		{"kubernetes", kubernetesInterface},
		{"balance", balancing},
		{"maintenance", maintenance},
		{"loss", losses}, // kills members, so it must run last
	}
	f := fromEnvironment()
	defer f.client.Close()
	failed, timedOut := 0, 0
	for _, p := range parts {
		started := time.Now()
		if err := f.attempt(p); err != nil {
			fmt.Printf("FAILED %s: %v\n", p.name, err)
			failed++
			if time.Since(started) >= partTimeout {
				timedOut++
			}
			continue
		}
		fmt.Printf("ok %s (%d ms)\n", p.name, time.Since(started).Milliseconds())
	}
	if failed > 0 {
		fmt.Printf("%d of %d parts failed, %d of them timed out\n", failed, len(parts), timedOut)
		if timedOut == failed {
			os.Exit(exitTimeout)
		}
		os.Exit(1)
	}
}

func fromEnvironment() *fixture {
	f := &fixture{endpoints: strings.Split(os.Getenv("COMPAT_ENDPOINTS"), ",")}
	for _, text := range strings.Split(os.Getenv("COMPAT_PIDS"), ",") {
		pid, err := strconv.Atoi(text)
		if err != nil {
			fmt.Println("COMPAT_ENDPOINTS and COMPAT_PIDS name the members; see compat/clients/README.md")
			os.Exit(2)
		}
		f.pids = append(f.pids, pid)
	}
	f.client = f.dial(f.endpoints...)
	return f
}

// Returns a client for these endpoints, with logging disabled.
func (f *fixture) dial(endpoints ...string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{
		Endpoints:            endpoints,
		DialTimeout:          5 * time.Second,
		DialKeepAliveTime:    2 * time.Second,
		DialKeepAliveTimeout: 2 * time.Second,
		TLS:                  certificates(),
		Logger:               zap.NewNop(),
	})
	check(err)
	return client
}

// Returns nil without TLS.
func certificates() *tls.Config {
	info := transport.TLSInfo{
		TrustedCAFile: os.Getenv("COMPAT_CACERT"),
		CertFile:      os.Getenv("COMPAT_CERT"),
		KeyFile:       os.Getenv("COMPAT_KEY"),
	}
	if info.Empty() {
		return nil
	}
	config, err := info.ClientConfig()
	check(err)
	return config
}

// Waits until every member has applied all acknowledged writes. Watches and serializable reads could otherwise be
// stale.
func (f *fixture) settle(ctx context.Context) {
	for _, endpoint := range f.endpoints {
		single := f.dial(endpoint)
		_, err := single.Get(ctx, "settled")
		check(err)
		check(single.Close())
	}
}

func (f *fixture) attempt(p part) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), partTimeout)
	defer cancel()
	defer func() {
		if broken := recover(); broken != nil {
			message, ours := broken.(failure)
			if !ours {
				panic(broken)
			}
			err = fmt.Errorf("%s", string(message))
		}
	}()
	p.run(ctx, f)
	return nil
}

// Fails the part on an error.
func check(err error) {
	if err != nil {
		panic(failure(fmt.Sprintf("%s: unexpected error: %v", where(), err)))
	}
}

// Fails the part unless the condition is true.
func must(holds bool, message string, values ...any) {
	if !holds {
		panic(failure(where() + ": " + fmt.Sprintf(message, values...)))
	}
}

// Fails the part unless the values are equal.
func assertEqual[T comparable](got, expected T, what string) {
	if got != expected {
		panic(failure(fmt.Sprintf("%s: %s is %v and should be %v", where(), what, got, expected)))
	}
}

// Fails the part unless the call failed with this error.
func refused(err, expected error) {
	if err == nil || err.Error() != expected.Error() {
		panic(failure(fmt.Sprintf("%s: the error is %v and should be %v", where(), err, expected)))
	}
}
