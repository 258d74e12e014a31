"""The driver of the JSON gateway. A client stays at one endpoint until a call fails, and then takes the next."""

import json
import ssl
from base64 import b64encode
from collections.abc import Iterator
from contextlib import suppress
from typing import Any
from urllib.request import HTTPSHandler, Request, build_opener

from protocol import AUTHORITY, ENDPOINTS, PASSWORD, TIMEOUT_SECONDS, TTL_SECONDS, USER, Answer, serve

OPENER = build_opener(HTTPSHandler(context=ssl.create_default_context(cafile=AUTHORITY)))


class Gateway:
    """Implements `protocol.Client`."""

    def __init__(self) -> None:
        self.position = 0
        self.headers: dict[str, str] = {}
        for _ in ENDPOINTS:
            with suppress(OSError):
                token = self.call("auth/authenticate", {"name": USER, "password": PASSWORD})["token"]
                self.headers = {"Authorization": token}
                return
        raise OSError("the login has failed at every endpoint")

    def stream(self, path: str, body: object, timeout: float | None) -> Iterator[Any]:
        """The messages of one response."""
        position = self.position
        request = Request(f"{ENDPOINTS[position % len(ENDPOINTS)]}/v3/{path}", json.dumps(body).encode(), self.headers)
        try:
            with OPENER.open(request, timeout=timeout) as response:
                for message in map(json.loads, response):
                    if "error" in message:
                        raise OSError(message["error"])
                    yield message.get("result", message)
        except Exception:
            # Calls that fail at the same endpoint advance the position once.
            self.position = max(self.position, position + 1)
            raise

    def call(self, path: str, body: object) -> Any:
        return next(self.stream(path, body, TIMEOUT_SECONDS))

    def put(self, key: bytes) -> Answer:
        response = self.call("kv/put", {"key": b64encode(key).decode()})
        return answer(response["header"]["revision"], response)

    def get(self, key: bytes, serializable: bool) -> Answer:
        response = self.call("kv/range", {"key": b64encode(key).decode(), "serializable": serializable})
        return answer(response["kvs"][0]["mod_revision"] if "kvs" in response else 0, response)

    def grant(self) -> int:
        return int(self.call("lease/grant", {"TTL": TTL_SECONDS})["ID"])

    def renew(self, lease: int) -> Answer:
        response = self.call("lease/keepalive", {"ID": str(lease)})
        return answer(response.get("TTL", 0), response)

    def watch(self, key: bytes) -> Iterator[Answer]:
        for response in self.stream("watch", {"create_request": {"key": b64encode(key).decode()}}, None):
            if response.get("canceled"):
                raise EOFError(response.get("cancel_reason"))
            if response.get("created"):
                yield answer(0, response)
            for event in response.get("events", []):
                yield answer(event["kv"]["mod_revision"], response)

    def close(self) -> None:
        """Each call closes its own connection."""


def answer(number: str | int, response: Any) -> Answer:
    return int(number), int(response["header"]["member_id"])


serve(Gateway)
