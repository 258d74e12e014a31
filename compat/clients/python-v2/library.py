"""python-etcd's client and lock."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from urllib.parse import urlsplit

import etcd

from fixture import REQUEST_TIMEOUT, Fixture, assert_equal


def connect(fixture: Fixture, index: int = 0, allow_reconnect: bool = False) -> etcd.Client:
    """A client of one member."""
    url = urlsplit(fixture.endpoints[index])
    return etcd.Client(
        host=url.hostname,
        port=url.port,
        protocol=url.scheme,
        ca_cert=fixture.files[0],
        cert=tuple(fixture.files[1:]),
        read_timeout=REQUEST_TIMEOUT,
        allow_reconnect=allow_reconnect,
    )


def assert_raises(expected: type[Exception], call: Callable[[], object]) -> None:
    try:
        result = call()
    except expected:
        return
    raise AssertionError(f"the call returned {result!r} and should raise {expected.__name__}")


def assert_result(result: etcd.EtcdResult, action: str, key: str, value: str | None) -> None:
    assert_equal((result.action, result.key, result.value), (action, key, value), "the result")


def keys(fixture: Fixture) -> None:
    client = connect(fixture)
    assert_equal("/keys/a" in client, False, "whether the key exists")
    assert_raises(etcd.EtcdKeyNotFound, lambda: client.write("/keys/a", "0", prevExist=True))
    created = client.write("/keys/a", "1 & ä", prevExist=False)
    assert_equal((created.newKey, created.etcd_index), (True, created.modifiedIndex), "the new key")
    assert_raises(etcd.EtcdAlreadyExist, lambda: client.write("/keys/a", "2", prevExist=False))
    assert_result(connect(fixture, 1).read("/keys/a", quorum=True), "get", "/keys/a", "1 & ä")

    created.value = "2"
    assert_result(client.update(created), "compareAndSwap", "/keys/a", "2")
    assert_raises(etcd.EtcdCompareFailed, lambda: client.update(created))
    assert_result(client.test_and_set("/keys/a", "3", "2"), "compareAndSwap", "/keys/a", "3")
    assert_equal(client.set("/keys/a", "4").newKey, False, "whether a replaced key is new")
    assert_raises(etcd.EtcdCompareFailed, lambda: client.delete("/keys/a", prevValue="3"))
    assert_equal(client.pop("/keys/a", prevValue="4").value, "4", "the deleted value")


def directories(fixture: Fixture) -> None:
    client = connect(fixture)
    assert_equal(client.write("/d/empty", None, dir=True).dir, True, "whether the node is a directory")
    queue = [client.write("/d/queue", number, append=True).key for number in range(3)]
    leaves = client.read("/d", recursive=True, sorted=True).leaves
    assert_equal([leaf.key for leaf in leaves], ["/d/empty", *queue], "the leaves")
    assert_raises(etcd.EtcdNotFile, lambda: client.write("/d", "1"))
    assert_raises(etcd.EtcdNotDir, lambda: client.write(f"{queue[0]}/a", "1"))
    assert_raises(etcd.EtcdDirNotEmpty, lambda: client.delete("/d", dir=True))
    client.delete("/d", recursive=True)
    assert_equal(queue[0] in client, False, "whether a key of the deleted directory exists")


def watches(fixture: Fixture) -> None:
    client, other = connect(fixture), connect(fixture, 1)
    first = client.write("/w/a", "1").modifiedIndex
    assert_result(other.watch("/w/a", index=first), "set", "/w/a", "1")
    assert_raises(etcd.EtcdWatchTimedOut, lambda: other.watch("/w/a", timeout=0.2))
    with ThreadPoolExecutor() as pool:
        events = pool.submit(list, islice(other.eternal_watch("/w", index=first + 1, recursive=True), 3))
        client.write("/w/d/b", "2")
        client.write("/w/a", "3", prevExist=True)
        client.delete("/w/a")
    seen = [(event.action, event.key, event.value) for event in events.result()]
    assert_equal(seen, [("set", "/w/d/b", "2"), ("update", "/w/a", "3"), ("delete", "/w/a", None)], "the events")


def expiry(fixture: Fixture) -> None:
    client = connect(fixture)
    assert 590 < client.write("/ttl", "1", ttl=600).ttl <= 600, "the TTL is reported"
    refreshed = client.refresh("/ttl", ttl=1)
    assert_result(refreshed, "update", "/ttl", "1")
    assert_result(client.watch("/ttl", index=refreshed.modifiedIndex + 1), "expire", "/ttl", None)
    assert_equal("/ttl" in client, False, "whether the expired key exists")


def locks(fixture: Fixture) -> None:
    """Increments without a comparison lose no update under the lock."""
    workers, turns = 6, 5

    def contend(worker: int) -> None:
        client = connect(fixture, worker % 3)
        for _ in range(turns):
            with etcd.Lock(client, "counter"):
                client.write("/counter", int(client.read("/counter", quorum=True).value) + 1)

    connect(fixture).write("/counter", 0)
    with ThreadPoolExecutor(workers) as pool:
        list(pool.map(contend, range(workers)))
    assert_equal(connect(fixture).read("/counter", quorum=True).value, str(workers * turns), "the counter")


def dead_holder(fixture: Fixture) -> None:
    """A lock that is not renewed passes to the next contender."""
    holder, waiter = (etcd.Lock(connect(fixture, index), "dead") for index in range(2))
    assert_equal(holder.acquire(lock_ttl=600), True, "the first attempt")
    assert_equal(waiter.acquire(blocking=False), False, "an attempt to take a held lock")
    started = time.monotonic()
    holder.client.set(holder.lock_key, holder.uuid, ttl=1)
    assert_equal(waiter.acquire(), True, "the wait for the lock")
    assert time.monotonic() - started >= 1, "a lock does not expire early"


def compacted_holder(fixture: Fixture) -> None:
    """A compaction of API version 3 does not refuse the wait that a contender sends."""
    holder = etcd.Lock(connect(fixture), "compacted")
    assert_equal(holder.acquire(lock_ttl=600), True, "the first attempt")
    index = holder.client.read(holder.lock_key).modifiedIndex + 1
    gateway = fixture.client(1)
    written = gateway.post(gateway.get_url("/kv/put"), json={"key": "YQ=="})
    gateway.post(gateway.get_url("/kv/compaction"), json={"revision": written["header"]["revision"]})
    holder.release()
    assert_result(connect(fixture, 1).watch(holder.lock_key, index=index), "delete", holder.lock_key, None)


def members(fixture: Fixture) -> None:
    index = fixture.leader()
    leader, follower = connect(fixture, index), connect(fixture, (index + 1) % 3)
    assert_equal(sorted(follower.machines), sorted(fixture.endpoints), "the machines")
    names = {member["name"]: member["clientURLs"] for member in follower.members.values()}
    assert_equal(names, {f"m{number}": [url] for number, url in enumerate(fixture.endpoints, 1)}, "the members")
    assert_equal(follower.leader["clientURLs"], [fixture.endpoints[index]], "the leader")
    assert_equal((leader.stats["state"], follower.stats["state"]), ("StateLeader", "StateFollower"), "the states")
    stats = leader.leader_stats
    assert_equal({stats["leader"], *stats["followers"]}, set(leader.members), "the ids in the leader's statistics")
    assert leader.store_stats["setsSuccess"] > 0, "sets are counted"
