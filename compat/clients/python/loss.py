"""Kills the leader while a writer and a watcher are connected to it."""

import asyncio
import os
import signal

import aetcd
from fixture import assert_equal, client_of

NUMBERS = 30
# The timeout of one attempt, in seconds.
ATTEMPT_TIMEOUT = 1.5


async def leader_dies(fixture):
    first = await fixture.leader()
    rotated = fixture.endpoints[first:] + fixture.endpoints[:first]
    async with client_of(rotated) as c:
        lease = await c.lease(30)
        await c.put(b"loss/number", b"-1")
        start = (await c.put(b"loss/leased", b"1", lease=lease)).header
        first_member = start.member_id

        async def write():
            for number in range(NUMBERS):
                if number == NUMBERS // 3:
                    os.kill(fixture.pids[first], signal.SIGKILL)
                await retry(c, lambda: count(c, number))

        writer = asyncio.create_task(write())
        # Every number must arrive once, in order. The client drops its watches on disconnect, so this loop resumes
        # after the last revision received.
        expected, revision, broken = 0, start.revision, 0
        while expected < NUMBERS:
            try:
                async for event in await asyncio.wait_for(
                    c.watch(b"loss/number", start_revision=revision + 1), ATTEMPT_TIMEOUT
                ):
                    assert event.kv.mod_revision > revision, f"revision {event.kv.mod_revision} after {revision}"
                    revision = event.kv.mod_revision
                    assert_equal(int(event.kv.value), expected, "the watched number")
                    expected += 1
                    if expected == NUMBERS:
                        break
            except (aetcd.ClientError, asyncio.TimeoutError):
                broken += 1
        await writer
        assert broken > 0, "the watch was at the member that was killed"
        last = await c.get(b"loss/number")
        assert last.header.member_id != first_member, "another member answers"
        assert last.header.raft_term > start.raft_term, "the leader has changed"
        # The lease survives the leader change.
        assert_equal((await retry(c, lease.refresh)).TTL, 30, "a renewal by the new leader")
        assert_equal((await c.get(b"loss/leased")).lease, lease.id, "the key of a lease")


async def count(client, number):
    """Writes the number if the key holds its predecessor. An attempt whose response was lost may have been applied,
    or be applied later. The comparison makes the duplicate a no-op."""
    t = client.transactions
    written, answers = await client.transaction(
        compare=[t.value(b"loss/number") == b"%d" % (number - 1)],
        success=[t.put(b"loss/number", b"%d" % number)],
        failure=[t.get(b"loss/number")],
    )
    if not written:
        assert_equal(int(answers[0][0][0]), number, "the number that an earlier attempt wrote")


async def retry(client, attempt):
    """Retries until the attempt succeeds."""
    while True:
        try:
            return await asyncio.wait_for(attempt(), ATTEMPT_TIMEOUT)
        except (aetcd.ClientError, asyncio.TimeoutError):
            await client.channel.channel_ready()
