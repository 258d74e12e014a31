import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchResponse;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** Checks that a watch of jetcd which requests progress gets no event twice after its connection has broken. */
public final class Reconnect {
    private static final int ROUNDS = 6;

    /** Reads continue for this long after an event, so that a paced notification is due too. */
    private static final long READ_NANOS = TimeUnit.MILLISECONDS.toNanos(50);

    private final BlockingQueue<WatchResponse> responses = new LinkedBlockingQueue<>();
    private final BlockingQueue<Socket> connections = new LinkedBlockingQueue<>();
    private final Client writer;
    private final Client client;
    private final Watch.Watcher watcher;

    private Reconnect(URI server) throws Exception {
        ServerSocket relay = new ServerSocket(0, 0, InetAddress.getLoopbackAddress());
        new Thread(() -> relay(relay, server)).start();

        writer = Client.builder().endpoints(server).build();
        client = Client.builder().endpoints("http://127.0.0.1:" + relay.getLocalPort()).build();

        WatchOption option = WatchOption.builder().withCreateNotify(true).build();
        watcher = client.getWatchClient().watch(bytes("own"), option, responses::add);
    }

    /** Ends the process, because the relay and the clients have threads. */
    public static void main(String[] arguments) {
        for (String endpoint : System.getenv("COMPAT_ENDPOINTS").split(",")) {
            try {
                Reconnect check = new Reconnect(URI.create("http://" + endpoint));
                for (int round = 0; round < ROUNDS; round++) {
                    check.round(round);
                }
                System.out.println("ok " + endpoint);
            } catch (Exception error) {
                System.out.println("FAILED " + endpoint + ": " + error);
                System.exit(1);
            }
        }
        System.exit(0);
    }

    /**
     * Makes the stream eager, receives one event, and breaks the connection. In every other round, a foreign write
     * follows the event.
     */
    private void round(int number) throws Exception {
        // jetcd reports each creation of its watch.
        WatchResponse created;
        do {
            created = next();
        } while (!created.isCreatedNotify());

        put("other", "");
        for (int request = 0; request < 2; request++) {
            // A request is dropped while the watcher catches up.
            do {
                watcher.requestProgress();
            } while (!isNotification(responses.poll(1, TimeUnit.SECONDS)));
        }

        String value = Integer.toString(number);
        put("own", value);
        if (number % 2 == 1) {
            put("other", "");
        }

        List<String> received = new ArrayList<>();
        for (long began = System.nanoTime(); received.isEmpty() || System.nanoTime() - began < READ_NANOS;) {
            client.getKVClient().get(bytes("own")).get();
            for (WatchResponse response; (response = responses.poll()) != null;) {
                received.addAll(values(response));
            }
        }
        if (!received.equals(List.of(value))) {
            throw new IllegalStateException("received the values " + received + " in round " + number);
        }

        connections.take().close();
    }

    /** The next response, which must have no events. */
    private WatchResponse next() throws InterruptedException {
        WatchResponse response = responses.take();
        isNotification(response);
        return response;
    }

    /** False if nothing has arrived. An event is an error. */
    private static boolean isNotification(WatchResponse response) {
        if (response != null && !response.getEvents().isEmpty()) {
            throw new IllegalStateException("received the values " + values(response) + " again");
        }
        return response != null;
    }

    private static List<String> values(WatchResponse response) {
        return response.getEvents().stream().map(event -> event.getKeyValue().getValue().toString()).toList();
    }

    private void put(String key, String value) throws Exception {
        writer.getKVClient().put(bytes(key), bytes(value)).get();
    }

    private static ByteSequence bytes(String text) {
        return ByteSequence.from(text, StandardCharsets.UTF_8);
    }

    private void relay(ServerSocket relay, URI server) {
        try {
            while (true) {
                Socket near = relay.accept();
                Socket far = new Socket(server.getHost(), server.getPort());
                near.setTcpNoDelay(true);
                far.setTcpNoDelay(true);
                connections.add(near);

                new Thread(() -> copy(near, far)).start();
                new Thread(() -> copy(far, near)).start();
            }
        } catch (IOException error) {
            throw new IllegalStateException(error);
        }
    }

    private static void copy(Socket from, Socket to) {
        try (to) {
            from.getInputStream().transferTo(to.getOutputStream());
        } catch (IOException error) {
            // A round has broken the connection.
        }
    }
}
