import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import io.etcd.jetcd.common.exception.ErrorCode;
import io.etcd.jetcd.common.exception.EtcdException;
import io.etcd.jetcd.common.exception.EtcdExceptionFactory;
import io.etcd.jetcd.maintenance.StatusResponse;
import io.netty.handler.ssl.SslContext;
import java.io.File;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.SSLException;

/** The fixture and assertions shared by all parts. */
final class Fixture {
    /** How long one response may take, in seconds. */
    private static final int REQUEST_TIMEOUT = 20;

    /** Null without TLS. Shared, because one context per client would add seconds to the run. */
    private static final SslContext TLS = certificates();

    final List<String> endpoints;
    final List<Long> pids;
    final Client client;

    private Fixture(List<String> endpoints, List<Long> pids) {
        this.endpoints = endpoints;
        this.pids = pids;
        this.client = clientOf(endpoints);
    }

    static Fixture fromEnvironment() {
        List<Long> pids = listed("COMPAT_PIDS").stream().map(Long::valueOf).toList();
        List<String> endpoints = listed("COMPAT_ENDPOINTS").stream().map(Fixture::url).toList();
        must(endpoints.size() == 3 && pids.size() == 3, "see compat/clients/README.md");
        return new Fixture(endpoints, pids);
    }

    private static List<String> listed(String name) {
        String text = System.getenv().getOrDefault(name, "");
        return Arrays.stream(text.split(",")).filter(one -> !one.isEmpty()).toList();
    }

    private static String url(String endpoint) {
        return endpoint.contains("://") ? endpoint : "http://" + endpoint;
    }

    private static SslContext certificates() {
        String authority = System.getenv("COMPAT_CACERT");
        if (authority == null) {
            return null;
        }
        File certificate = new File(System.getenv("COMPAT_CERT"));
        File key = new File(System.getenv("COMPAT_KEY"));
        try {
            return Client.builder().sslContext(tls -> tls.trustManager(new File(authority)).keyManager(certificate, key)).sslContext();
        } catch (SSLException error) {
            throw new IllegalStateException(error);
        }
    }

    /** A client whose calls go to these endpoints in turn. */
    static Client clientOf(List<String> endpoints) {
        return builderOf(endpoints).build();
    }

    /** Like clientOf, but returns the builder for further options. */
    static ClientBuilder builderOf(List<String> endpoints) {
        String[] all = endpoints.toArray(String[]::new);
        return Client.builder().endpoints(all).connectTimeout(Duration.ofSeconds(5)).sslContext(TLS);
    }

    /**
     * Waits until every member has applied all acknowledged writes. Watches and serializable reads could otherwise
     * be stale.
     */
    void settle() throws Exception {
        for (String endpoint : endpoints) {
            try (Client single = clientOf(List.of(endpoint))) {
                of(single.getKVClient().get(bytes("settled")));
            }
        }
    }

    /** Returns the status of the member at this index. */
    StatusResponse status(int index) throws Exception {
        return of(client.getMaintenanceClient().statusMember(endpoints.get(index)));
    }

    /** Returns the index of the member that reports itself as leader. */
    int leader() throws Exception {
        while (true) {
            for (int index = 0; index < endpoints.size(); index++) {
                StatusResponse status = status(index);
                if (status.getLeader() == status.getHeader().getMemberId()) {
                    return index;
                }
            }
        }
    }

    static ByteSequence bytes(String text) {
        return ByteSequence.from(text, StandardCharsets.UTF_8);
    }

    static String text(ByteSequence bytes) {
        return bytes.toString(StandardCharsets.UTF_8);
    }

    /** Waits for the response, or throws the call's error. */
    static <T> T of(CompletableFuture<T> call) throws Exception {
        try {
            return call.get(REQUEST_TIMEOUT, TimeUnit.SECONDS);
        } catch (ExecutionException error) {
            throw EtcdExceptionFactory.toEtcdException(error.getCause());
        }
    }

    /** Fails the part unless the condition is true. */
    static void must(boolean holds, String message) {
        if (!holds) {
            throw new AssertionError(message);
        }
    }

    /** Fails the part unless the values are equal. */
    static void assertEqual(Object got, Object expected, String what) {
        must(Objects.equals(got, expected), what + " is " + got + " and should be " + expected);
    }

    /** Fails the part unless the call fails with this code and message. */
    static void refused(CompletableFuture<?> call, ErrorCode code, String message) throws Exception {
        Object answer;
        try {
            answer = of(call);
        } catch (EtcdException error) {
            assertEqual(error.getErrorCode(), code, "the code of \"" + error.getMessage() + "\"");
            must(error.getMessage().endsWith(message), "the error is \"" + error.getMessage() + "\" and should be \"" + message + "\"");
            return;
        }
        throw new AssertionError("expected the error \"" + message + "\", got " + answer);
    }
}
