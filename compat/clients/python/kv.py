"""Keys, ranges, transactions, refusals, compaction."""

import aetcd
from aetcd import rpc
from aetcd.utils import prefix_range_end
from fixture import assert_equal, refused

FUTURE = "etcdserver: mvcc: required revision is a future revision"
COMPACTED = "etcdserver: mvcc: required revision has been compacted"


async def keys(fixture):
    c = fixture.client
    assert_equal(await c.get(b"kv/none"), None, "a missing key")
    first = await c.put(b"kv/a", b"1")
    assert_equal(first.prev_kv, None, "an unrequested previous value")
    second = await c.put(b"kv/a", b"2", prev_kv=True)
    assert_equal(second.prev_kv.value, b"1", "the previous value")
    assert_equal(second.header.revision, first.header.revision + 1, "the next revision")
    got = await c.get(b"kv/a")
    assert_equal((got.value, got.version, got.lease), (b"2", 2, 0), "the stored key")
    assert_equal(
        (got.create_revision, got.mod_revision), (first.header.revision, second.header.revision), "its revisions"
    )
    # Binary data and empty values.
    await c.put(b"kv/\x00\xff", b"\xfe\x00")
    assert_equal((await c.get(b"kv/\x00\xff")).value, b"\xfe\x00", "a binary value")
    await c.put(b"kv/empty", b"")
    assert_equal((await c.get(b"kv/empty", serializable=True)).value, b"", "an empty value")

    # The client has no arguments for these options, so use the gRPC stub.
    kept = await c.kvstub.Put(rpc.PutRequest(key=b"kv/a", ignore_value=True, prev_kv=True))
    assert_equal(kept.prev_kv.version, 2, "the version before a put that ignores the value")
    got = await c.get(b"kv/a")
    assert_equal((got.value, got.version), (b"2", 3), "a put that ignores the value")
    past = await c.kvstub.Range(rpc.RangeRequest(key=b"kv/a", revision=first.header.revision))
    assert_equal((past.kvs[0].value, past.count), (b"1", 1), "the historical read")

    assert_equal(await c.replace(b"kv/a", b"1", b"9"), False, "a replacement with the wrong old value")
    assert_equal(await c.replace(b"kv/a", b"2", b"9"), True, "a replacement")
    deleted = await c.delete(b"kv/a", prev_kv=True)
    assert_equal((deleted.deleted, deleted.prev_kv.value), (1, b"9"), "a deletion")
    assert_equal(await c.delete(b"kv/a"), None, "deleting a missing key")
    whole = await c.delete_prefix(b"kv/", prev_kv=True)
    assert_equal([kv.key for kv in whole], [b"kv/\x00\xff", b"kv/empty"], "the deleted keys")
    assert_equal(bool(await c.delete_range(b"kv/", b"kv0")), False, "a range with nothing in it")


async def ranges(fixture):
    c = fixture.client
    revisions = []
    for key, value in [(b"range/a", b"3"), (b"range/b", b"1"), (b"range/c", b"2"), (b"range/a", b"3")]:
        revisions.append((await c.put(key, value)).header.revision)

    def key_names(kvs):
        return b" ".join(kv.key.removeprefix(b"range/") for kv in kvs)

    cases = [
        (None, "key", b"a b c"),
        ("ascend", "key", b"a b c"),
        ("descend", "key", b"c b a"),
        ("ascend", "value", b"b c a"),
        ("ascend", "create", b"a b c"),
        ("ascend", "mod", b"b c a"),
    ]
    for order, target, expected in cases:
        got = await c.get_prefix(b"range/", sort_order=order, sort_target=target)
        assert_equal(key_names(got), expected, f"{order} by {target}")
        assert_equal((got.count, got.more), (3, False), "the count")
    # The order of the keys at version 1 is unspecified.
    got = await c.get_prefix(b"range/", sort_order="descend", sort_target="version")
    assert_equal(got[0].key, b"range/a", "the key with the most versions")
    bare = await c.get_prefix(b"range/", keys_only=True)
    assert_equal([(kv.value, kv.version) for kv in bare], [(b"", 2), (b"", 1), (b"", 1)], "keys only")
    assert_equal(key_names(await c.get_range(b"range/b", b"range/c")), b"b", "a half-open range")
    assert len(await c.get_all(keys_only=True)) >= 3, "a full range has at least three keys"

    async def query(**options):
        return await c.kvstub.Range(rpc.RangeRequest(key=b"range/", range_end=prefix_range_end(b"range/"), **options))

    page = await query(limit=2)
    assert_equal((key_names(page.kvs), page.more, page.count), (b"a b", True, 3), "a page")
    page = await query(limit=3)
    assert_equal((key_names(page.kvs), page.more), (b"a b c", False), "the last page")
    counted = await query(count_only=True)
    assert_equal((len(counted.kvs), counted.count, counted.more), (0, 3, False), "a count alone")
    for options, expected in [
        ({"min_mod_revision": revisions[2]}, b"a c"),
        ({"max_mod_revision": revisions[2]}, b"b c"),
        ({"min_create_revision": revisions[1]}, b"b c"),
        ({"max_create_revision": revisions[1]}, b"a b"),
        ({"revision": revisions[1]}, b"a b"),
    ]:
        assert_equal(key_names((await query(**options)).kvs), expected, f"the range with {options}")


async def transactions(fixture):
    c = fixture.client
    t = c.transactions
    await c.put(b"txn/a", b"m")
    cases = [
        (lambda: t.value(b"txn/a") == b"m", True),
        (lambda: t.value(b"txn/a") > b"m", False),
        (lambda: t.value(b"txn/a") < b"n", True),
        (lambda: t.version(b"txn/a") == 1, True),
        (lambda: t.version(b"txn/none") == 0, True),
        (lambda: t.mod(b"txn/a") != 0, True),
        (lambda: t.create(b"txn/none") > 0, False),
        (lambda: t.value(b"txn/", prefix_range_end(b"txn/")) == b"m", True),
    ]
    for number, (compare, holds) in enumerate(cases):
        then = [t.get(b"txn/a")]
        succeeded, answers = await c.transaction(compare=[compare()], success=then, failure=[])
        assert_equal((succeeded, len(answers)), (holds, int(holds)), f"comparison {number}")

    inner = t.txn(
        compare=[t.version(b"txn/b") == 0], success=[t.put(b"txn/c", b"then")], failure=[t.put(b"txn/c", b"else")]
    )
    succeeded, answers = await c.transaction(
        compare=[],
        success=[t.put(b"txn/b", b"1"), t.get(b"txn/b"), t.delete(b"txn/a", prev_kv=True), inner],
        failure=[],
    )
    assert_equal(succeeded, True, "a transaction without comparisons")
    put, read, deletion, nested = answers
    revision = put.response_put.header.revision
    assert_equal((read[0][0], read[0][1].mod_revision), (b"1", revision), "a read of what the transaction put")
    assert_equal(deletion.response_delete_range.prev_kvs[0].value, b"m", "the deleted value")
    # Nested comparisons are evaluated before any write.
    assert_equal(nested.response_txn.succeeded, True, "the nested transaction")
    got = await c.get(b"txn/c")
    assert_equal((got.value, got.mod_revision), (b"then", revision), "the nested put")
    failed, answers = await c.transaction(
        compare=[t.version(b"txn/b") == 7], success=[t.delete(b"txn/b")], failure=[t.get(b"txn/b"), t.get(b"txn/none")]
    )
    assert_equal((failed, answers[0][0][0], answers[1]), (False, b"1", []), "the failure branch")
    # A read-only transaction creates no revision.
    assert_equal((await c.get(b"txn/b")).header.revision, revision, "the revision after reading")


async def refusals(fixture):
    c = fixture.client
    before = (await c.get_prefix(b"no")).header.revision
    invalid = aetcd.InvalidArgumentError
    await refused(c.put(b"", b"1"), "INVALID_ARGUMENT", "etcdserver: key is not provided", invalid)
    await refused(c.put(b"no", b"1", lease=77), "NOT_FOUND", "etcdserver: requested lease not found")
    await refused(c.revoke_lease(77), "NOT_FOUND", "etcdserver: requested lease not found")
    await refused(c.put(b"no", b"x" * 1_700_000), "INVALID_ARGUMENT", "etcdserver: request is too large", invalid)
    twice = [c.transactions.put(b"no", b"1"), c.transactions.put(b"no", b"2")]
    message = "etcdserver: duplicate key given in txn request"
    await refused(c.transaction(compare=[], success=twice, failure=[]), "INVALID_ARGUMENT", message, invalid)
    many = [c.transactions.put(b"no/%d" % number, b"1") for number in range(129)]
    message = "etcdserver: too many operations in txn request"
    await refused(c.transaction(compare=[], success=many, failure=[]), "INVALID_ARGUMENT", message, invalid)
    future = rpc.RangeRequest(key=b"no", revision=1 << 40)
    await refused(c.kvstub.Range(future), "OUT_OF_RANGE", FUTURE)
    given = rpc.PutRequest(key=b"no", value=b"1", ignore_value=True)
    await refused(c.kvstub.Put(given), "INVALID_ARGUMENT", "etcdserver: value is provided")
    absent = rpc.PutRequest(key=b"no", ignore_value=True)
    await refused(c.kvstub.Put(absent), "INVALID_ARGUMENT", "etcdserver: key not found")
    got = await c.get_prefix(b"no")
    assert_equal((len(got), got.header.revision), (0, before), "the state after rejected requests")


async def compaction(fixture):
    c = fixture.client
    first = (await c.put(b"compaction/a", b"1")).header.revision
    second = (await c.put(b"compaction/a", b"2")).header.revision
    await c.compact(second, physical=True)
    await refused(c.kvstub.Range(rpc.RangeRequest(key=b"compaction/a", revision=first)), "OUT_OF_RANGE", COMPACTED)
    await refused(c.compact(second), "OUT_OF_RANGE", COMPACTED)
    await refused(c.compact(second + 1000), "OUT_OF_RANGE", FUTURE)
    at = await c.kvstub.Range(rpc.RangeRequest(key=b"compaction/a", revision=second))
    assert_equal(at.kvs[0].value, b"2", "the value at the compacted revision")
