import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import io.etcd.jetcd.watch.WatchResponse;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** An established watch with a blocking queue of its responses. */
final class WatchQueue implements Watch.Listener, AutoCloseable {
    /** Responses and errors in their order. */
    final BlockingQueue<Object> received = new LinkedBlockingQueue<>();
    private final Watch.Watcher watcher;
    /** Unconsumed events of the last response. */
    private final List<WatchEvent> events = new ArrayList<>();
    /** The member at which the watch began. */
    final long member;

    WatchQueue(Watch client, String key, WatchOption.Builder option) throws Exception {
        watcher = client.watch(Fixture.bytes(key), option.withCreateNotify(true).build(), this);
        WatchResponse created = next();
        Fixture.must(created.isCreatedNotify(), "the first response confirms creation");
        member = created.getHeader().getMemberId();
    }

    @Override
    public void onNext(WatchResponse response) {
        received.add(response);
    }

    @Override
    public void onError(Throwable error) {
        received.add(error);
    }

    @Override
    public void onCompleted() {
        // Completion follows either close() or an error that is already queued.
    }

    @Override
    public void close() {
        watcher.close();
    }

    void requestProgress() {
        watcher.requestProgress();
    }

    /** Returns the next response. An error fails the part. */
    WatchResponse next() throws InterruptedException {
        if (received.take() instanceof WatchResponse response) {
            return response;
        }
        throw new AssertionError("the watch ends");
    }

    /** Returns the next event, skipping responses without events. */
    WatchEvent event() throws InterruptedException {
        while (events.isEmpty()) {
            events.addAll(next().getEvents());
        }
        return events.remove(0);
    }

    /** The next events, each as "PUT key=value<previous", comma-separated. */
    String take(int count) throws InterruptedException {
        List<String> formatted = new ArrayList<>();
        for (int number = 0; number < count; number++) {
            WatchEvent event = event();
            KeyValue kv = event.getKeyValue();
            String previous = Fixture.text(event.getPrevKV().getValue());
            formatted.add(event.getEventType() + " " + Fixture.text(kv.getKey()) + "=" + Fixture.text(kv.getValue())
                + (previous.isEmpty() ? "" : "<" + previous));
        }
        return String.join(", ", formatted);
    }
}
