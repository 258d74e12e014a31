"""Patroni's class for the `etcd:` section, driven as its HA loop does, without a PostgreSQL."""

import json
import time

from patroni.dcs.etcd import Etcd

import patroni_class
from fixture import Fixture, assert_equal
from patroni_class import wait_for


def node(fixture: Fixture, name: str, scope: str, index: int, ttl: int = 30) -> Etcd:
    """The object that one Patroni node uses for the cluster `scope`. It begins with the member `index`."""
    one = patroni_class.node(fixture, name, scope, fixture.endpoints[index : index + 1], ttl, Etcd)
    one._client.set_base_uri(fixture.endpoints[index])
    return one


def keys(fixture: Fixture) -> None:
    one, other = node(fixture, "one", "keys", 0), node(fixture, "other", "keys", 1)
    assert_equal(one.initialize(create_new=True, sysid=""), True, "the initialisation")
    assert_equal(other.initialize(create_new=True, sysid=""), False, "a second initialisation")
    assert_equal(one.initialize(create_new=False, sysid="7313"), True, "the system's identifier")

    assert_equal(one.set_config_value(json.dumps({"ttl": 30})), True, "the configuration")
    version = one.get_cluster().config.version
    assert_equal(one.set_config_value(json.dumps({"ttl": 40}), version), True, "a change of the configuration")
    assert_equal(other.set_config_value(json.dumps({"ttl": 50}), version), False, "a change of an old version")

    sync = one.write_sync_state("one", ["other"], 1, version=None)
    later = one.write_sync_state("one", ["other"], 0, version=sync.version)
    assert_equal(one.write_sync_state("one", [], 0, version=sync.version), None, "a change of an old state")
    assert_equal(one.delete_sync_state(sync.version), False, "the deletion of an old state")

    for each in (one, other):
        assert_equal(each.touch_member({"role": "replica", "state": "running"}), True, "a member's key")
    assert_equal(one.manual_failover("one", "other"), True, "a failover")
    assert_equal(one.set_history_value(json.dumps([[1, 25, "no recovery target specified"]])), True, "the history")

    cluster = wait_for(other, lambda c: c.history, "the history")
    assert_equal(cluster.history.lines, [[1, 25, "no recovery target specified"]], "the history")
    assert_equal((cluster.initialize, cluster.config.data), ("7313", {"ttl": 40}), "the identifier and configuration")
    assert_equal((cluster.sync.version, cluster.sync.voters), (later.version, ["other"]), "the synchronous replicas")
    assert_equal({member.name for member in cluster.members}, {"one", "other"}, "the members")
    assert_equal((cluster.failover.leader, cluster.failover.candidate), ("one", "other"), "the failover")

    assert_equal(one.delete_sync_state(later.version), True, "the deletion of the state")
    assert_equal(one.cancel_initialization(), True, "the end of the initialisation")
    assert_equal(one.delete_cluster(), True, "the deletion of the cluster")
    wait_for(other, lambda c: not c.members and not c.config, "an empty cluster")


def leader(fixture: Fixture) -> None:
    one, other = node(fixture, "one", "leader", 0), node(fixture, "other", "leader", 1)
    assert_equal(one.attempt_to_acquire_leader(), True, "the first attempt to lead")
    assert_equal(other.attempt_to_acquire_leader(), False, "an attempt to take a held leader key")
    cluster = wait_for(other, lambda c: c.leader, "the leader")
    assert_equal(cluster.leader.name, "one", "the leader")
    assert_equal(other.update_leader(cluster, 1), False, "a renewal by another node")
    assert_equal(other.delete_leader(cluster.leader), False, "the resignation of another node")
    assert_equal(other.watch(cluster.leader.version, 1.1), False, "a wait in which nothing changes")

    assert_equal(one.update_leader(cluster, 1000, {"slot": 900}), True, "the leader's renewal")
    assert_equal(other.watch(cluster.leader.version, 20), True, "a wait that the renewal ends")
    cluster = wait_for(other, lambda c: c.status.last_lsn, "the position")
    assert_equal((cluster.status.last_lsn, cluster.status.slots["slot"]), (1000, 900), "the leader's position")

    assert_equal(one.delete_leader(cluster.leader), True, "the leader's resignation")
    assert_equal(other.watch(cluster.leader.version, 20), True, "a wait that the resignation ends")
    assert_equal(other.attempt_to_acquire_leader(), True, "the next leader")


def expiry(fixture: Fixture) -> None:
    """A leader that no longer renews its key loses it, and the replica's wait ends."""
    one, other = node(fixture, "one", "expiry", 0, ttl=3), node(fixture, "other", "expiry", 1)
    started = time.monotonic()
    assert_equal(one.attempt_to_acquire_leader(), True, "the leader")
    cluster = wait_for(other, lambda c: c.leader, "the leader")
    assert_equal(other.watch(cluster.leader.version, 20), True, "a wait that the expiry ends")
    assert time.monotonic() - started >= 3, "the key does not expire early"
    assert_equal(other.attempt_to_acquire_leader(), True, "the next leader")
    assert_equal(one.update_leader(cluster, 1), False, "a renewal by the former leader")


def topology(fixture: Fixture) -> None:
    """From one address the client learns the others."""
    one = node(fixture, "one", "topology", 0)
    assert_equal(sorted(one._client.machines_cache), sorted(fixture.endpoints), "the addresses")
