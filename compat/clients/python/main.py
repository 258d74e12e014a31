"""Tests Python's aetcd against three members.

Each part is a test case. All but the last, which kills the leader, leave the cluster usable. The assertions hold for
etcd and for any compatible server.
"""

import asyncio
import sys
import time
import traceback

import concurrency
import kv
import lease
import loss
import maintenance
import watch
from fixture import Fixture

# The slowest part takes about five seconds.
PART_TIMEOUT = 40
# The exit code when all failures are timeouts.
EXIT_TIMEOUT = 75

PARTS = [
    ("kv", kv.keys),
    ("ranges", kv.ranges),
    ("txn", kv.transactions),
    ("refusals", kv.refusals),
    ("compaction", kv.compaction),
    ("watch", watch.live),
    ("watch-history", watch.history),
    ("watch-progress", watch.progress),
    ("lease", lease.leases),
    ("mutex", concurrency.locks),
    ("maintenance", maintenance.members),
    ("loss", loss.leader_dies),  # kills a member, so it must run last
]


async def main():
    fixture = Fixture.from_environment()
    failed = timed_out = 0
    for name, part in PARTS:
        started = time.monotonic()
        try:
            await asyncio.wait_for(part(fixture), PART_TIMEOUT)
            print(f"ok {name} ({(time.monotonic() - started) * 1000:.0f} ms)", flush=True)
        except Exception as error:
            failed += 1
            timed_out += time.monotonic() - started >= PART_TIMEOUT
            print(f"FAILED {name}: {type(error).__name__}: {error}", flush=True)
            traceback.print_exc()
    await fixture.client.close()
    if failed > 0:
        print(f"{failed} of {len(PARTS)} parts failed, {timed_out} of them timed out", flush=True)
        sys.exit(EXIT_TIMEOUT if timed_out == failed else 1)


asyncio.run(main())
