// How the ages of backups and the ends of certificates are judged.

import assert from "node:assert/strict";
import { test } from "node:test";
import { backupState } from "../src/cluster/backup.js";
import { expiries } from "../src/cluster/certificates.js";

const NOW = 1_800_000_000;
const DAY = 86_400;

/** @param {string} name @param {Observation} observation @returns {Member} */
const member = (name, observation) => ({ id: name, name, observation: { counters: { time: NOW }, ...observation } });

/** @param {number} days */
const after = (days) => `${NOW + days * DAY}`;

/** @param {Member[]} members */
const rows = (members) => expiries(members, NOW).map((it) => `${it.name} (${it.holders}): ${it.tone}, ${it.label}`);

test("the newest backup of any member counts, by that member's clock", () => {
  const stale = member("m1", { backups: { archive_time: NOW - 1000 } });
  const ahead = member("m2", { counters: { time: NOW + 500 }, backups: { archive_time: NOW + 480 } });
  assert.equal(backupState([stale]).isRecent, false);
  assert.equal(backupState([stale, ahead]).archive, 20);
});

test("the snapshot of an archiver that stores nothing is no backup", () => {
  assert.equal(backupState([member("m1", { backups: { snapshot_time: NOW - 60 } })]).isRecent, true);
  assert.equal(backupState([member("m1", { backups: { snapshot_time: NOW - 60, report_time: NOW } })]).isRecent, false);
});

test("certificates are listed once, the most urgent first", () => {
  const authority = { source: "ca.pem", subject: "ca", not_after: after(400) };
  const certificates = [
    authority,
    { source: "ca.pem", subject: "old ca", not_after: after(-2) },
    { source: "a.pem", subject: "soon", not_after: after(20) },
    { source: "b.pem", subject: "very soon", not_after: after(3) },
    { source: "c.pem", subject: "automatic", not_after: after(2), renewal_due: after(1) },
    { source: "d.pem", subject: "overdue", not_after: after(40), renewal_due: after(-1) },
  ];
  assert.deepEqual(rows([member("m1", { certificates }), member("m2", { certificates: [authority] })]), [
    "very soon (m1): bad, in 3 d",
    "old ca (m1): warn, expired 2 d ago",
    "soon (m1): warn, in 20 d",
    "overdue (m1): warn, not renewed",
    "automatic (m1): good, renews itself",
    "ca (m1,m2): good, in 400 d",
  ]);
});

test("the certificate of a client is listed until the client has replaced it", () => {
  const old = { user: "app", serial: "1", not_after: after(3), connected_at: "1" };
  const next = member("m2", {
    identities: { clients: [{ ...old, serial: "2", not_after: after(90), connected_at: "2" }] },
  });
  const renewed = "user app (client): good, in 90 d";
  assert.deepEqual(rows([member("m1", { identities: { clients: [old] } }), next]), [renewed]);
  const open = member("m1", { identities: { clients: [{ ...old, is_open: true }] } });
  assert.deepEqual(rows([open, next]), ["user app (client): bad, in 3 d", renewed]);
});
