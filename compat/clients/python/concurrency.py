"""The client-side lock: a leased key that only one contender can create."""

import asyncio

from fixture import assert_equal, client_of

CONTENDERS = 3
TURNS = 3


async def locks(fixture):
    inside = 0

    async def contend(number):
        nonlocal inside
        # Each contender has its own connection and prefers a different member.
        rotated = fixture.endpoints[number:] + fixture.endpoints[:number]
        async with client_of(rotated) as c:
            for _ in range(TURNS):
                lock = c.lock(b"mutex", ttl=20)
                assert_equal(await lock.acquire(timeout=30), True, "a lock that was waited for")
                inside += 1
                assert_equal(inside, 1, "the number of lock holders")
                assert_equal(await lock.is_acquired(), True, "the holder's is_acquired")
                assert await lock.refresh(), "the lease of the lock is renewed"
                t = c.transactions
                fenced, _ = await c.transaction(
                    compare=[t.create(b"mutex") == lock.revision], success=[t.put(b"fenced", b"1")], failure=[]
                )
                assert_equal(fenced, True, "a write that only the holder may do")
                inside -= 1
                assert_equal(await lock.release(), True, "a release")

    await asyncio.gather(*(contend(number) for number in range(CONTENDERS)))
    assert_equal((await fixture.client.get(b"fenced")).version, CONTENDERS * TURNS, "the number of fenced writes")
    # Acquiring a held lock with a zero timeout fails.
    held, other = fixture.client.lock(b"mutex", ttl=20), fixture.client.lock(b"mutex", ttl=20)
    async with held:
        assert_equal(await other.acquire(timeout=0), False, "a lock that another holds")
        assert_equal(await other.release(), False, "a release by another")
