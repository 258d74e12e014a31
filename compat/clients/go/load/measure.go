package main

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"
)

// load says how much work is done, and by how many callers.
type load struct {
	connections []*clientv3.Client
	clients     int
	warmUp      int
	operations  int
}

// steps are the parts of a workload that follow its set-up. Only call is required.
type steps struct {
	// call makes one operation. Operations are numbered from 0, and those of the warm-up come first.
	call func(client, operation int) error
	// settle waits for the effects of a phase of so many operations. It is part of the measured time.
	settle func(operations int) error
	// check runs after the measurement.
	check func() error
}

type figures struct {
	Operations int     `json:"operations"`
	Seconds    float64 `json:"seconds"`
	P50        float64 `json:"p50_ms"`
	P99        float64 `json:"p99_ms"`
	ServerCPU  float64 `json:"server_cpu_seconds"`
}

func (l *load) connection(client int) *clientv3.Client {
	return l.connections[client%len(l.connections)]
}

func (l *load) measure(s steps, servers []int) (*figures, error) {
	if _, err := l.phase(s, 0, l.warmUp); err != nil {
		return nil, fmt.Errorf("warm-up: %w", err)
	}
	before, err := processorTime(servers)
	if err != nil {
		return nil, err
	}
	start := time.Now()
	latencies, err := l.phase(s, l.warmUp, l.operations)
	if err != nil {
		return nil, err
	}
	elapsed := time.Since(start)
	after, err := processorTime(servers)
	if err == nil && s.check != nil {
		err = s.check()
	}
	if err != nil {
		return nil, err
	}
	slices.Sort(latencies)
	percentile := func(p int) float64 { return float64(latencies[(len(latencies)*p-1)/100].Microseconds()) / 1e3 }
	return &figures{l.operations, elapsed.Seconds(), percentile(50), percentile(99), (after - before).Seconds()}, nil
}

// phase shares count operations among the clients, and returns their latencies.
func (l *load) phase(s steps, first, count int) ([]time.Duration, error) {
	latencies := make([]time.Duration, count)
	failures := make([]error, l.clients)
	var taken atomic.Int64
	var callers sync.WaitGroup
	for client := range l.clients {
		callers.Go(func() {
			for n := int(taken.Add(1)); n <= count; n = int(taken.Add(1)) {
				start := time.Now()
				if err := s.call(client, first+n-1); err != nil {
					failures[client] = err
					taken.Store(int64(count))
				}
				latencies[n-1] = time.Since(start)
			}
		})
	}
	callers.Wait()
	if err := cmp.Or(failures...); err != nil || s.settle == nil {
		return latencies, err
	}
	return latencies, s.settle(count)
}

// processorTime adds up the user and system time of Linux processes. Their clocks are finer than the ticks in /proc.
func processorTime(pids []int) (sum time.Duration, err error) {
	for _, pid := range pids {
		var used unix.Timespec
		// This is the ID that clock_getcpuclockid(3) returns.
		if err := unix.ClockGettime(int32(^pid<<3|2), &used); err != nil {
			return 0, fmt.Errorf("cannot read the processor time of process %d: %w", pid, err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum, nil
}
