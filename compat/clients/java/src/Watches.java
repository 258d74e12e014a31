import io.etcd.jetcd.KV;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.common.exception.CompactedException;
import io.etcd.jetcd.kv.PutResponse;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchResponse;

/** Watches: live, filtered, from the past, cancelled, refused, progress. */
final class Watches {
    private Watches() {
    }

    private static WatchOption.Builder prefix() {
        return WatchOption.builder().isPrefix(true);
    }

    static void live(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        Watch watch = fixture.client.getWatchClient();
        try (WatchQueue all = new WatchQueue(watch, "watch/", prefix().withPrevKV(true));
            WatchQueue deletions = new WatchQueue(watch, "watch/", prefix().withNoPut(true));
            WatchQueue puts = new WatchQueue(watch, "watch/a", WatchOption.builder().withNoDelete(true));
            WatchQueue range = new WatchQueue(watch, "watch/b", WatchOption.builder().withRange(Fixture.bytes("watch/c")))) {
            for (String[] put : new String[][] {{"watch/a", "1"}, {"watch/b", "2"}, {"watch/a", "3"}}) {
                Fixture.of(c.put(Fixture.bytes(put[0]), Fixture.bytes(put[1])));
            }
            Fixture.of(c.delete(Fixture.bytes("watch/a")));
            Fixture.assertEqual(all.take(4), "PUT watch/a=1, PUT watch/b=2, PUT watch/a=3<1, DELETE watch/a=<3", "the events");
            Fixture.assertEqual(deletions.take(1), "DELETE watch/a=", "the deletions");
            Fixture.assertEqual(puts.take(2), "PUT watch/a=1, PUT watch/a=3", "the puts");
            Fixture.assertEqual(range.take(1), "PUT watch/b=2", "the events of a range");

            // The events of one transaction arrive in one response.
            Op x = Op.put(Fixture.bytes("watch/x"), Fixture.bytes("1"), PutOption.DEFAULT);
            Op y = Op.put(Fixture.bytes("watch/y"), Fixture.bytes("1"), PutOption.DEFAULT);
            long revision = Fixture.of(c.txn().Then(x, y).commit()).getHeader().getRevision();
            WatchResponse both = all.next();
            Fixture.assertEqual(both.getEvents().size(), 2, "the number of events of a transaction");
            Fixture.must(both.getEvents().stream().allMatch(event -> event.getKeyValue().getModRevision() == revision),
                "the events of a transaction have its revision");

            // A cancelled watch receives no more events.
            deletions.close();
            Fixture.of(c.delete(Fixture.bytes("watch/b")));
            Fixture.assertEqual(all.take(1), "DELETE watch/b=<2", "the event after a cancellation");
            Fixture.must(deletions.received.isEmpty(), "a cancelled watch receives nothing");
        }
    }

    static void history(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        long first = 0;
        for (String value : new String[] {"1", "2", "3"}) {
            PutResponse put = Fixture.of(c.put(Fixture.bytes("history/a"), Fixture.bytes(value)));
            first = first == 0 ? put.getHeader().getRevision() : first;
        }
        // A lagging member would send these puts to the idle watch.
        fixture.settle();
        WatchOption.Builder past = WatchOption.builder().withRevision(first + 1).withPrevKV(true);
        try (WatchQueue seen = new WatchQueue(fixture.client.getWatchClient(), "history/a", past);
            WatchQueue progress = new WatchQueue(fixture.client.getWatchClient(), "history/", prefix().withProgressNotify(true))) {
            Fixture.assertEqual(seen.take(2), "PUT history/a=2<1, PUT history/a=3<2", "the events of the past");
            // An idle watch gets a progress notification every 500 ms.
            WatchResponse notice = progress.next();
            Fixture.must(notice.isProgressNotify() && notice.getHeader().getRevision() >= first + 2, "a progress notification: " + notice);
            // Progress can also be requested. The request may be dropped while the watch catches up.
            long put = Fixture.of(c.put(Fixture.bytes("history/b"), Fixture.bytes("1"))).getHeader().getRevision();
            Fixture.assertEqual(progress.take(1), "PUT history/b=1", "the event before the notification");
            progress.requestProgress();
            WatchResponse answer = progress.next();
            Fixture.must(answer.getEvents().isEmpty() && answer.getHeader().getRevision() >= put, "a response: " + answer);
        }
    }

    static void refused(Fixture fixture) throws Exception {
        KV c = fixture.client.getKVClient();
        long first = Fixture.of(c.put(Fixture.bytes("refused/a"), Fixture.bytes("1"))).getHeader().getRevision();
        long second = Fixture.of(c.put(Fixture.bytes("refused/a"), Fixture.bytes("2"))).getHeader().getRevision();
        Fixture.of(c.compact(second));
        fixture.settle();
        Watch watch = fixture.client.getWatchClient();
        try (WatchQueue alive = new WatchQueue(watch, "refused/a", WatchOption.builder());
            WatchQueue lost = new WatchQueue(watch, "refused/a", WatchOption.builder().withRevision(first))) {
            Object error = lost.received.take();
            Fixture.must(error instanceof CompactedException, "a compacted start revision cancels the watch: " + error);
            Fixture.assertEqual(((CompactedException) error).getCompactedRevision(), second, "the compacted revision");
            Fixture.of(c.put(Fixture.bytes("refused/a"), Fixture.bytes("3")));
            Fixture.assertEqual(alive.take(1), "PUT refused/a=3", "the event of another watch");
        }
    }
}
