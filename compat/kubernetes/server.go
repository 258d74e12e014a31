// Package testserver gives the storage tests of k8s.io/apiserver a server in a process of its own.
//
// `cargo x check --only kubernetes` puts it in the place of that module's package of the same name. The variable
// STORAGE_PROGRAM names the server's program.
package testserver

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

const startTimeout = time.Minute

// Counts the servers of this process.
var servers atomic.Int32

// T is what this package needs of a test.
type T interface {
	Cleanup(func())
	Failed() bool
	Fatal(args ...any)
	Logf(format string, args ...any)
	TempDir() string
}

// RunEtcd starts a single member that runs until the test ends, and returns a client of it.
//
// Of the settings, only the quota and the interval of progress notifications have an effect.
func RunEtcd(t T, settings ...func(*embed.Config)) *kubernetes.Client {
	config := embed.NewConfig()
	for _, set := range settings {
		set(config)
	}

	client := connect(t, start(t, config))

	// The tests count the reads of the store.
	lists := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.Kubernetes = lists
	client.KV = storagetesting.NewKVRecorder(client.KV, lists)
	return client
}

// Starts the program, and returns its client URL.
func start(t T, config *embed.Config) string {
	// With a loopback address for each test process, no two servers compete for a port.
	pid := os.Getpid()
	host := fmt.Sprintf("127.%d.%d.%d", 64+pid>>16, pid>>8&255, pid&255)
	port := 10_000 + 2*servers.Add(1)
	clientURL := fmt.Sprintf("http://%s:%d", host, port)
	peerURL := fmt.Sprintf("http://%s:%d", host, port+1)

	directory := t.TempDir()
	log, err := os.Create(filepath.Join(directory, "log"))
	must(t, err)
	defer log.Close()

	server := exec.Command(os.Getenv("STORAGE_PROGRAM"),
		"--data-dir="+filepath.Join(directory, "data"),
		"--listen-client-urls="+clientURL,
		"--advertise-client-urls="+clientURL,
		"--listen-peer-urls="+peerURL,
		"--initial-advertise-peer-urls="+peerURL,
		"--initial-cluster=default="+peerURL,
		"--log-level=warn",
		fmt.Sprint("--quota-backend-bytes=", config.QuotaBackendBytes),
		fmt.Sprint("--watch-progress-notify-interval=", config.WatchProgressNotifyInterval),
	)
	server.Stderr = log
	must(t, server.Start())

	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
		if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("the server's log:\n%s", text)
		}
	})
	return clientURL
}

// Returns a client as soon as the server has answered a read.
func connect(t T, url string) *kubernetes.Client {
	redial := backoff.Config{BaseDelay: 10 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second}
	parameters := grpc.ConnectParams{Backoff: redial, MinConnectTimeout: startTimeout}

	client, err := kubernetes.New(clientv3.Config{
		Endpoints:   []string{url},
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(parameters)},
		Logger:      zap.NewNop(),
	})
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })

	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	_, err = client.KV.Get(ctx, "ready")
	must(t, err)
	return client
}

func must(t T, err error) {
	if err != nil {
		t.Fatal(err)
	}
}
