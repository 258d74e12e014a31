"""Tests JSON gateway clients against three members: OpenStack's etcd3gw, Patroni's Etcd3, and APISIX's requests.

Each part is a test case. All but the last, which kills the leader, leave the cluster usable. The assertions hold for
etcd and for any compatible server.
"""

import os
import sys
import threading
import time
import traceback

import apisix
import auth
import openstack
import openstack_watch
import patroni_class
import patroni_loss
from fixture import Fixture

# The slowest part takes about five seconds.
PART_TIMEOUT = 40
# The exit code when all failures are timeouts.
EXIT_TIMEOUT = 75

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


def main():
    fixture = Fixture.from_environment()
    failed = timed_out = 0
    for name, part in PARTS:
        started = time.monotonic()
        errors = []
        # Some library calls have no timeout, and some leak threads.
        thread = threading.Thread(target=attempt, args=(part, fixture, errors), daemon=True)
        thread.start()
        thread.join(PART_TIMEOUT)
        if thread.is_alive():
            timed_out += 1
            errors.append(f"timed out after {PART_TIMEOUT} s")
        if errors:
            failed += 1
            print(f"FAILED {name}: {errors[0]}", flush=True)
        else:
            print(f"ok {name} ({(time.monotonic() - started) * 1000:.0f} ms)", flush=True)
    if failed > 0:
        print(f"{failed} of {len(PARTS)} parts failed, {timed_out} of them timed out", flush=True)
        return EXIT_TIMEOUT if timed_out == failed else 1
    return 0


def attempt(part, fixture, errors):
    """Runs a part and appends its failure, if any, to `errors`."""
    try:
        part(fixture)
    except Exception as error:
        traceback.print_exc()
        errors.append(f"{type(error).__name__}: {error}")


code = main()
sys.stderr.flush()
# Library threads would keep the process alive.
os._exit(code)
