"""Three members with default timeouts, each in its own network namespace."""

import base64
import os
import signal
import socket
import subprocess
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Any

import requests

import network
from fixture import wait_until

# How long a start, an election or a recovery may take, in seconds.
TIMEOUT = 60
ADDRESSES = {"m1": "192.0.2.1", "m2": "192.0.2.2", "m3": "192.0.2.3"}


def call(method: str, url: str, body: object = None) -> Any:
    """The JSON of a successful response, or else `None`."""
    with requests.Session() as session, suppress(requests.RequestException):
        # Proxy settings from the environment must not apply.
        session.trust_env = False
        response = session.request(method, url, json=body, timeout=2)
        response.raise_for_status()
        return response.json()
    return None


class Member:
    def __init__(self, program: Path, directory: Path, name: str) -> None:
        self.name, self.address = name, ADDRESSES[name]
        self.url = f"http://{self.address}:2379"
        self.data = directory / self.name
        self.process: subprocess.Popen[bytes] | None = None
        self._program = program

    def start(self, state: str = "existing") -> None:
        """Returns when the client port is open."""
        flags = {
            "name": self.name,
            "data-dir": self.data,
            "listen-client-urls": self.url,
            "advertise-client-urls": self.url,
            "listen-peer-urls": f"http://{self.address}:2380",
            "initial-advertise-peer-urls": f"http://{self.address}:2380",
            "initial-cluster": ",".join(f"{name}=http://{address}:2380" for name, address in ADDRESSES.items()),
            "initial-cluster-state": state,
        }
        command = ["ip", "netns", "exec", self.name, str(self._program)]
        command += [f"--{flag}={value}" for flag, value in flags.items()]
        # etcd ignores an unknown variable, but refuses an unknown flag.
        environment = os.environ | {"ETCD_AUTO_REJOIN": "true"}
        with self.data.with_suffix(".log").open("a") as log:
            self.process = subprocess.Popen(command, env=environment, stdout=log, stderr=log)
        wait_until(self._is_listening, f"the client port of {self.name}", TIMEOUT)

    def stop(self, how: signal.Signals) -> None:
        assert self.process and self.process.poll() is None, f"{self.name} has exited by itself"
        self.process.send_signal(how)
        self.process.wait(TIMEOUT)

    def _is_listening(self) -> bool:
        with suppress(OSError), socket.create_connection((self.address, 2379), timeout=2):
            return True
        return False

    def status(self) -> Any:
        return call("POST", f"{self.url}/v3/maintenance/status", {})

    def id(self) -> str:
        return str(wait_until(self.status, f"the status of {self.name}", TIMEOUT)["header"]["member_id"])

    def get(self, key: str) -> Any:
        """The response to a linearizable read, or `None` if it fails."""
        return call("POST", f"{self.url}/v3/kv/range", {"key": base64.b64encode(key.encode()).decode()})


class Cluster:
    def __init__(self, program: Path, directory: Path) -> None:
        network.create(ADDRESSES)
        self.members = [Member(program, directory, name) for name in ADDRESSES]
        for member in self.members:
            member.start("new")
        self.wait_until_healthy()

    def others(self, member: Member) -> list[Member]:
        return [other for other in self.members if other is not member]

    def isolated(self, member: Member) -> AbstractContextManager[None]:
        return network.isolated(member.address, [other.address for other in self.others(member)])

    def wait_until_healthy(self) -> None:
        def is_healthy(member: Member) -> bool:
            status = member.status()
            return bool(status and not status.get("isLearner") and member.get("health"))

        wait_until(lambda: all(map(is_healthy, self.members)), "three voters that serve reads", TIMEOUT)

    def make_leader(self, member: Member) -> None:
        target = member.id()

        def is_leader() -> bool:
            # Only the leader accepts the request.
            for other in self.others(member):
                call("POST", f"{other.url}/v3/maintenance/transfer-leadership", {"targetID": target})
            return all((one.status() or {}).get("leader") == target for one in self.members)

        wait_until(is_leader, f"the leadership of {member.name}", TIMEOUT)
