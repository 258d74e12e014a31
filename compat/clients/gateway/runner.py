"""Runs the parts of a program and reports them."""

import os
import sys
import threading
import time
import traceback

from fixture import Fixture

# The slowest part takes about five seconds.
PART_TIMEOUT = 40
# The exit code when all failures are timeouts.
EXIT_TIMEOUT = 75


def main(parts):
    code = run(parts)
    sys.stderr.flush()
    # Library threads would keep the process alive.
    os._exit(code)


def run(parts):
    fixture = Fixture.from_environment()
    failed = timed_out = 0
    for name, part in parts:
        started = time.monotonic()
        errors = []
        # Some library calls have no timeout, and some leak threads.
        thread = threading.Thread(target=attempt, args=(part, fixture, errors), daemon=True)
        thread.start()
        thread.join(PART_TIMEOUT)
        if thread.is_alive():
            errors.append(TimeoutError(f"timed out after {PART_TIMEOUT} s"))
        if errors:
            failed += 1
            timed_out += isinstance(errors[0], TimeoutError)
            print(f"FAILED {name}: {type(errors[0]).__name__}: {errors[0]}", flush=True)
        else:
            print(f"ok {name} ({(time.monotonic() - started) * 1000:.0f} ms)", flush=True)
    if failed > 0:
        print(f"{failed} of {len(parts)} parts failed, {timed_out} of them timed out", flush=True)
        return EXIT_TIMEOUT if timed_out == failed else 1
    return 0


def attempt(part, fixture, errors):
    """Runs a part and appends its failure, if any, to `errors`."""
    try:
        part(fixture)
    except Exception as error:
        traceback.print_exc()
        errors.append(error)
