// Tests the official Go client for API version 2 against three members.
//
// Each part is a test case. All but the last, which kills the leader, leave the cluster usable. The assertions hold
// for etcd and for any compatible server, except those of the part auth.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/client/v2"
)

const partTimeout = 40 * time.Second

// The exit code when all failures are timeouts.
const exitTimeout = 75

var endpoints = strings.Split(os.Getenv("COMPAT_ENDPOINTS"), ",")

var mutualTLS = must(transport.NewTransport(transport.TLSInfo{
	TrustedCAFile: os.Getenv("COMPAT_CACERT"),
	CertFile:      os.Getenv("COMPAT_CERT"),
	KeyFile:       os.Getenv("COMPAT_KEY"),
}, 5*time.Second))

// A test case. Its keys API uses one member, so that reads without a quorum see its writes.
type part struct {
	name string
	run  func(ctx context.Context, keys client.KeysAPI)
}

func main() {
	parts := []part{
		{"keys", keyValue},
		{"compare", comparisons},
		{"directories", directories},
		{"in-order", inOrder},
		{"ttl", expiry},
		{"watch", watching},
		{"members", members},
		{"counter", counter},
		{"auth", authentication},
		{"loss", loss}, // kills a member, so it must run last
	}
	failed, timedOut := 0, 0
	for _, p := range parts {
		if p.name == "auth" && os.Getenv("COMPAT_SERVER") != "Quorate" {
			fmt.Println("skipped auth: etcd has separate users for API version 2")
			continue
		}
		started := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), partTimeout)
		if reason := attempt(func() { p.run(ctx, connect(endpoints[0])) }); reason != nil {
			fmt.Printf("FAILED %s: %v\n", p.name, reason)
			failed++
			if ctx.Err() != nil {
				timedOut++
			}
		} else {
			fmt.Printf("ok %s (%d ms)\n", p.name, time.Since(started).Milliseconds())
		}
		cancel()
	}
	if failed > 0 && failed == timedOut {
		os.Exit(exitTimeout)
	}
	if failed > 0 {
		os.Exit(1)
	}
}

func dial(endpoints ...string) client.Client {
	return must(client.New(client.Config{Endpoints: endpoints, Transport: mutualTLS}))
}

func connect(endpoints ...string) client.KeysAPI {
	return client.NewKeysAPI(dial(endpoints...))
}

// Returns the reason of a failed assertion, or nil.
func attempt(run func()) (reason any) {
	defer func() { reason = recover() }()
	run()
	return nil
}

// Fails the part, with the file and line of the assertion that called this.
func fail(format string, values ...any) {
	_, file, line, _ := runtime.Caller(2)
	panic(fmt.Sprintf("%s:%d: %s", filepath.Base(file), line, fmt.Sprintf(format, values...)))
}

// Fails the part on an error.
func must[T any](value T, err error) T {
	if err != nil {
		fail("unexpected error: %v", err)
	}
	return value
}

// Fails the part unless the values are equal.
func assertEqual[T comparable](got, expected T, what string) {
	if got != expected {
		fail("%s is %v and should be %v", what, got, expected)
	}
}

// Fails the part unless the response reads "ACTION NODE" or "ACTION NODE was NODE". See describe.
func assertResponse(response *client.Response, expected string) {
	got := response.Action + " " + describe(response.Node)
	if response.PrevNode != nil {
		got += " was " + describe(response.PrevNode)
	}
	if got != expected {
		fail("the response is %q and should be %q", got, expected)
	}
}

// Returns "KEY=VALUE" for a key and "KEY[CHILDREN]" for a directory.
func describe(node *client.Node) string {
	if !node.Dir {
		return node.Key + "=" + node.Value
	}
	var children []string
	for _, child := range node.Nodes {
		children = append(children, describe(child))
	}
	return node.Key + fmt.Sprint(children)
}

// Returns the v2 error code of a call, or 0 if it succeeded.
func code(_ *client.Response, err error) int {
	var refusal client.Error
	if err != nil && !errors.As(err, &refusal) {
		fail("unexpected error: %v", err)
	}
	return refusal.Code
}
