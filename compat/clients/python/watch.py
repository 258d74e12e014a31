"""Watches: live, filtered, from the past, cancelled, progress."""

import asyncio

import aetcd
from aetcd import rpc
from aetcd.utils import prefix_range_end
from fixture import assert_equal


def format_event(event):
    """An event as "PUT key=value<previous"."""
    previous = f"<{event.prev_kv.value.decode()}" if event.prev_kv and event.prev_kv.key else ""
    return f"{event.kind} {event.kv.key.decode()}={event.kv.value.decode()}{previous}"


async def events(iterator, count):
    """The next `count` events."""
    return [format_event(await anext(iterator)) for _ in range(count)]


async def live(fixture):
    c = fixture.client
    everything = await c.watch_prefix(b"watch/", prev_kv=True)
    deletions = await c.watch_prefix(b"watch/", kind=aetcd.EventKind.DELETE)
    puts = await c.watch(b"watch/a", kind=aetcd.EventKind.PUT)
    seen, gone, put = aiter(everything), aiter(deletions), aiter(puts)
    for key, value in [(b"watch/a", b"1"), (b"watch/b", b"2"), (b"watch/a", b"3")]:
        await c.put(key, value)
    await c.delete(b"watch/a")
    expected = ["PUT watch/a=1", "PUT watch/b=2", "PUT watch/a=3<1", "DELETE watch/a=<3"]
    assert_equal(await events(seen, 4), expected, "the events")
    assert_equal(await events(gone, 1), ["DELETE watch/a="], "the deletions")
    assert_equal(await events(put, 2), ["PUT watch/a=1", "PUT watch/a=3"], "the puts")

    # The events of one transaction arrive together and share a revision.
    t = c.transactions
    await c.transaction(compare=[], success=[t.put(b"watch/x", b"1"), t.put(b"watch/y", b"1")], failure=[])
    first, second = await anext(seen), await anext(seen)
    assert_equal(
        (format_event(first), format_event(second)), ("PUT watch/x=1", "PUT watch/y=1"), "the events of a transaction"
    )
    assert_equal(first.kv.mod_revision, second.kv.mod_revision, "the revision of a transaction")

    # A cancelled watch receives no more events. Other watches on the stream still do.
    await deletions.cancel()
    await c.delete(b"watch/b")
    assert_equal(await events(seen, 1), ["DELETE watch/b=<2"], "the event after a cancellation")
    assert_equal([event async for event in gone], [], "the output of a cancelled watch")

    next_revision = (await c.get_prefix(b"watch/")).header.revision + 1
    once = asyncio.create_task(c.watch_once(b"watch/once", timeout=10, start_revision=next_revision))
    await c.put(b"watch/once", b"1")
    assert_equal(format_event(await once), "PUT watch/once=1", "the one event")
    await everything.cancel()
    await puts.cancel()


async def history(fixture):
    c = fixture.client
    revisions = [(await c.put(b"history/a", value)).header.revision for value in (b"1", b"2", b"3")]
    past = await c.watch(b"history/a", start_revision=revisions[1], prev_kv=True)
    seen = aiter(past)
    assert_equal(await events(seen, 2), ["PUT history/a=2<1", "PUT history/a=3<2"], "the events of the past")
    await c.compact(revisions[2])
    await fixture.settle()
    lost = aiter(await c.watch(b"history/a", start_revision=revisions[0]))
    try:
        event = await anext(lost)
        raise AssertionError(f"received a compacted event: {format_event(event)}")
    except aetcd.RevisionCompactedError as error:
        assert_equal(error.compacted_revision, revisions[2], "the compacted revision")
    # The other watch on the stream continues.
    await c.put(b"history/a", b"4")
    assert_equal(await events(seen, 1), ["PUT history/a=4<3"], "the event after a refused watch")
    await past.cancel()


async def progress(fixture):
    """Uses the gRPC stub, because the client hides the stream's control messages."""
    c = fixture.client
    outgoing = asyncio.Queue()

    async def requests():
        while True:
            yield await outgoing.get()

    put = await c.put(b"progress/a", b"1")
    call = rpc.WatchStub(c.channel).Watch(requests())
    stream = aiter(call)
    create = rpc.WatchCreateRequest(
        key=b"progress/", range_end=prefix_range_end(b"progress/"), progress_notify=True, watch_id=7
    )
    await outgoing.put(rpc.WatchRequest(create_request=create))
    created = await anext(stream)
    assert_equal((created.created, created.watch_id, created.canceled), (True, 7, False), "the response of a new watch")
    # A second watch with the same id is rejected, and the stream stays open.
    await outgoing.put(rpc.WatchRequest(create_request=create))
    twice = await anext(stream)
    assert_equal((twice.created, twice.canceled, twice.watch_id), (True, True, -1), "the response of an id in use")
    assert_equal(twice.cancel_reason, "mvcc: duplicate watch ID provided on the WatchStream", "its reason")
    # An idle watch gets a progress notification every 500 ms.
    notification = await anext(stream)
    assert_equal((len(notification.events), notification.watch_id), (0, 7), "a progress notification")
    assert notification.header.revision >= put.header.revision, "progress is behind an acknowledged write"
    await outgoing.put(rpc.WatchRequest(cancel_request=rpc.WatchCancelRequest(watch_id=7)))
    while not (last := await anext(stream)).canceled:
        assert_equal(len(last.events), 0, "the number of events")
    assert_equal((last.watch_id, last.cancel_reason), (7, ""), "a cancellation that was asked for")
    assert call.cancel(), "the stream was alive"
