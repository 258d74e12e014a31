"""Both clients while etcd's leader is killed."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor

from fixture import Fixture, assert_equal, wait_until
from library import assert_result, connect
from patroni_class import wait_for
from patroni_loss import renew
from patroni_v2 import node


def leader_dies(fixture: Fixture) -> None:
    """All clients use the member that is killed. Two of them wait for a change."""
    index = fixture.leader()
    writer, watcher = (connect(fixture, index, allow_reconnect=True) for _ in range(2))
    one, other = node(fixture, "one", "loss", index), node(fixture, "other", "loss", index)
    assert_equal(one.attempt_to_acquire_leader(), True, "the leader")
    cluster = wait_for(other, lambda c: c.leader, "the leader")
    start = writer.write("/loss", "before").modifiedIndex

    with ThreadPoolExecutor() as pool:
        event = pool.submit(watcher.watch, "/loss", index=start + 1, timeout=30)
        replica = pool.submit(other.watch, cluster.leader.version, 30)
        wait_until(lambda: writer.store_stats["watchers"] >= 2, "both waits")
        os.kill(fixture.pids[index], signal.SIGKILL)

        for position in range(1, 6):
            renew(one, cluster, position)
        assert_result(writer.write("/loss", "after"), "set", "/loss", "after")
        assert_result(event.result(), "set", "/loss", "after")
        # Patroni treats a broken connection as the end of the wait, and reads the cluster again.
        replica.result()

    assert_equal(one.touch_member({"role": "primary"}), True, "a member's key")
    after = wait_for(other, lambda c: c.members, "what is written after the loss")
    assert_equal((after.leader.name, after.status.last_lsn), ("one", 5), "the leader and its position")
    assert_equal(other.attempt_to_acquire_leader(), False, "an attempt to take a held leader key")
    assert writer.leader["clientURLs"] != [fixture.endpoints[index]], "another member leads"
