"""Tests clients of API version 2 against three members: python-etcd and Patroni's Etcd.

Each part is a test case. All but the last, which kills the leader, leave the cluster usable. The assertions hold for
etcd and for any compatible server. The fixture, the runner and the pinned libraries are those of ../gateway.
"""

import library
import loss
import patroni_v2
import runner

runner.main(
    [
        ("keys", library.keys),
        ("directories", library.directories),
        ("watch", library.watches),
        ("ttl", library.expiry),
        ("mutex", library.locks),
        ("mutex-expiry", library.dead_holder),
        ("mutex-compaction", library.compacted_holder),
        ("members", library.members),
        # Patroni patches urllib3's connection code for the whole process, so its parts run last.
        ("patroni-keys", patroni_v2.keys),
        ("patroni-leader", patroni_v2.leader),
        ("patroni-expiry", patroni_v2.expiry),
        ("patroni-topology", patroni_v2.topology),
        ("loss", loss.leader_dies),  # kills a member, so it must run last
    ]
)
