"""Member list, status, hashes, alarms and leadership transfer."""

from aetcd import rpc
from fixture import SCHEME, assert_equal, client_of, refused


async def members(fixture):
    c = fixture.client
    revision = (await c.put(b"maintenance/a", b"1")).header.revision
    listed = [member async for member in c.members()]
    assert_equal(len(listed), len(fixture.endpoints), "the number of members")
    urls = sorted(url for member in listed for url in member.client_urls)
    assert_equal(urls, sorted(SCHEME + endpoint for endpoint in fixture.endpoints), "the client URLs")
    assert_equal(sorted(member.name for member in listed), ["m1", "m2", "m3"], "the names")
    assert_equal([alarm async for alarm in c.list_alarms()], [], "the alarms")
    await fixture.settle()
    hashes, leaders, ids = set(), set(), set()
    for endpoint in fixture.endpoints:
        async with client_of([endpoint]) as single:
            status = await single.status()
            assert status.version and status.db_size > 0 and status.raft_term > 0 and status.raft_index > 0, vars(
                status
            )
            leaders.add(status.leader.id)
            ids.add((await single.get(b"maintenance/a", serializable=True)).header.member_id)
            hashed = await single.maintenancestub.HashKV(rpc.HashKVRequest(revision=revision))
            hashes.add((hashed.hash, hashed.compact_revision))
            assert await single.hash() > 0, "the store hash is nonzero"
    assert_equal((len(hashes), len(leaders)), (1, 1), "the number of hashes and of leaders")
    assert_equal(ids, {member.id for member in listed}, "the ids")

    # Only the leader accepts MoveLeader, and the target becomes leader.
    old = await fixture.leader()
    target = (old + 1) % len(fixture.endpoints)
    async with client_of([fixture.endpoints[target]]) as follower, client_of([fixture.endpoints[old]]) as leading:
        status = await follower.maintenancestub.Status(rpc.StatusRequest())
        move = rpc.MoveLeaderRequest(targetID=status.header.member_id)
        await refused(follower.maintenancestub.MoveLeader(move), "FAILED_PRECONDITION", "etcdserver: not leader")
        await leading.maintenancestub.MoveLeader(move)
    assert_equal(await fixture.leader(), target, "the leader after the move")
    await c.put(b"maintenance/a", b"2")
