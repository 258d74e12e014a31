"""Tests that faults of members do not make Patroni demote a real PostgreSQL.

The arguments are the server program, the directory with PostgreSQL's programs, and an empty directory for logs and
data. `cargo x check --only patroni` runs this program in new namespaces for the network, mounts and processes. All
ports are free there, and the kernel kills the other processes when this one exits.
"""

import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import faults
from cluster import Cluster
from database import Database

# failsafe_mode would hide a failure, so it is off until the last of these parts.
PARTS: dict[str, Callable[[Cluster, Database], None]] = {
    "kill": faults.kill,
    "rolling-restart": faults.rolling_restart,
    "pause": faults.pause,
    "wipe": faults.wipe,
    "isolated-leader": partial(faults.isolate, is_leader=True),
    "isolated-follower": partial(faults.isolate, is_leader=False),
    "isolated-and-restarted": faults.isolate_and_restart,
    "lost-majority-with-failsafe": faults.lose_majority_with_failsafe,
}


def run(server: Path, postgres: Path, directory: Path) -> None:
    is_quorate = "Quorate" in subprocess.check_output([server, "--version"], text=True)
    cluster = Cluster(server, directory)
    database = Database(cluster, postgres, directory)
    for name, part in PARTS.items():
        if name == "wipe" and not is_quorate:
            print(f"skipped {name}: etcd has no --auto-rejoin", flush=True)
            continue
        started = time.monotonic()
        part(cluster, database)
        cluster.wait_until_healthy()
        database.check()
        print(f"ok {name} ({time.monotonic() - started:.0f} s)", flush=True)
    faults.lose_majority_without_failsafe(cluster, database)
    print("ok lost-majority-without-failsafe: the demotion is detected", flush=True)


run(*map(Path, sys.argv[1:]))
