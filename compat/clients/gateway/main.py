"""Tests JSON gateway clients against three members: OpenStack's etcd3gw, Patroni's Etcd3, and APISIX's requests.

Each part is a test case. All but the last, which kills the leader, leave the cluster usable. The assertions hold for
etcd and for any compatible server.
"""

import apisix
import auth
import openstack
import openstack_watch
import patroni_class
import patroni_loss
import runner

PARTS = [
    ("keys", openstack.keys),
    ("ranges", openstack.ranges),
    ("txn", openstack.transactions),
    ("refusals", openstack.refusals),
    ("lease", openstack.leases),
    ("mutex", openstack.locks),
    ("watch", openstack_watch.live),
    ("watch-history", openstack_watch.history),
    ("watch-large", openstack_watch.large),
    ("watch-cancel", openstack_watch.cancelled),
    ("apisix-config", apisix.configuration),
    ("apisix-watch", apisix.watched),
    ("apisix-lease", apisix.leases),
    # Patroni patches urllib3's connection code for the whole process, so its parts run last.
    ("auth", auth.passwords),
    ("patroni-keys", patroni_class.keys),
    ("patroni-leader", patroni_class.leader),
    ("patroni-expiry", patroni_class.expiry),
    ("patroni-topology", patroni_loss.topology),
    ("patroni-silence", patroni_loss.silent_member),
    ("patroni-loss", patroni_loss.leader_dies),  # kills a member, so it must run last
]

runner.main(PARTS)
