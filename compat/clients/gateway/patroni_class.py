"""Patroni's class for etcd, driven as its HA loop does, without a PostgreSQL."""

import json
import time

from fixture import assert_equal, wait_until
from patroni.dcs.etcd3 import Etcd3
from patroni.exceptions import DCSError
from patroni.postgresql.mpp import Null


def node(fixture, name, scope, hosts=None, ttl=30, dcs=Etcd3, **options):
    """The object that one Patroni node uses for the cluster `scope`."""
    config = {
        "hosts": ",".join(one.split("//")[1] for one in hosts or fixture.endpoints),
        "protocol": fixture.endpoints[0].split(":")[0],
        "name": name,
        "scope": scope,
        "ttl": ttl,
        "loop_wait": 10,
        "retry_timeout": 6,
    }
    return dcs(config | options | dict(zip(["cacert", "cert", "key"], fixture.files)), Null())


def wait_for(one, condition, what):
    """Waits until the node's copy of the cluster, which a watch updates, fulfils a condition; returns the copy."""

    def found():
        try:
            cluster = one.get_cluster()
        except DCSError:
            return []  # The watch is reconnecting. Patroni retries in its next cycle too.
        # An empty cluster is false.
        return [cluster] if condition(cluster) else []

    return wait_until(found, what)[0]


def keys(fixture):
    one, other = node(fixture, "one", "keys"), node(fixture, "other", "keys")
    assert_equal(bool(one.initialize(create_new=True, sysid="")), True, "the initialisation")
    assert_equal(bool(other.initialize(create_new=True, sysid="")), False, "a second initialisation")
    assert_equal(bool(one.initialize(create_new=False, sysid="7313")), True, "the system's identifier")
    assert_equal(
        wait_for(other, lambda c: c.initialize, "the initialisation").initialize,
        "7313",
        "the identifier in the other copy",
    )

    assert_equal(one.set_config_value(json.dumps({"ttl": 30})), True, "the configuration")
    config = wait_for(one, lambda c: c.config, "the configuration").config
    assert_equal(one.set_config_value(json.dumps({"ttl": 40}), config.version), True, "a change of the configuration")
    assert_equal(
        one.set_config_value(json.dumps({"ttl": 50}), config.version), False, "a change based on an old version"
    )
    assert_equal(
        wait_for(other, lambda c: c.config and c.config.version != config.version, "the change").config.data,
        {"ttl": 40},
        "the configuration",
    )

    for each in (one, other):
        assert_equal(each.touch_member({"role": "replica", "state": "running"}), True, "a member's key")
    members = wait_for(one, lambda c: len(c.members) == 2, "both members").members
    assert_equal({member.name for member in members}, {"one", "other"}, "the members")
    assert_equal([member.session for member in members if member.name == "one"], [one._lease], "the lease of a member")

    assert_equal(bool(one.manual_failover("one", "other")), True, "a failover")
    failover = wait_for(other, lambda c: c.failover, "the failover").failover
    assert_equal((failover.leader, failover.candidate), ("one", "other"), "the failover in the other copy")
    assert_equal(bool(other.manual_failover("", "", version=failover.version)), True, "clearing the failover")
    assert_equal(bool(other.manual_failover("x", "y", version=failover.version)), False, "a change of an old failover")

    sync = one.write_sync_state("one", ["other"], 1, version=None)
    assert_equal(bool(sync), True, "the state of synchronous replicas")
    assert_equal(one.write_sync_state("one", [], 0, version=1), None, "a change of an old state")
    later = one.write_sync_state("one", [], 0, version=sync.version)
    assert_equal(bool(later), True, "a change of the state")
    assert_equal(bool(one.delete_sync_state(sync.version)), False, "the deletion of an old state")
    assert_equal(bool(one.delete_sync_state(later.version)), True, "the deletion of the state")
    assert_equal(
        bool(one.set_history_value(json.dumps([[1, 25, "no recovery target specified"]]))), True, "the history"
    )
    assert_equal(
        len(wait_for(other, lambda c: c.history, "the history").history.lines), 1, "the history in the other copy"
    )
    assert_equal(bool(one.cancel_initialization()), True, "the end of the initialisation")
    assert_equal(bool(one.delete_cluster()), True, "the deletion of the cluster")
    wait_for(other, lambda c: c.is_unlocked() and not c.members and not c.config, "an empty cluster")


def leader(fixture):
    one, other = node(fixture, "one", "leader"), node(fixture, "other", "leader")
    for each in (one, other):
        each.touch_member({"role": "replica"})
    assert_equal(bool(one.attempt_to_acquire_leader()), True, "the first attempt to lead")
    assert_equal(bool(other.attempt_to_acquire_leader()), False, "an attempt to take a held leader key")
    cluster = wait_for(one, lambda c: c.leader, "the leader")
    assert_equal((cluster.leader.name, cluster.leader.session), ("one", one._lease), "the leader and its lease")
    assert_equal(one.update_leader(cluster, 1000, {"slot": 900}), True, "the leader's renewal")
    status = wait_for(other, lambda c: c.status.last_lsn, "the position").status
    assert_equal((status.last_lsn, status.slots["slot"]), (1000, 900), "the leader's position")

    # A change of the leader ends the wait of a replica.
    version = wait_for(other, lambda c: c.leader, "the leader").leader.version
    wait_until(lambda: not other.watch(version, 0.5), "a wait in which nothing changes")
    assert_equal(one.delete_leader(cluster.leader), True, "the leader's resignation")
    assert_equal(other.watch(version, 20), True, "a wait that the resignation ends")
    assert_equal(bool(other.attempt_to_acquire_leader()), True, "the next leader")
    cluster = wait_for(one, lambda c: c.leader and c.leader.version != version, "the next leader")
    assert_equal(cluster.leader.name, "other", "the next leader")
    assert_equal(bool(one.delete_leader(cluster.leader)), False, "the resignation of another node")

    # With a new lease the leader keeps its key.
    other._client.call_rpc("/lease/revoke", {"ID": other._lease})
    cluster = wait_for(other, lambda c: c.is_unlocked(), "the end of the lease")
    assert_equal(other.touch_member({"role": "replica", "lease": "new"}), False, "a member's key without a lease")
    assert_equal(bool(other.attempt_to_acquire_leader()), True, "the leader with a new lease")


def expiry(fixture):
    """A leader that no longer renews its lease loses its key, and the replica's wait ends."""
    other = node(fixture, "other", "expiry")
    started = time.monotonic()
    one = node(fixture, "one", "expiry", ttl=3)
    assert_equal(bool(one.attempt_to_acquire_leader()), True, "the leader")
    version = wait_for(other, lambda c: c.leader, "the leader").leader.version
    wait_until(lambda: other.watch(version, 20) and other.get_cluster().is_unlocked(), "the end of the lease", 20)
    assert time.monotonic() - started >= 3, "a lease does not expire early"
    assert_equal(bool(other.attempt_to_acquire_leader()), True, "the next leader")
