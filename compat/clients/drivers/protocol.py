"""The line protocol of the Python drivers, which compat/clients/README.md describes."""

import os
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Protocol

ENDPOINTS = os.environ["COMPAT_ENDPOINTS"].split(",")
AUTHORITY = os.environ.get("COMPAT_CACERT")
USER, PASSWORD = "root", "secret"
TIMEOUT_SECONDS = 5
TTL_SECONDS = 10
RETRY_SECONDS = 0.5

# A revision or a TTL, and the member that answered.
Answer = tuple[int, int]


class Client(Protocol):
    """A client that has logged in. A failed call raises OSError or the error of its library."""

    def put(self, key: bytes) -> Answer: ...
    def get(self, key: bytes, serializable: bool) -> Answer: ...
    def grant(self) -> int: ...
    def renew(self, lease: int) -> Answer: ...
    def watch(self, key: bytes) -> Iterator[Answer]: ...
    def close(self) -> None: ...


def keep_alive(client: Client) -> Iterator[Answer]:
    """Renews a new lease until a member reports that it has expired."""
    lease = client.grant()
    while True:
        try:
            ttl, member = client.renew(lease)
        except Exception:  # noqa: BLE001 - an application retries after every error
            time.sleep(RETRY_SECONDS)
            continue
        if ttl <= 0:
            return
        yield lease, member
        time.sleep(TTL_SECONDS / 3)


def serve(connect: Callable[[], Client]) -> None:
    """Runs each command of standard input on its own thread."""
    shared: list[Client] = []

    def answers(command: str, key: bytes) -> Iterator[Answer]:
        if command == "open":
            shared.append(connect())
            yield 0, 0
        elif command == "put":
            yield shared[0].put(key)
        elif command in ("get", "serializable"):
            yield shared[0].get(key, command == "serializable")
        elif command == "new":
            with closing(connect()) as client:
                yield client.put(key)
        else:
            yield from keep_alive(connect()) if command == "lease" else connect().watch(key)
            raise EOFError(f"the {command} has ended")

    def run(call: str, command: str, key: str) -> None:
        # One short write to a pipe is atomic.
        try:
            for number, member in answers(command, key.encode()):
                os.write(1, f"{call} ok {number} {member}\n".encode())
        except Exception as error:  # noqa: BLE001 - every error is a result
            os.write(1, f"{call} error {' '.join(str(error).split())[:500]}\n".encode())

    for line in sys.stdin:
        threading.Thread(target=run, args=line.split(), daemon=True).start()
