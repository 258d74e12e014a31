import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import io.etcd.jetcd.Response;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchResponse;
import io.grpc.stub.StreamObserver;
import io.netty.handler.ssl.SslContext;
import java.io.BufferedReader;
import java.io.File;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** One command for the driver of jetcd. compat/clients/README.md describes the protocol. */
record Driver(String call, String command, ByteSequence key) implements Runnable {
    private static final int TIMEOUT_SECONDS = 5;
    private static final int TTL_SECONDS = 10;

    /** Null without TLS. Shared, because one context for each client takes too much processor time. */
    private static SslContext tls;
    private static volatile Client shared;

    public static void main(String[] arguments) throws Exception {
        String authority = System.getenv("COMPAT_CACERT");
        if (authority != null) {
            tls = Client.builder().sslContext(context -> context.trustManager(new File(authority))).sslContext();
        }
        var threads = Executors.newCachedThreadPool();
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines()
            .map(line -> line.split(" "))
            .forEach(words -> threads.execute(new Driver(words[0], words[1], bytes(words[2]))));
        System.exit(0);
    }

    @Override
    public void run() {
        try {
            switch (command) {
                case "open" -> {
                    shared = connect();
                    System.out.println(call + " ok 0 0");
                }
                case "put" -> put(shared);
                case "get", "serializable" -> get();
                case "new" -> {
                    try (Client client = connect()) {
                        put(client);
                    }
                }
                case "lease" -> lease(connect());
                case "watch" -> watch(connect());
                default -> throw new IllegalArgumentException(command);
            }
        } catch (Exception error) {
            fail(error);
        }
    }

    private static Client connect() {
        ClientBuilder builder = Client.builder().endpoints(System.getenv("COMPAT_ENDPOINTS").split(","));
        return builder.sslContext(tls).user(bytes("root")).password(bytes("secret")).build();
    }

    private void put(Client client) throws Exception {
        var response = client.getKVClient().put(key, ByteSequence.EMPTY).get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
        ok(response.getHeader().getRevision(), response);
    }

    private void get() throws Exception {
        GetOption option = GetOption.builder().withSerializable(command.equals("serializable")).build();
        var response = shared.getKVClient().get(key, option).get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
        ok(response.getKvs().isEmpty() ? 0 : response.getKvs().get(0).getModRevision(), response);
    }

    private void lease(Client client) throws Exception {
        long lease = client.getLeaseClient().grant(TTL_SECONDS).get().getID();
        client.getLeaseClient().keepAlive(lease, new StreamObserver<LeaseKeepAliveResponse>() {
            @Override
            public void onNext(LeaseKeepAliveResponse renewal) {
                ok(lease, renewal);
            }

            @Override
            public void onError(Throwable error) {
                // jetcd also reports the errors after which it continues. An expiry shows in the cluster.
                System.err.println(error);
            }

            @Override
            public void onCompleted() {
                fail("the renewals have ended");
            }
        });
    }

    private void watch(Client client) {
        WatchOption option = WatchOption.builder().withCreateNotify(true).build();
        // jetcd also reports the errors after which it resumes, so only completion ends the watch.
        var listener = Watch.listener(this::events, System.err::println, () -> fail("the watch has ended"));
        client.getWatchClient().watch(key, option, listener);
    }

    private void events(WatchResponse response) {
        if (response.isCreatedNotify()) {
            ok(0, response);
        }
        response.getEvents().forEach(event -> ok(event.getKeyValue().getModRevision(), response));
    }

    private void ok(long number, Response response) {
        System.out.println(call + " ok " + number + " " + Long.toUnsignedString(response.getHeader().getMemberId()));
    }

    private void fail(Object error) {
        System.out.println(call + " error " + error.toString().replace('\n', ' '));
    }

    private static ByteSequence bytes(String text) {
        return ByteSequence.from(text, StandardCharsets.UTF_8);
    }
}
