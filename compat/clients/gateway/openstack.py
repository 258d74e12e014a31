"""What OpenStack does with etcd3gw: keys, transactions, leases, locks."""

import json
import threading
import time

from etcd3gw import exceptions
from etcd3gw.utils import _encode as encoded
from fixture import assert_equal, wait_until

CONTENDERS = 3
TURNS = 3


def keys(fixture):
    c = fixture.client()
    assert_equal(c.api_path, "/v3/", "the path that the client finds by the version")
    assert_equal(len(c.members()), 3, "the number of members")
    assert_equal(c.get("kv/none"), [], "a missing key")
    c.put("kv/a", "1")
    c.put("kv/a", "2")
    ((value, got),) = c.get("kv/a", metadata=True)
    assert_equal((value, got["key"], got["version"]), (b"2", b"kv/a", "2"), "the stored key")
    assert_equal(int(got["mod_revision"]) - int(got["create_revision"]), 1, "the revisions between two puts")
    assert "lease" not in got, "a key without a lease has no lease field"
    # Binary data and empty values.
    c.put(b"kv/\x00\xff", b"\xfe\x00")
    assert_equal(c.get(b"kv/\x00\xff"), [b"\xfe\x00"], "a binary value")
    c.put("kv/empty", "")
    assert_equal(c.get("kv/empty"), [b""], "an empty value")
    assert_equal(c.create("kv/new", "1"), True, "the creation of a key")
    assert_equal(c.create("kv/new", "2"), False, "the creation of an existing key")
    assert_equal(c.replace("kv/new", "2", "3"), False, "the replacement of another value")
    assert_equal(c.replace("kv/new", "1", "3"), True, "a replacement")
    assert_equal(c.get("kv/new"), [b"3"], "the replaced value")
    assert_equal(c.delete("kv/new"), True, "a deletion")
    assert_equal(c.delete("kv/new"), False, "deleting a missing key")
    assert_equal(c.delete_prefix("kv/"), True, "a prefix deletion")
    assert_equal(c.get_prefix("kv/"), [], "the remaining keys")


def ranges(fixture):
    c = fixture.client()
    for key, value in [("range/a", "3"), ("range/b", "1"), ("range/c", "2"), ("range/a", "3")]:
        c.put(key, value)

    def key_names(found):
        return b" ".join(item["key"].removeprefix(b"range/") for _, item in found)

    cases = [
        (None, None, b"a b c"),
        ("descend", "key", b"c b a"),
        ("ascend", "value", b"b c a"),
        ("ascend", "create", b"a b c"),
        ("ascend", "mod", b"b c a"),
    ]
    for order, target, expected in cases:
        assert_equal(
            key_names(c.get_prefix("range/", sort_order=order, sort_target=target)), expected, f"{order} by {target}"
        )

    def query(**options):
        return key_names(c.get("range/", metadata=True, range_end="range0", **options))

    revision = int(c.get("range/c", metadata=True)[0][1]["mod_revision"])
    assert_equal(query(limit=2), b"a b", "a page")
    assert_equal(query(revision=revision - 1), b"a b", "the historical read")
    assert_equal(query(min_mod_revision=revision), b"a c", "the result with min_mod_revision")
    assert_equal(
        query(max_create_revision=revision - 1, serializable=True), b"a b", "the result with max_create_revision"
    )
    bare = c.get("range/", metadata=True, range_end="range0", keys_only=True)
    assert_equal([(value, item["version"]) for value, item in bare], [(b"", "2"), (b"", "1"), (b"", "1")], "keys only")
    assert_equal(c.get("range/", range_end="range0", count_only=True), [], "a count without keys")
    assert len(c.get_all()) >= 3, "a full range has at least three keys"


def transactions(fixture):
    """The client returns the server's response unchanged."""
    c = fixture.client()
    key, other = encoded("txn/a"), encoded("txn/b")
    c.put("txn/a", "m")
    # Integers may be JSON numbers or strings. Field names may be snake_case or camelCase.
    cases = [
        ({"target": "VALUE", "result": "EQUAL", "value": encoded("m")}, True),
        ({"target": "VALUE", "result": "GREATER", "value": encoded("m")}, False),
        ({"target": "VERSION", "result": "LESS", "version": 2}, True),
        ({"target": "VERSION", "version": "1"}, True),
        ({"target": "MOD", "result": "NOT_EQUAL", "mod_revision": "0"}, True),
        ({"target": "MOD", "result": "NOT_EQUAL", "modRevision": 0}, True),
        ({"target": "CREATE", "result": "EQUAL", "create_revision": 0}, False),
        ({"target": 0, "result": 0, "version": 1}, True),
        ({"target": "LEASE", "lease": 0}, True),
    ]
    for number, (compare, holds) in enumerate(cases):
        result = c.transaction({"compare": [compare | {"key": key}], "success": [{"request_range": {"key": key}}]})
        assert_equal(result.get("succeeded", False), holds, f"comparison {number}")
        assert_equal(len(result.get("responses", [])), int(holds), f"the responses of comparison {number}")

    inner = {"compare": [{"key": other, "target": "VERSION", "version": 0}], "success": [put(encoded("txn/c"), "then")]}
    result = c.transaction(
        {
            "success": [
                put(other, "1"),
                {"request_range": {"key": other}},
                {"request_delete_range": {"key": key, "prev_kv": True}},
                {"request_txn": inner},
            ]
        }
    )
    revision = result["header"]["revision"]
    assert_equal(result["succeeded"], True, "a transaction without comparisons")
    written, read, deletion, nested = result["responses"]
    assert_equal(written["response_put"], {"header": {"revision": revision}}, "the response to a put")
    assert_equal(
        (read["response_range"]["count"], read["response_range"]["kvs"][0]["mod_revision"]),
        ("1", revision),
        "a read of it",
    )
    assert_equal(deletion["response_delete_range"]["deleted"], "1", "the number of deletions")
    assert_equal(deletion["response_delete_range"]["prev_kvs"][0]["value"], encoded("m"), "the deleted value")
    assert_equal(nested["response_txn"]["succeeded"], True, "the nested transaction")
    assert_equal(c.get("txn/c"), [b"then"], "the nested put")


def put(key, value, **fields):
    """A put of a transaction."""
    return {"request_put": {"key": key, "value": encoded(value)} | fields}


def refusals(fixture):
    c = fixture.client()
    before = c.status()["header"]["revision"]
    malformed = {"compare": [{"key": encoded("no"), "target": "VERSION", "version": "x"}]}
    cases = [
        ("/kv/put", {"value": encoded("1")}, 3, "etcdserver: key is not provided"),
        ("/kv/put", {"key": encoded("no"), "lease": 77}, 5, "etcdserver: requested lease not found"),
        ("/kv/put", {"key": encoded("no"), "value": encoded("x" * 1_700_000)}, 3, "etcdserver: request is too large"),
        (
            "/kv/range",
            {"key": encoded("no"), "revision": 1 << 40},
            11,
            "etcdserver: mvcc: required revision is a future revision",
        ),
        ("/kv/txn", {"success": [put(encoded("no"), "1")] * 2}, 3, "etcdserver: duplicate key given in txn request"),
        ("/kv/lease/revoke", {"ID": 77}, 5, "etcdserver: requested lease not found"),
        # The messages for malformed requests differ between releases.
        ("/kv/put", {"key": "*"}, 3, None),
        ("/kv/txn", malformed, 3, None),
    ]
    for path, payload, code, message in cases:
        try:
            answer = c.post(c.get_url(path), json=payload)
        except exceptions.Etcd3Exception as error:
            body = json.loads(error.detail_text)
            assert_equal(body["code"], code, f"the code of {path} with {str(payload)[:60]}")
            assert message in (None, body["message"]), f"{body['message']!r} should be {message!r}"
            continue
        raise AssertionError(f"{path} is not refused for {str(payload)[:60]}, got {answer!r}")
    assert_equal(c.status()["header"]["revision"], before, "the revision after refused requests")


def leases(fixture):
    c = fixture.client()
    lease = c.lease(ttl=20)
    assert_equal(c.put("lease/a", "1", lease=lease), True, "a put with a lease")
    assert_equal(c.create("lease/b", "1", lease=lease), True, "a creation with a lease")
    assert_equal(sorted(lease.keys()), [b"lease/a", b"lease/b"], "the keys of the lease")
    assert_equal(c.get("lease/a", metadata=True)[0][1]["lease"], str(lease.id), "the lease of the key")
    assert 0 < lease.ttl() <= 20, "the remaining TTL is in range"
    assert_equal(lease.refresh(), 20, "the TTL after a renewal")
    assert_equal(lease.revoke(), True, "a revocation")
    assert_equal(c.get_prefix("lease/"), [], "the keys of a revoked lease")
    assert_equal(lease.refresh(), -1, "the renewal of a revoked lease")
    assert_equal(lease.ttl(), -1, "the time left of a revoked lease")

    started = time.monotonic()
    c.put("lease/brief", "1", lease=c.lease(ttl=3))
    wait_until(lambda: not c.get("lease/brief"), "the lease expiry")
    assert time.monotonic() - started >= 3, "a lease does not expire early"


def locks(fixture):
    """The library's locks do not wait: a refused caller tries again."""
    inside, most, errors = 0, 0, []

    def contend(number):
        nonlocal inside, most
        try:
            c = fixture.client(number)
            for _ in range(TURNS):
                lock = c.lock("mutex", ttl=20)
                wait_until(lock.acquire, "a lock held by others in turn", 30)
                inside += 1
                most = max(most, inside)
                assert_equal(lock.is_acquired(), True, "whether the holder holds the lock")
                assert_equal(lock.refresh(), 20, "the renewal of a lock")
                inside -= 1
                assert_equal(lock.release(), True, "a release")
        except Exception as error:
            errors.append(error)

    contenders = [threading.Thread(target=contend, args=(number,)) for number in range(CONTENDERS)]
    for one in contenders:
        one.start()
    for one in contenders:
        one.join()
    assert_equal((errors, most), ([], 1), "the errors, and how many held the lock at once")
    held, other = fixture.client(0).lock("mutex", ttl=20), fixture.client(1).lock("mutex", ttl=20)
    with held:
        assert_equal((other.acquire(), other.release()), (False, False), "a lock held by another")
    assert_equal(other.acquire(), True, "a lock that was released")
    assert_equal(other.release(), True, "its release")
