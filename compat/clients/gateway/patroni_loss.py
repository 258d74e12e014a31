"""Patroni while etcd members are added, paused and killed."""

import os
import signal
import socket
from pathlib import Path

from etcd3gw import exceptions
from fixture import assert_equal, wait_until
from patroni.exceptions import DCSError
from patroni_class import node, wait_for


def topology(fixture):
    """From one address the client learns the others."""
    one = node(fixture, "one", "topology", hosts=fixture.endpoints[:1])
    assert_equal(sorted(one._client.machines_cache), sorted(fixture.endpoints), "the addresses learned from one member")
    # A member that has not started has no client URLs yet. It never starts: its
    # address is held here, and refuses connections.
    client = fixture.client()
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        scheme = fixture.endpoints[0].split(":")[0]
        new = {"peerURLs": [f"{scheme}://127.0.0.1:{held.getsockname()[1]}"], "isLearner": True}

        def add():
            try:
                return client.post(client.get_url("/cluster/member/add"), json=new)["member"]
            except exceptions.ConnectionFailedError:
                return None  # Members must have been connected for five seconds.

        added = wait_until(add, "a new member")
        try:
            assert_equal((added["isLearner"], added.get("clientURLs")), (True, None), "the new member")
            assert_equal(len(client.members()), 4, "the number of members")
            assert_equal(one._client._refresh_machines_cache(), False, "whether the addresses have changed")
            assert_equal(sorted(one._client.machines_cache), sorted(fixture.endpoints), "the addresses")
        finally:
            client.post(client.get_url("/cluster/member/remove"), json={"ID": added["ID"]})


def renew(one, cluster, position):
    """Renews the leader key, retrying until an etcd member responds."""

    def renewed():
        try:
            # Patroni ignores a failed write of the position, and repeats it in its next cycle.
            return one.update_leader(cluster, position) and one._last_status.get("optime") == position
        except DCSError:
            return False  # No member has answered in time.

    wait_until(renewed, "a renewal by another member", 20)


def is_stopped(pid):
    """Whether SIGSTOP has taken effect. Until then, the member may still respond."""
    return "State:\tT" in Path(f"/proc/{pid}/status").read_text()


def silent_member(fixture):
    """The member in use accepts connections and does not answer."""
    one = node(fixture, "one", "silence")
    assert_equal(bool(one.attempt_to_acquire_leader()), True, "the leader")
    cluster = wait_for(one, lambda c: c.leader, "the leader")
    index = fixture.endpoints.index(one._client._base_uri)
    os.kill(fixture.pids[index], signal.SIGSTOP)
    try:
        wait_until(lambda: is_stopped(fixture.pids[index]), "the pause of the member")
        renew(one, cluster, 2000)
        assert one._client._base_uri != fixture.endpoints[index], "another member answers"
        wait_for(one, lambda c: c.status.last_lsn == 2000, "the position, by a new watch")
    finally:
        os.kill(fixture.pids[index], signal.SIGCONT)

    def has_caught_up():
        try:
            return fixture.client(index).get("silence") == []
        except exceptions.Etcd3Exception:
            return False  # A former leader fails the reads that it accepts before it steps down.

    wait_until(has_caught_up, "a linearizable read from the resumed member", 20)


def leader_dies(fixture):
    """etcd's leader, which both nodes use, is killed."""
    index = fixture.leader()
    one, other = node(fixture, "one", "loss"), node(fixture, "other", "loss")
    for each in (one, other):
        each._client.set_base_uri(fixture.endpoints[index])
        each.touch_member({"role": "replica"})
    assert_equal(bool(one.attempt_to_acquire_leader()), True, "the leader")
    cluster = wait_for(other, lambda c: c.leader and len(c.members) == 2, "the leader")
    os.kill(fixture.pids[index], signal.SIGKILL)
    for position in range(1, 6):
        renew(one, cluster, position)
    assert_equal(one.touch_member({"role": "primary"}), True, "a member's key")
    after = wait_for(other, lambda c: c.status.last_lsn == 5, "what is written after the loss")
    assert_equal((after.leader.name, after.leader.session), ("one", one._lease), "the leader has kept its lease")
    assert_equal(bool(other.attempt_to_acquire_leader()), False, "an attempt to take a held leader key")
