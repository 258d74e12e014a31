// Load runs one workload with etcd's Go client against a new cluster, and prints its figures as one line of JSON.
//
// The amount of work is fixed, so that every server does the same. A wrong reply ends the run without figures.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	dialTimeout = 10 * time.Second
	runTimeout  = 10 * time.Minute
)

var (
	endpoints   = flag.String("endpoints", "", "client URLs, separated by commas")
	name        = flag.String("workload", "", "create, update, million, list or login")
	scale       = flag.Float64("scale", 1, "multiplies the number of operations")
	clients     = flag.Int("clients", 0, "concurrent callers (default: the workload's)")
	connections = flag.Int("connections", 1, "connections to each endpoint")
	pids        = flag.String("pids", "", "the servers' process IDs, separated by commas")
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	if err := run(); err != nil {
		log.Fatalf("workload %q: %v", *name, err)
	}
}

func run() error {
	chosen, known := workloads[*name]
	if !known || *endpoints == "" || *scale <= 0 || *clients < 0 || *connections < 1 {
		flag.Usage()
		return errors.New("a known workload, endpoints and positive numbers are required")
	}
	var servers []int
	for _, text := range strings.Fields(strings.ReplaceAll(*pids, ",", " ")) {
		pid, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("-pids: %w", err)
		}
		servers = append(servers, pid)
	}
	l := &load{clients: chosen.clients, operations: max(1, int(float64(chosen.operations)**scale))}
	l.warmUp = l.operations / 10
	if *clients > 0 {
		l.clients = *clients
	}
	for range *connections {
		connection, err := connect(strings.Split(*endpoints, ",")...)
		if err != nil {
			return err
		}
		defer connection.Close()
		l.connections = append(l.connections, connection)
	}
	ctx, cancel := context.WithTimeout(context.Background(), runTimeout)
	defer cancel()
	prepared, err := chosen.prepare(ctx, l)
	if err != nil {
		return fmt.Errorf("set-up: %w", err)
	}
	measured, err := l.measure(prepared, servers)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(measured)
}

// connect returns a client that sends its calls to the endpoints in turn.
func connect(endpoints ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: dialTimeout, Logger: zap.NewNop()})
}
