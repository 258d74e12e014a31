"""The fixture and assertions shared by all parts."""

import http.client
import os
import ssl
import time
from dataclasses import dataclass
from urllib.parse import urlsplit

import etcd3gw

# How long one request may take.
REQUEST_TIMEOUT = 10


@dataclass
class Fixture:
    endpoints: list
    pids: list
    # Paths of the CA certificate, client certificate and client key. Empty without TLS.
    files: list

    @staticmethod
    def from_environment():
        def listed(name):
            return [one for one in os.environ.get(name, "").split(",") if one]

        endpoints = [one if "://" in one else f"http://{one}" for one in listed("COMPAT_ENDPOINTS")]
        pids = [int(pid) for pid in listed("COMPAT_PIDS")]
        assert len(endpoints) == len(pids) == 3, "see compat/clients/README.md"
        names = ["COMPAT_CACERT", "COMPAT_CERT", "COMPAT_KEY"]
        return Fixture(endpoints, pids, [os.environ[name] for name in names if name in os.environ])

    def client(self, index=0, **options):
        """OpenStack's client of one member."""
        url = urlsplit(self.endpoints[index])
        if self.files:
            names = ["ca_cert", "cert_cert", "cert_key"]
            options |= dict(zip(names, self.files), protocol="https")
        client = etcd3gw.client(host=url.hostname, port=url.port, **{"timeout": REQUEST_TIMEOUT} | options)
        # Proxy and CA settings from the environment would override these options.
        client.session.trust_env = False
        return client

    def connection(self, index=0):
        """A plain HTTP/1.1 connection to one member."""
        url = urlsplit(self.endpoints[index])
        if not self.files:
            return http.client.HTTPConnection(url.hostname, url.port, timeout=REQUEST_TIMEOUT)
        context = ssl.create_default_context(cafile=self.files[0])
        context.load_cert_chain(*self.files[1:])
        return http.client.HTTPSConnection(url.hostname, url.port, timeout=REQUEST_TIMEOUT, context=context)

    def leader(self):
        """Returns the index of the member that reports itself as leader."""
        while True:
            for index in range(len(self.endpoints)):
                status = self.client(index).status()
                if status.get("leader") == status["header"]["member_id"]:
                    return index
            time.sleep(0.05)


def assert_equal(got, expected, what):
    """Fails the part unless the values are equal."""
    assert got == expected, f"{what} is {got!r} and should be {expected!r}"


def wait_until(condition, what, timeout=REQUEST_TIMEOUT):
    """Polls `condition` until it returns a true value, and returns that value."""
    deadline = time.monotonic() + timeout
    while not (found := condition()):
        if time.monotonic() >= deadline:
            raise TimeoutError(f"{what}: timed out after {timeout} s")
        time.sleep(0.02)
    return found
