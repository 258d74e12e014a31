"""Leases: grant, renewal, inspection, expiry and revocation."""

import aetcd
import watch
from aetcd import rpc
from fixture import assert_equal, refused

NOT_FOUND = "etcdserver: requested lease not found"


async def leases(fixture):
    c = fixture.client
    kept = await c.lease(20, lease_id=4711)
    assert_equal((kept.id, kept.ttl), (4711, 20), "the granted lease")
    try:
        await c.lease(20, lease_id=4711)
        raise AssertionError("one lease is granted twice")
    except aetcd.DuplicateLeaseError:
        pass
    short_lease = await c.lease(3)
    gone = await c.watch_prefix(b"lease/", kind=aetcd.EventKind.DELETE)
    seen = aiter(gone)
    for key, lease in [(b"lease/b", short_lease), (b"lease/a", short_lease), (b"lease/kept", kept)]:
        await c.put(key, b"1", lease=lease)
    assert_equal((await c.get(b"lease/kept")).lease, 4711, "the lease of a key")
    renewal = await kept.refresh()
    assert_equal((renewal.ID, renewal.TTL), (4711, 20), "a renewal")

    # The unrenewed lease expires. Both keys are deleted in one revision, in key order.
    first = await anext(seen)
    await kept.refresh()
    second = await anext(seen)
    assert_equal(
        [watch.format_event(one) for one in (first, second)],
        ["DELETE lease/a=", "DELETE lease/b="],
        "the deletion on lease expiry",
    )
    assert_equal(first.kv.mod_revision, second.kv.mod_revision, "the revision of the lease expiry")
    assert_equal(await short_lease.remaining_ttl(), -1, "the TTL of an expired lease")

    assert_equal(await kept.granted_ttl(), 20, "the granted TTL")
    assert 0 < await kept.remaining_ttl() <= 20, "the remaining TTL is in range"
    assert_equal(list(await kept.keys()), [b"lease/kept"], "the keys of the lease")
    listed = await c.leasestub.LeaseLeases(rpc.LeaseLeasesRequest())
    assert 4711 in [lease.ID for lease in listed.leases], "the list holds the lease"

    # A put without a lease detaches the key, unless ignore_lease is set.
    await c.kvstub.Put(rpc.PutRequest(key=b"lease/kept", value=b"2", ignore_lease=True))
    assert_equal((await c.get(b"lease/kept")).lease, 4711, "the lease after a put that ignores it")
    await c.put(b"lease/free", b"1", lease=kept)
    await c.put(b"lease/free", b"2")
    await kept.revoke()
    assert_equal(await watch.events(seen, 1), ["DELETE lease/kept="], "the deletion on revocation")
    assert_equal((await c.get(b"lease/free")).value, b"2", "a detached key")
    await refused(kept.revoke(), "NOT_FOUND", NOT_FOUND)
    # Renewing a revoked lease returns TTL 0.
    assert_equal((await kept.refresh()).TTL, 0, "the renewal of a revoked lease")
    await gone.cancel()
