"""The faults. Each hits the member that the primary's Patroni uses, and asserts its effect."""

import shutil
from signal import SIGCONT, SIGKILL, SIGSTOP, SIGTERM

import psutil

from cluster import TIMEOUT, Cluster, Member
from database import Database, Demoted
from fixture import wait_until
from node import LEADER_KEY, TTL

# An election extends all leases, so a fault must outlast both the election and the TTL.
FAULT_SECONDS = TTL + 5


def victim(cluster: Cluster, database: Database, *, is_leader: bool = True) -> Member:
    """The member in use, after it has become the raft leader or a follower."""

    def prepared() -> Member | None:
        member = database.primary.member_in_use()
        cluster.make_leader(member if is_leader else cluster.others(member)[0])
        # An election can make Patroni choose another member.
        return member if database.primary.member_in_use() is member else None

    member: Member = wait_until(prepared, "a member that stays in use", TIMEOUT)
    return member


def outlast(database: Database, member: Member) -> None:
    """Writes for the length of a fault, which must make the member unusable."""
    database.write_for(FAULT_SECONDS)
    assert member.get(LEADER_KEY) is None, f"{member.name} still serves linearizable reads"
    assert database.primary.member_in_use() is not member, f"Patroni still uses {member.name}"


def kill(cluster: Cluster, database: Database) -> None:
    member = victim(cluster, database)
    member.stop(SIGKILL)
    outlast(database, member)
    member.start()


def restart(cluster: Cluster, database: Database, member: Member) -> None:
    member.stop(SIGTERM)
    wait_until(lambda: database.primary.member_in_use() is not member, f"a switch from {member.name}", TIMEOUT)
    member.start()
    cluster.wait_until_healthy()
    database.check()


def rolling_restart(cluster: Cluster, database: Database) -> None:
    """Follows Patroni from member to member, and then restarts those that it has not chosen."""
    restarted = set()
    for _ in cluster.members:
        member = database.primary.member_in_use()
        restart(cluster, database, member)
        restarted.add(member)
    for member in set(cluster.members) - restarted:
        restart(cluster, database, member)
    database.write_for(FAULT_SECONDS)


def pause(cluster: Cluster, database: Database) -> None:
    member = victim(cluster, database)
    assert member.process
    member.process.send_signal(SIGSTOP)
    outlast(database, member)
    member.process.send_signal(SIGCONT)


def wipe(cluster: Cluster, database: Database) -> None:
    member = victim(cluster, database)
    old_id = member.id()
    member.stop(SIGKILL)
    shutil.rmtree(member.data)
    member.start()
    database.write_for(FAULT_SECONDS)
    assert member.id() != old_id, f"{member.name} has not rejoined under a new id"


def isolate(cluster: Cluster, database: Database, *, is_leader: bool) -> None:
    member = victim(cluster, database, is_leader=is_leader)
    with cluster.isolated(member):
        outlast(database, member)


def isolate_and_restart(cluster: Cluster, database: Database) -> None:
    member = victim(cluster, database, is_leader=False)
    # Patroni would leave the member while its port is closed, and never meet the restarted process.
    patroni = database.primary.process
    patroni.suspend()
    wait_until(lambda: patroni.status() == psutil.STATUS_STOPPED, "the pause of Patroni")
    with cluster.isolated(member):
        member.stop(SIGKILL)
        member.start()
        patroni.resume()
        outlast(database, member)


def lose_majority(cluster: Cluster, database: Database) -> list[Member]:
    """Returns the killed members, which are still down."""
    member = victim(cluster, database)
    other, survivor = cluster.others(member)
    member.stop(SIGKILL)
    other.stop(SIGKILL)
    database.write_for(FAULT_SECONDS)
    assert survivor.get(LEADER_KEY) is None, f"{survivor.name} still serves linearizable reads"
    return [member, other]


def lose_majority_with_failsafe(cluster: Cluster, database: Database) -> None:
    database.primary.set_failsafe_mode(True)
    nodes = (database.primary, database.replica)
    wait_until(lambda: all(len(node.get("/failsafe") or {}) == 2 for node in nodes), "failsafe mode", TIMEOUT)
    killed = lose_majority(cluster, database)
    assert database.primary.get("/patroni").get("failsafe_mode_is_active"), "failsafe mode is not active"
    for member in killed:
        member.start()


def lose_majority_without_failsafe(cluster: Cluster, database: Database) -> None:
    """Shows that the checks detect a demotion. It leaves the cluster without a majority."""
    database.primary.set_failsafe_mode(False)
    try:
        lose_majority(cluster, database)
    except Demoted:
        log = database.primary.log.read_text()
        assert "demoting self because DCS is not accessible" in log, "a write has failed, but not through a demotion"
    else:
        raise AssertionError("no demotion was reported")
