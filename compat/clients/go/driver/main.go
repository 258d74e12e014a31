// The driver of etcd's Go client for `cargo x chaos --clients`. compat/clients/README.md describes the protocol.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	timeout    = 5 * time.Second
	ttlSeconds = 10
)

// A reply reports a revision or a lease, and the member that answered.
type reply func(number int64, member uint64)

var shared *clientv3.Client

var commands = map[string]func(key string, ok reply) error{
	"open":         func(_ string, ok reply) error { return open(ok) },
	"put":          func(key string, ok reply) error { return put(shared, key, ok) },
	"get":          func(key string, ok reply) error { return get(key, ok) },
	"serializable": func(key string, ok reply) error { return get(key, ok, clientv3.WithSerializable()) },
	"new":          withNewClient(put),
	"lease":        withNewClient(lease),
	"watch":        withNewClient(watch),
}

func main() {
	var output sync.Mutex
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		say := func(format string, values ...any) {
			output.Lock()
			defer output.Unlock()
			fmt.Println(words[0], fmt.Sprintf(format, values...))
		}
		go func() {
			ok := func(number int64, member uint64) { say("ok %d %d", number, member) }
			if err := commands[words[1]](words[2], ok); err != nil {
				say("error %q", err)
			}
		}()
	}
}

func connect() (*clientv3.Client, error) {
	config := clientv3.Config{
		Endpoints:   strings.Split(os.Getenv("COMPAT_ENDPOINTS"), ","),
		Username:    "root",
		Password:    "secret",
		DialTimeout: timeout,
		Logger:      zap.NewNop(),
	}
	if authority := os.Getenv("COMPAT_CACERT"); authority != "" {
		var err error
		if config.TLS, err = (transport.TLSInfo{TrustedCAFile: authority}).ClientConfig(); err != nil {
			return nil, err
		}
	}
	return clientv3.New(config)
}

func withNewClient(use func(*clientv3.Client, string, reply) error) func(string, reply) error {
	return func(key string, ok reply) error {
		client, err := connect()
		if err != nil {
			return err
		}
		defer client.Close()
		return use(client, key, ok)
	}
}

func open(ok reply) (err error) {
	if shared, err = connect(); err == nil {
		ok(0, 0)
	}
	return err
}

func put(client *clientv3.Client, key string, ok reply) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	response, err := client.Put(ctx, key, "")
	if err == nil {
		ok(response.Header.Revision, response.Header.MemberId)
	}
	return err
}

func get(key string, ok reply, options ...clientv3.OpOption) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	response, err := shared.Get(ctx, key, options...)
	if err != nil {
		return err
	}
	var revision int64
	for _, kv := range response.Kvs {
		revision = kv.ModRevision
	}
	ok(revision, response.Header.MemberId)
	return nil
}

func lease(client *clientv3.Client, _ string, ok reply) error {
	granted, err := client.Grant(context.Background(), ttlSeconds)
	if err != nil {
		return err
	}
	renewals, err := client.KeepAlive(context.Background(), granted.ID)
	if err != nil {
		return err
	}
	for renewal := range renewals {
		ok(int64(renewal.ID), renewal.MemberId)
	}
	return errors.New("the renewals have ended")
}

func watch(client *clientv3.Client, key string, ok reply) error {
	for response := range client.Watch(context.Background(), key, clientv3.WithCreatedNotify()) {
		if err := response.Err(); err != nil {
			return err
		}
		if response.Created {
			ok(0, response.Header.MemberId)
		}
		for _, event := range response.Events {
			ok(event.Kv.ModRevision, response.Header.MemberId)
		}
	}
	return errors.New("the watch has ended")
}
