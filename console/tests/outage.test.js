// What the console says while a cluster refuses writes, and afterwards.

import assert from "node:assert/strict";
import { test } from "node:test";
import { region, sees, setUp } from "./browser.js";
import { NAMES, startMember } from "./cluster.js";

const { cluster, open } = await setUp();

test("the headline says that an alarm refuses all writes", async (t) => {
  const member = await startMember(t, async () => ["--auto-disarm-nospace=false"]);
  await member.etcdctl("put key value");
  /** @param {string} path @param {object} request */
  const call = async (path, request) =>
    (await fetch(`${member.origin}/v3/maintenance/${path}`, { method: "POST", body: JSON.stringify(request) })).json();
  await call("alarm", { action: "ACTIVATE", alarm: "NOSPACE", memberID: (await call("status", {})).header.member_id });

  const page = await open(t, "cluster");
  await page.goto(`${member.origin}/console/`);
  const headline = region(page, "Health").getByRole("heading");
  await sees(headline, "The alarm NOSPACE is active, so writes are refused");
  await member.etcdctl("alarm disarm");
  await sees(headline, "default is the leader");
});

test("a replica that the leader has never heard is not shown as current", async (t) => {
  const member = await startMember(t, async () => []);
  await member.etcdctl("member add r1 --replica --peer-urls=http://127.0.0.1:1");

  const page = await open(t, "cluster");
  await page.goto(`${member.origin}/console/`);
  await sees(page, "unknown for");
  assert.match(await region(page, "Health").innerText(), /1 of 1 voters? available/);
});

test("members that hang never count as available", async (t) => {
  const leader = await cluster.leader();
  const [member, follower] = NAMES.filter((name) => name !== leader);
  const page = await open(t, "cluster", { member });
  await sees(page, "3 of 3 voters available");

  const hanging = [leader, follower];
  for (const name of hanging) cluster.signal(name, "SIGSTOP");
  try {
    const health = region(page, "Health");
    await sees(health, "are unreachable");
    assert.match(await health.innerText(), /1 of 3 voters available/);
  } finally {
    for (const name of hanging) cluster.signal(name, "SIGCONT");
  }
  await sees(page, "3 of 3 voters available");
});

test("views that have failed without a quorum load when it is back", async (t) => {
  await cluster.call("lease/grant", { ID: 7, TTL: 600 });
  await cluster.kill("m2");
  await cluster.kill("m3");
  const [leases, access] = [await open(t, "leases"), await open(t, "access")];
  for (const page of [leases, access]) await sees(page, "This view cannot be loaded");

  await cluster.restart();
  await sees(leases, "0000000000000007");
  await sees(access, "No users");
});
