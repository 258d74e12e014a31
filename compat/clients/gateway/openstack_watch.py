"""Watches with etcd3gw. It parses each HTTP chunk as one message, and fails silently if the server splits or joins
messages."""

import re
import time

from etcd3gw import exceptions
from fixture import assert_equal, wait_until


def format_event(event):
    """An event as "PUT key=value"."""
    kv = event["kv"]
    return f"{event.get('type', 'PUT')} {kv['key'].decode()}={kv.get('value', b'').decode()}"


def events(iterator, count):
    """The next `count` events."""
    return [format_event(next(iterator)) for _ in range(count)]


def live(fixture):
    c = fixture.client()
    # The watch exists when the call returns: it misses no later event.
    seen, end = c.watch_prefix("watch/", prev_kv=True)
    puts, end_puts = c.watch("watch/a", filters=["NODELETE"])
    gone, end_gone = c.watch_prefix("watch/", filters=["NOPUT"])
    for key, value in [("watch/a", "1"), ("watch/b", "2"), ("watch/a", "3")]:
        c.put(key, value)
    c.delete("watch/a")
    assert_equal(events(seen, 3), ["PUT watch/a=1", "PUT watch/b=2", "PUT watch/a=3"], "the events")
    last = next(seen)
    assert_equal((format_event(last), last["prev_kv"]["version"]), ("DELETE watch/a=", "2"), "a deletion")
    assert_equal(events(puts, 2), ["PUT watch/a=1", "PUT watch/a=3"], "the puts")
    assert_equal(events(gone, 1), ["DELETE watch/a="], "the deletions")
    for one in (end, end_puts, end_gone):
        one()
    assert_equal(list(seen), [], "the events after cancelling")


def history(fixture):
    c = fixture.client()
    c.put("history/a", "1")
    first = int(c.get("history/a", metadata=True)[0][1]["mod_revision"])
    c.put("history/a", "2")
    c.put("history/b", "3")
    once = c.watch_once("history/a", timeout=10, start_revision=first)
    assert_equal(format_event(once), "PUT history/a=1", "the first event")
    once = c.watch_once("history/", timeout=10, range_end="history0", start_revision=first + 2)
    assert_equal(format_event(once), "PUT history/b=3", "the event of a later revision")
    started = time.monotonic()
    try:
        answer = c.watch_once("history/a", timeout=0.5)
        raise AssertionError(f"expected a timeout, got {answer!r}")
    except exceptions.WatchTimedOut:
        assert time.monotonic() - started >= 0.5, "it waits for the whole time"


def large(fixture):
    """Values far above the size of any buffer, and many events at once."""
    c = fixture.client()
    for size in [1_000, 2_100, 70_000, 1_000_000]:
        c.put("large/a", "x" * size)
        ((value, got),) = c.get("large/a", metadata=True)
        assert_equal(len(value), size, "the length of a value that is read")
        # The client drops a message that spans several chunks and keeps waiting.
        event = c.watch_once("large/a", timeout=10, start_revision=int(got["mod_revision"]))
        assert_equal(len(event["kv"]["value"]), size, "the length of a value in an event")
    seen, end = c.watch("large/many")
    for number in range(100):
        c.put("large/many", str(number))
    expected = [f"PUT large/many={number}" for number in range(100)]
    assert_equal(events(seen, 100), expected, "many events")
    past, end_past = c.watch("large/many", start_revision=int(got["mod_revision"]))
    assert_equal(events(past, 100), expected, "many events from the past")
    end()
    end_past()
    c.delete_prefix("large/")


def cancelled(fixture):
    """A watch ends at the server when its connection does."""
    c = fixture.client()

    def watchers():
        metrics = c.session.get(c.base_url + "/metrics", timeout=10).text
        return int(re.search(r"^etcd_debugging_mvcc_watcher_total (\d+)$", metrics, re.M)[1])

    wait_until(lambda: watchers() == 0, "the end of earlier watches")
    ends = [c.watch_prefix("cancelled/")[1] for _ in range(5)]
    # The metric may lag briefly.
    wait_until(lambda: watchers() == 5, "five watches")
    for end in ends:
        end()
    wait_until(lambda: watchers() == 0, "the end of cancelled watches")
