"""Enables authentication, lets each client work as a user who may access one prefix, and disables it again."""

import apisix
import patroni_class
from fixture import assert_equal

# The keys of the Patroni cluster `auth`.
PREFIX = "/service/auth/"


def passwords(fixture):
    admin = fixture.client()
    for name in ("root", "alice"):
        call(admin, "user/add", name=name, password="secret")
        call(admin, "role/add", name=name)
        call(admin, "user/grant", user=name, role=name)
    keys = {"key": apisix.encoded(PREFIX), "range_end": apisix.encoded(apisix.range_end(PREFIX))}
    call(admin, "role/grant", name="alice", perm=keys | {"permType": "READWRITE"})
    call(admin, "enable")

    resty = apisix.Client(fixture)
    assert_equal(resty.log_in("alice", "wrong")["code"], 3, "the code for a wrong password")
    resty.log_in("alice", "secret")
    assert_equal(resty.set("other", 1)["message"], "etcdserver: permission denied", "the refusal")
    revision = resty.set(PREFIX + "a", 1)["header"]["revision"]
    responses = resty.watchdir(PREFIX, revision)
    next(responses)
    assert_equal(len(next(responses)["result"]["events"]), 1, "the number of events")
    responses.close()

    assert_equal(logged_in(fixture, "alice").get(PREFIX + "a"), [b"1"], "the value")

    # With `use_proxies`, Patroni stays with the given member.
    options = {"username": "alice", "password": "secret", "use_proxies": True}
    node = patroni_class.node(fixture, "one", "auth", fixture.endpoints[:1], **options)
    assert_equal(bool(node.initialize(create_new=True, sysid="7313")), True, "the initialisation")
    patroni_class.wait_for(node, lambda c: c.initialize == "7313", "the initialisation")

    call(logged_in(fixture, "root"), "disable")
    # A linearizable read waits until the member has applied the change.
    for index in range(len(fixture.endpoints)):
        fixture.client(index).get("settled")


def call(client, path, **body):
    return client.post(client.get_url(f"/auth/{path}"), json=body)


def logged_in(fixture, name):
    """OpenStack's client has no login, so the token is added to its session."""
    client = fixture.client()
    client.session.headers["Authorization"] = call(client, "authenticate", name=name, password="secret")["token"]
    return client
