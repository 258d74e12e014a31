"""The driver of grpcio: one channel to all members, with the stubs of aetcd."""

import queue
from collections.abc import Iterator
from pathlib import Path

import grpc
from aetcd import rpc

from protocol import AUTHORITY, ENDPOINTS, PASSWORD, TIMEOUT_SECONDS, TTL_SECONDS, USER, Answer, serve


class Grpcio:
    """Implements `protocol.Client`."""

    def __init__(self) -> None:
        target = "ipv4:" + ",".join(endpoint.split("://")[1] for endpoint in ENDPOINTS)
        # Like a new process, a new channel must not reuse the connections of the others.
        options = [("grpc.use_local_subchannel_pool", 1)]
        if AUTHORITY is None:
            self.channel = grpc.insecure_channel(target, options)
        else:
            credentials = grpc.ssl_channel_credentials(Path(AUTHORITY).read_bytes())
            # No certificate matches a list of addresses.
            self.channel = grpc.secure_channel(target, credentials, [*options, ("grpc.default_authority", "etcd")])
        self.kv, self.leases = rpc.KVStub(self.channel), rpc.LeaseStub(self.channel)
        login = rpc.AuthenticateRequest(name=USER, password=PASSWORD)
        self.token = [("token", rpc.AuthStub(self.channel).Authenticate(login, TIMEOUT_SECONDS).token)]

    def put(self, key: bytes) -> Answer:
        header = self.kv.Put(rpc.PutRequest(key=key), TIMEOUT_SECONDS, self.token).header
        return header.revision, header.member_id

    def get(self, key: bytes, serializable: bool) -> Answer:
        response = self.kv.Range(rpc.RangeRequest(key=key, serializable=serializable), TIMEOUT_SECONDS, self.token)
        return max((kv.mod_revision for kv in response.kvs), default=0), response.header.member_id

    def grant(self) -> int:
        return int(self.leases.LeaseGrant(rpc.LeaseGrantRequest(TTL=TTL_SECONDS), TIMEOUT_SECONDS, self.token).ID)

    def renew(self, lease: int) -> Answer:
        requests = iter([rpc.LeaseKeepAliveRequest(ID=lease)])
        response = next(self.leases.LeaseKeepAlive(requests, TIMEOUT_SECONDS, self.token))
        return response.TTL, response.header.member_id

    def watch(self, key: bytes) -> Iterator[Answer]:
        # The queue keeps the stream of requests open.
        requests: queue.SimpleQueue[object] = queue.SimpleQueue()
        requests.put(rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=key)))
        for response in rpc.WatchStub(self.channel).Watch(iter(requests.get, None), metadata=self.token):
            if response.canceled:
                raise EOFError(response.cancel_reason)
            for revision in [0] if response.created else [event.kv.mod_revision for event in response.events]:
                yield revision, response.header.member_id

    def close(self) -> None:
        self.channel.close()


serve(Grpcio)
