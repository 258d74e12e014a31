"""A network namespace for each member. The namespace of this program routes between them, and has no other links."""

import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

ROUTER = "192.0.2.254"


def ip(arguments: str) -> None:
    subprocess.run(["ip", *arguments.split()], check=True)


def create(addresses: dict[str, str]) -> None:
    """Creates a namespace for each name, with its address."""
    assert len(socket.if_nameindex()) == 1, "this program needs its own namespaces: cargo x check --only patroni"
    # The names of the namespaces are files below /run.
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)
    with open("/proc/sys/net/ipv4/ip_forward", "w") as setting:
        setting.write("1")
    ip("link set lo up")
    for name, address in addresses.items():
        ip(f"netns add {name}")
        ip(f"link add name {name} up type veth peer name eth0 netns {name}")
        ip(f"address add {ROUTER} peer {address} dev {name}")
        ip(f"-n {name} link set lo up")
        ip(f"-n {name} link set eth0 up")
        ip(f"-n {name} address add {address} peer {ROUTER} dev eth0")
        ip(f"-n {name} route add default via {ROUTER}")


@contextmanager
def isolated(address: str, peers: list[str]) -> Iterator[None]:
    """Drops all packets between a member and its peers. Clients still reach it."""
    rules = [f"from {a} to {b} blackhole" for peer in peers for a, b in ((address, peer), (peer, address))]
    for rule in rules:
        ip(f"rule add {rule}")
    yield
    for rule in rules:
        ip(f"rule delete {rule}")
