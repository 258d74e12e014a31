"""The fixture and assertions shared by all parts."""

import os
from dataclasses import dataclass
from pathlib import Path

import aetcd
import grpc
from aetcd import rpc

# Reconnect quickly and detect an unresponsive member.
OPTIONS = {
    "grpc.initial_reconnect_backoff_ms": 100,
    # Despite its name, this is the timeout of a connection attempt.
    "grpc.min_reconnect_backoff_ms": 10_000,
    "grpc.max_reconnect_backoff_ms": 500,
    "grpc.keepalive_time_ms": 2000,
    "grpc.keepalive_timeout_ms": 2000,
}
SCHEME = "https://" if "COMPAT_CACERT" in os.environ else "http://"


def secure_channel(target, options):
    """Replaces the channel of aetcd, which has no TLS. No certificate matches a list of addresses."""
    files = [Path(os.environ[name]).read_bytes() for name in ("COMPAT_CACERT", "COMPAT_KEY", "COMPAT_CERT")]
    options = [*options, ("grpc.default_authority", "127.0.0.1")]
    return grpc.aio.secure_channel(target, grpc.ssl_channel_credentials(*files), options)


@dataclass
class Fixture:
    endpoints: list
    pids: list
    client: aetcd.Client

    @staticmethod
    def from_environment():
        def listed(name):
            return [one for one in os.environ.get(name, "").split(",") if one]

        if SCHEME == "https://":
            rpc.insecure_channel = secure_channel
        endpoints = [one.removeprefix(SCHEME) for one in listed("COMPAT_ENDPOINTS")]
        pids = [int(pid) for pid in listed("COMPAT_PIDS")]
        assert len(endpoints) == len(pids) == 3, "see compat/clients/README.md"
        return Fixture(endpoints, pids, client_of(endpoints))

    async def settle(self):
        """Waits until every member has applied all acknowledged writes. Watches and serializable reads could
        otherwise be stale."""
        for endpoint in self.endpoints:
            async with client_of([endpoint]) as single:
                await single.get(b"settled")

    async def leader(self):
        """Returns the index of the member that reports itself as leader."""
        while True:
            for index, endpoint in enumerate(self.endpoints):
                async with client_of([endpoint]) as single:
                    status = await single.maintenancestub.Status(rpc.StatusRequest())
                    if status.leader == status.header.member_id:
                        return index


def client_of(endpoints):
    """Returns a client that uses the first reachable endpoint. aetcd takes one host and port, but gRPC accepts an
    address list there. It sends the whole list as the host of each request."""
    host, port = ("ipv4:" + ",".join(endpoints)).rsplit(":", 1)
    return aetcd.Client(host, int(port), options=OPTIONS)


def assert_equal(got, expected, what):
    """Fails the part unless the values are equal."""
    assert got == expected, f"{what} is {got!r} and should be {expected!r}"


async def refused(call, code, message, kind=aetcd.ClientError):
    """Fails the part unless the call fails with this gRPC code, message and exception type."""
    try:
        answer = await call
    except (aetcd.ClientError, rpc.AioRpcError) as error:
        cause = error.__cause__ if isinstance(error, aetcd.ClientError) else error
        assert_equal((cause.code().name, cause.details()), (code, message), "the refusal")
        if isinstance(error, aetcd.ClientError):
            assert_equal(type(error), kind, "the exception")
        return
    raise AssertionError(f"expected the error {message!r}, got {answer!r}")
