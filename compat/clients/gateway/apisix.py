"""The requests of APISIX, in the form that its client lua-resty-etcd sends: over
HTTP/1.1 without a content type, with names like requestPut in transactions."""

import json
from base64 import b64decode, b64encode

from fixture import assert_equal

CONFIGURATION = {"uri": "/hello", "upstream": {"type": "roundrobin", "nodes": {"127.0.0.1:1980": 1}}}


class Client:
    """The calls of `resty.etcd`; values are JSON."""

    def __init__(self, fixture, index=0):
        self.fixture, self.index = fixture, index
        self.connection = fixture.connection(index)
        self.token = None

    def request(self, method, path, body=None, connection=None):
        """Sends a request with only the headers that lua-resty-http sets."""
        connection = connection or self.connection
        # lua-resty-etcd sends no body for an empty table.
        sent = json.dumps(body).encode() if body else b""
        connection.putrequest(method, path, skip_accept_encoding=True)
        connection.putheader("User-Agent", "lua-resty-http/0.17.1 (Lua) ngx_lua/10026")
        if self.token:
            connection.putheader("Authorization", self.token)
        if method == "POST":
            connection.putheader("Content-Length", str(len(sent)))
        connection.endheaders(sent)
        return connection.getresponse()

    def call(self, path, body=None):
        """Returns the response body. lua-resty-etcd treats a status of 500 or above as an error."""
        response = self.request("POST", "/v3" + path, body)
        answer = json.loads(response.read())
        assert response.status < 500, f"{path} has the status {response.status}: {answer}"
        return answer

    def log_in(self, name, password):
        answer = self.call("/auth/authenticate", {"name": name, "password": password})
        self.token = answer.get("token")
        return answer

    def version(self):
        return json.loads(self.request("GET", "/version").read())

    def set(self, key, value, **options):
        return self.call("/kv/put", {"value": encoded(json.dumps(value)), "key": encoded(key)} | options)

    def readdir(self, key):
        found = self.call("/kv/range", {"key": encoded(key), "range_end": encoded(range_end(key))})
        return found, [decode_kv(kv) for kv in found.get("kvs", [])]

    def rmdir(self, key):
        return self.call("/kv/deleterange", {"key": encoded(key), "range_end": encoded(range_end(key))})

    def watchdir(self, key, start_revision):
        """Yields watch responses. Closing the generator cancels the watch."""
        create = {"key": encoded(key), "range_end": encoded(range_end(key)), "start_revision": start_revision}
        # Each watch has its own connection, because closing the connection cancels it.
        connection = self.fixture.connection(self.index)
        response = self.request("POST", "/v3/watch", {"create_request": create}, connection)
        assert_equal(response.status, 200, "the status of a watch")
        try:
            while True:
                for line in lines(response):
                    yield json.loads(line)
        finally:
            response.close()
            connection.close()


def lines(response):
    """Reads chunks until one ends with a newline, and returns the messages."""
    read = b""
    while not read.endswith(b"\n"):
        piece = response.read1()
        assert piece, f"the stream ended after {read!r}"
        read += piece
    return [line for line in read.split(b"\n") if line]


def encoded(text):
    return b64encode(text.encode()).decode()


def decode_kv(kv):
    """Returns the key and its JSON value. The value is None if absent or a directory marker."""
    value = b64decode(kv["value"]).decode() if "value" in kv else "null"
    return b64decode(kv["key"]).decode(), None if value == "init_dir" else json.loads(value)


def range_end(key):
    return key[:-1] + chr(ord(key[-1]) + 1)


def configuration(fixture):
    c = Client(fixture)
    version = c.version()
    assert_equal(set(version) >= {"etcdserver", "etcdcluster"}, True, "the names in the version")
    assert tuple(int(part) for part in version["etcdserver"].split(".")) >= (3, 4, 0), version
    # `apisix init` makes the directories, with LuaSocket and its headers.
    for name in ["routes", "upstreams"]:
        body = json.dumps({"value": encoded("init_dir"), "key": encoded(f"/apisix/{name}/")})
        headers = {"Connection": "close, TE", "TE": "trailers", "User-Agent": "LuaSocket 3.0.0"}
        connection = fixture.connection()
        connection.request("POST", "/v3/kv/put", body, headers)
        assert_equal(connection.getresponse().status, 200, "the status of a put by `apisix init`")
        connection.close()
    first = c.set("/apisix/routes/1", CONFIGURATION, prev_kv=True)
    assert "prev_kv" not in first, "there was no route before"
    second = c.set("/apisix/routes/1", CONFIGURATION | {"id": "1"}, prev_kv=True)
    assert_equal(decode_kv(second["prev_kv"]), ("/apisix/routes/1", CONFIGURATION), "the route before")
    found, routes = c.readdir("/apisix/routes/")
    assert_equal(routes, [("/apisix/routes/", None), ("/apisix/routes/1", CONFIGURATION | {"id": "1"})], "the routes")
    assert_equal(found["header"]["revision"], second["header"]["revision"], "the revision that a watch continues from")

    def update_if(revision):
        """Updates the route if its mod revision matches."""
        compare = {"key": encoded("/apisix/routes/1"), "target": "MOD", "result": "EQUAL", "mod_revision": revision}
        request = {"key": encoded("/apisix/routes/1"), "value": encoded("{}")}
        return c.call("/kv/txn", {"compare": [compare], "success": [{"requestPut": request}]}).get("succeeded")

    assert_equal(update_if(first["header"]["revision"]), None, "an update of a route that changed")
    assert_equal(update_if(second["header"]["revision"]), True, "an update of a route")
    compare = {"target": "CREATE", "key": encoded("/apisix/routes/1"), "createRevision": 0}
    request = {"requestPut": {"key": encoded("/apisix/routes/1"), "value": encoded("{}")}}
    assert_equal(
        c.call("/kv/txn", {"compare": [compare], "success": [request]}).get("succeeded"),
        None,
        "setnx of an existing key",
    )
    assert_equal(
        c.call("/kv/deleterange", {"key": encoded("/apisix/routes/none")}).get("deleted"),
        None,
        "deleting a missing key",
    )
    assert_equal(c.rmdir("/apisix/routes/")["deleted"], "2", "the number of deleted keys")
    assert_equal(c.readdir("/apisix/routes/")[0].get("kvs"), None, "the routes that are left")


def watched(fixture):
    c = Client(fixture)
    revision = int(c.set("/apisix/upstreams/1", {})["header"]["revision"])
    watch = c.watchdir("/apisix/", revision + 1)
    assert_equal(next(watch)["result"]["created"], True, "the first message")

    def events():
        return [(one.get("type"), decode_kv(one["kv"])) for one in next(watch)["result"]["events"]]

    c.set("/apisix/routes/1", CONFIGURATION)
    assert_equal(events(), [(None, ("/apisix/routes/1", CONFIGURATION))], "a new route")
    long = {"id": "x" * 100_000}
    c.set("/apisix/routes/2", long)
    assert_equal(events(), [(None, ("/apisix/routes/2", long))], "a long route")
    c.rmdir("/apisix/routes/")
    gone = [("DELETE", (f"/apisix/routes/{number}", None)) for number in (1, 2)]
    assert_equal(events(), gone, "the deleted routes")
    watch.close()

    # A watch from a compacted revision is cancelled, which makes APISIX reload everything.
    last = int(c.set("/apisix/upstreams/1", {})["header"]["revision"])
    c.call("/kv/compaction", {"revision": last})
    watch = c.watchdir("/apisix/", revision)
    messages = [next(watch)["result"]]
    if "compact_revision" not in messages[-1]:
        messages.append(next(watch)["result"])
    assert_equal(
        (messages[-1]["compact_revision"], messages[-1]["canceled"]),
        (str(last), True),
        "the response to an old revision",
    )
    watch.close()


def leases(fixture):
    c = Client(fixture)
    granted = c.call("/lease/grant", {"TTL": 60, "ID": 0})
    assert_equal((granted["TTL"], int(granted["ID"]) > 0), ("60", True), "a lease")
    # The id is a string in the response, and is sent back as one.
    lease = {"ID": granted["ID"]}
    c.set("/apisix/server_info", {"up": 1}, prev_kv=True, lease=lease["ID"])
    assert_equal(c.call("/lease/keepalive", lease)["result"]["TTL"], "60", "the TTL after a renewal")
    left = c.call("/kv/lease/timetolive", lease | {"keys": True})
    assert_equal([b64decode(key) for key in left["keys"]], [b"/apisix/server_info"], "the keys of the lease")
    listed = c.call("/lease/leases")
    assert lease in listed["leases"], f"the list has the lease: {listed}"
    c.call("/kv/lease/revoke", lease)
    assert_equal(c.readdir("/apisix/server_info")[1], [], "the keys of a revoked lease")
    assert_equal("TTL" in c.call("/lease/keepalive", lease)["result"], False, "the renewal of a revoked lease")
