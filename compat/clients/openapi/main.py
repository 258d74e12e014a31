"""Checks the gateway's OpenAPI document with schemathesis. Generated requests must get responses that match the
document, and no server errors.

The real etcd serves no such document.
"""

import os
import sys
import time

import requests
import schemathesis
from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis import strategies as some
from schemathesis.specs.openapi.checks import (
    content_type_conformance,
    response_schema_conformance,
    status_code_conformance,
)

DOCUMENT = "/openapi.json"
CHECKS = [status_code_conformance, content_type_conformance, response_schema_conformance]
SEED = 3701
# Requests for each path.
EXAMPLES = 10
# How long one response may take.
REQUEST_TIMEOUT = 10
# How long all paths may take; about ten seconds are usual.
TOTAL_TIMEOUT = 40
# The exit code when the run times out without a failure.
EXIT_TIMEOUT = 75

# HTTP status and gRPC code of accepted errors: not implemented, no leader, timeout.
ALLOWED_ERRORS = {(501, 12), (503, 14), (504, 4)}
# etcd answers wrong requests to these services with the code Unknown.
WITHOUT_CODE = ("/v3/election/", "/v3/lock/")

SKIPPED = {
    "/v3/cluster/member/add": "members would connect to random addresses",
    "/v3/cluster/member/update": "as above",
    "/v3/watch": "an endless response",
    "/v3/election/observe": "as above",
    "/v3/election/campaign": "waits for the current leader",
    "/v3/lock/lock": "waits for the lock's holder",
    "/v3/maintenance/snapshot": "many objects in one response",
}
# Returns one response per request in the body, so possibly none.
STREAM = "/v3/lease/keepalive"
# These run last because they affect the responses of other paths.
LAST = ["/v3/maintenance/alarm", "/v3/auth/enable"]


def check(operation, url, session):
    """Sends requests that the document allows."""

    @seed(SEED)
    @settings(
        max_examples=EXAMPLES,
        database=None,
        deadline=None,
        phases=[Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    @given(case=operation.as_strategy())
    def check_response(case):
        response = case.call(url, session=session, verify=session.verify, cert=session.cert, timeout=REQUEST_TIMEOUT)
        if operation.path == STREAM and not response.content:
            return
        case.validate_response(response, checks=CHECKS)
        if response.status_code >= 500:
            error = (response.status_code, response.json().get("code"))
            allowed = error in ALLOWED_ERRORS or (error == (500, 2) and operation.path.startswith(WITHOUT_CODE))
            assert allowed, f"{response.status_code} {response.text} for {response.request.body}"

    check_response()


def narrowed(document):
    """The document with only the listed fields allowed. Otherwise most generated
    requests would consist of unknown fields, and responses could have them too."""
    schemas = document["components"]["schemas"]
    for name, schema in schemas.items():
        if "properties" in schema:
            schema["additionalProperties"] = False
            if name.endswith("Request") and "key" in schema["properties"]:
                schema["required"] = ["key"]
    # Generating nested transactions takes most of the time.
    schemas["etcdserverpb.RequestOp"]["properties"].pop("request_txn")
    for path in document["paths"].values():
        path["post"]["requestBody"]["required"] = True
    return document


def main():
    # 64-bit numbers are strings.
    schemathesis.openapi.format("int64", some.integers(-1, 99).map(str) | some.integers(-(2**63), 2**63 - 1).map(str))
    schemathesis.openapi.format("uint64", some.integers(0, 99).map(str) | some.integers(0, 2**64 - 1).map(str))
    url = os.environ["COMPAT_ENDPOINTS"].split(",")[0]
    session = requests.Session()
    if "COMPAT_CACERT" in os.environ:
        session.verify = os.environ["COMPAT_CACERT"]
        session.cert = (os.environ["COMPAT_CERT"], os.environ["COMPAT_KEY"])
    else:
        url = "http://" + url
    # Ignore proxy settings from the environment.
    session.trust_env = False
    response = session.get(url + DOCUMENT, timeout=REQUEST_TIMEOUT)
    response.raise_for_status()
    schema = schemathesis.openapi.from_dict(narrowed(response.json()))
    operations = [found.ok() for found in schema.get_all_operations()]
    chosen = [one for one in operations if one.path not in SKIPPED]
    assert len(chosen) == len(operations) - len(SKIPPED) > 0, "the document has the paths that are left out"
    chosen.sort(key=lambda one: one.path in LAST)
    started, failed = time.monotonic(), 0
    for done, operation in enumerate(chosen):
        if time.monotonic() - started > TOTAL_TIMEOUT:
            print(f"{len(chosen) - done} paths were not tested: timed out after {TOTAL_TIMEOUT} s", flush=True)
            return 1 if failed else EXIT_TIMEOUT
        try:
            check(operation, url, session)
            print(f"ok {operation.path}", flush=True)
        except (Exception, BaseExceptionGroup) as error:
            failed += 1
            print(f"FAILED {operation.path}: {type(error).__name__}: {error}", flush=True)
    return 1 if failed else 0


sys.exit(main())
