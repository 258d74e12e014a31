"""A primary and a replica, and the checks that the primary has not been demoted."""

import base64
import time
from pathlib import Path
from typing import Any

import psycopg2

from cluster import TIMEOUT, Cluster
from fixture import assert_equal, wait_until
from node import LEADER_KEY, Node

WRITE_INTERVAL = 0.1
# The first eight digits in the name of a WAL file are its timeline.
WRITE = "INSERT INTO writes VALUES (now()) RETURNING left(pg_walfile_name(pg_current_wal_lsn()), 8)"


class Demoted(Exception):
    pass


class Database:
    """All statements use one session. It ends with its postmaster, so no restart between two writes is missed."""

    def __init__(self, cluster: Cluster, programs: Path, directory: Path) -> None:
        self._cluster = cluster
        self.primary = Node(cluster, programs, directory, 1)
        wait_until(lambda: self.primary.get("/primary"), "the start of the primary", TIMEOUT)
        self.replica = Node(cluster, programs, directory, 2)
        wait_until(lambda: self.replica.get("/replica"), "the start of the replica", TIMEOUT)
        self._session = psycopg2.connect(
            host="127.0.0.1", port=self.primary.sql_port, user="postgres", options=f"-c statement_timeout={TIMEOUT}s"
        )
        self._session.autocommit = True
        self._session.cursor().execute("CREATE TABLE writes (time timestamptz)")
        self._timeline = self._query(WRITE)
        self._leader = self._leader_key()
        assert_equal(self._leader[0], self.primary.name, "the holder of the leader key")

    def write(self) -> None:
        if (timeline := self._query(WRITE)) != self._timeline:
            raise Demoted(f"the timeline has changed from {self._timeline} to {timeline}")

    def write_for(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.write()
            time.sleep(WRITE_INTERVAL)

    def check(self) -> None:
        """Needs a healthy cluster."""
        self.write()
        if (leader := self._leader_key()) != self._leader:
            raise Demoted(f"the holder and create revision of the leader key were {self._leader}, and are {leader}")
        position = self._query("SELECT pg_current_wal_lsn()")
        replayed = f"SELECT bool_or(replay_lsn >= '{position}') FROM pg_stat_replication"
        wait_until(lambda: self._query(replayed), "the replay of all writes by the replica", TIMEOUT)

    def _leader_key(self) -> tuple[str, str]:
        """The holder, and the create revision, which shows whether the key has expired in between."""
        response = wait_until(lambda: self._cluster.members[0].get(LEADER_KEY), "a read of the leader key", TIMEOUT)
        if "kvs" not in response:
            raise Demoted("the leader key does not exist")
        return base64.b64decode(response["kvs"][0]["value"]).decode(), response["kvs"][0]["create_revision"]

    def _query(self, statement: str) -> Any:
        try:
            with self._session.cursor() as cursor:
                cursor.execute(statement)
                return cursor.fetchone()[0]
        except psycopg2.Error as error:
            raise Demoted(f"a statement at the primary has failed: {error}") from error
