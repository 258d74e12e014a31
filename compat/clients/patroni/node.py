"""A Patroni process and its PostgreSQL."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import psutil

from cluster import TIMEOUT, Cluster, Member, call
from fixture import wait_until

# The smallest values that Patroni allows, in seconds.
TTL, LOOP_WAIT, RETRY_TIMEOUT = 20, 1, 3
LEADER_KEY = "/service/test/leader"
# PostgreSQL refuses to run as root. The capability lets its user read a Python that is in root's home directory.
AS_POSTGRES = [
    "setpriv",
    "--reuid=postgres",
    "--regid=postgres",
    "--clear-groups",
    "--inh-caps=+dac_read_search",
    "--ambient-caps=+dac_read_search",
]


class Node:
    def __init__(self, cluster: Cluster, programs: Path, directory: Path, number: int) -> None:
        self.name = f"node{number}"
        self.sql_port = 5430 + number
        self._cluster = cluster
        home = directory / self.name
        home.mkdir()
        shutil.chown(home, "postgres")
        api, sql = f"127.0.0.1:{8000 + number}", f"127.0.0.1:{self.sql_port}"
        self._url = f"http://{api}"
        configuration = {
            "scope": "test",
            "name": self.name,
            "etcd3": {"hosts": [f"{member.address}:2379" for member in cluster.members]},
            "restapi": {"listen": api, "connect_address": api},
            "watchdog": {"mode": "off"},
            "bootstrap": {
                "dcs": {"ttl": TTL, "loop_wait": LOOP_WAIT, "retry_timeout": RETRY_TIMEOUT},
                "initdb": ["no-sync", {"auth": "trust"}, {"locale": "C"}],
            },
            "postgresql": {
                "listen": sql,
                "connect_address": sql,
                "bin_dir": str(programs),
                "data_dir": str(home / "data"),
                "pgpass": str(home / "pgpass"),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "basebackup": {"checkpoint": "fast"},
                # A killed server then leaves no file outside its directory.
                "parameters": {"unix_socket_directories": str(home), "dynamic_shared_memory_type": "mmap"},
            },
        }
        file = home / "patroni.yml"
        file.write_text(json.dumps(configuration))
        command = [*AS_POSTGRES, sys.executable, "-B", "-m", "patroni", str(file)]
        self.log = home.with_suffix(".log")
        with self.log.open("w") as log:
            self.process = psutil.Process(subprocess.Popen(command, cwd=home, env={}, stdout=log, stderr=log).pid)

    def get(self, path: str) -> Any:
        return call("GET", self._url + path)

    def set_failsafe_mode(self, enabled: bool) -> None:
        assert call("PATCH", f"{self._url}/config", {"failsafe_mode": enabled}), "cannot change failsafe_mode"

    def member_in_use(self) -> Member:
        """The member that Patroni has sent to last. Idle connections to the others can remain open."""
        address = min(wait_until(self._connections, f"a connection of {self.name} to a member", TIMEOUT))[1]
        return next(member for member in self._cluster.members if member.address == address)

    def _connections(self) -> list[tuple[int, str]]:
        """For each connection to a member, the milliseconds since the last send, and the address."""
        command = "ss --tcp --numeric --info --processes --oneline state established dport = :2379"
        connections = []
        for line in subprocess.check_output(command.split(), text=True).splitlines():
            if f"pid={self.process.pid}," in line:
                # ss omits a value of zero.
                idle = re.search(r"lastsnd:(\d+)", line)
                connections.append((int(idle[1]) if idle else 0, line.split()[3].removesuffix(":2379")))
        return connections
