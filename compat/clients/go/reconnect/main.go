// Checks that a watch which requests progress gets no event twice after its connection has broken.
//
// Older clients of 3.5 resume at the revision of the last notification instead of the next one. The program works with
// every release of the client since 3.5.0.
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const (
	rounds  = 10
	timeout = 40 * time.Second

	// Reads continue for this long after an event, so that a paced notification is due too.
	readTime = 50 * time.Millisecond
	// A request for progress is dropped while a watcher catches up.
	repeatTime = time.Second
)

// A watch of one key, whose connection can be broken.
type watcher struct {
	client      *clientv3.Client
	connections chan net.Conn
	responses   clientv3.WatchChan
}

func main() {
	for _, endpoint := range strings.Split(os.Getenv("COMPAT_ENDPOINTS"), ",") {
		if err := check(endpoint); err != nil {
			fmt.Printf("FAILED %s: %v\n", endpoint, err)
			os.Exit(1)
		}
		fmt.Println("ok", endpoint)
	}
}

func check(endpoint string) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	writer, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		return err
	}
	defer writer.Close()

	w, err := watch(ctx, endpoint)
	if err != nil {
		return err
	}
	defer w.client.Close()

	for round := range rounds {
		if err := w.round(ctx, writer, round); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}
	return nil
}

func watch(ctx context.Context, endpoint string) (*watcher, error) {
	connections := make(chan net.Conn, 2*rounds)
	dial := func(context.Context, string) (net.Conn, error) {
		connection, err := net.Dial("tcp", endpoint)
		if err == nil {
			connections <- connection
		}
		return connection, err
	}

	options := []grpc.DialOption{grpc.WithContextDialer(dial)}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, DialOptions: options})
	if err != nil {
		return nil, err
	}

	responses := client.Watch(ctx, "own", clientv3.WithCreatedNotify())
	if !(<-responses).Created {
		return nil, errors.New("the watch was not created")
	}
	return &watcher{client, connections, responses}, nil
}

// Makes the stream eager, receives one event, and breaks the connection. In every other round, a foreign write follows
// the event.
func (w *watcher) round(ctx context.Context, writer *clientv3.Client, number int) error {
	if _, err := writer.Put(ctx, "other", ""); err != nil {
		return err
	}
	for range 2 {
		if err := w.requestProgress(ctx); err != nil {
			return err
		}
	}

	value := strconv.Itoa(number)
	if _, err := writer.Put(ctx, "own", value); err != nil {
		return err
	}
	if number%2 == 1 {
		if _, err := writer.Put(ctx, "other", ""); err != nil {
			return err
		}
	}

	var received []string
	for began := time.Now(); len(received) == 0 || time.Since(began) < readTime; {
		if _, err := w.client.Get(ctx, "own"); err != nil {
			return err
		}
		received = append(received, w.takeEvents()...)
	}
	if len(received) != 1 || received[0] != value {
		return fmt.Errorf("received the values %v", received)
	}

	return (<-w.connections).Close()
}

// Returns after a notification. No event may precede it.
func (w *watcher) requestProgress(ctx context.Context) error {
	for {
		if err := w.client.RequestProgress(ctx); err != nil {
			return err
		}

		select {
		case response := <-w.responses:
			if !response.IsProgressNotify() {
				return fmt.Errorf("received %v instead of a notification (%v)", response.Events, response.Err())
			}
			return nil
		case <-time.After(repeatTime):
		}
	}
}

// The values of the events that have arrived.
func (w *watcher) takeEvents() (values []string) {
	for {
		select {
		case response, isOpen := <-w.responses:
			if !isOpen {
				return values
			}
			for _, event := range response.Events {
				values = append(values, string(event.Kv.Value))
			}
		default:
			return values
		}
	}
}
