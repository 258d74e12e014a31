// A client certificate identifies the user without a login, and the console shows when certificates expire.

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { follow, logIn, press, region, sees, setUp } from "./browser.js";

const { cluster, open } = await setUp({ tls: true });

/** @param {string} name */
function file(name) {
  const paths = readdirSync(cluster.directory, { recursive: true, encoding: "utf8" });
  return join(cluster.directory, paths.find((path) => basename(path) === name) ?? name);
}

test("the Cluster page shows when the certificates of members and clients expire", async (t) => {
  const certificate = { origin: cluster.origin("m1"), certPath: file("client.pem"), keyPath: file("client-key.pem") };
  const page = await open(t, "cluster", { clientCertificates: [certificate], ignoreHTTPSErrors: true });
  const rows = region(page, "Certificates").getByRole("row");
  const end = new Date(new X509Certificate(readFileSync(file("client.pem"))).validTo);
  await sees(rows.filter({ hasText: "user client" }), end.toLocaleDateString("en-GB", { dateStyle: "medium" }));
  await sees(rows, "m1, m2, m3");
});

test("the common name is the user if that has the role for it, and a login overrides it", async (t) => {
  const flags = ["--cacert", file("ca.pem"), "--cert", file("client.pem"), "--key", file("client-key.pem")];
  for (const line of [
    "put /mine/key visible",
    "put /theirs/key hidden",
    "user add root:root-password",
    "user grant-role root root",
    "user add client --no-password",
    "role add mine",
    "role grant-permission mine read /mine/ --prefix",
    "user grant-role client mine",
    "role add quorate-console",
    "auth enable",
  ]) {
    await cluster.etcdctl(line, flags);
  }
  const certificate = { origin: cluster.origin("m1"), certPath: file("client.pem"), keyPath: file("client-key.pem") };
  const page = await open(t, "keys", { clientCertificates: [certificate], ignoreHTTPSErrors: true });
  await sees(page, "only if its user has the role quorate-console");
  await cluster.etcdctl("user grant-role client quorate-console", [...flags, "--user", "root:root-password"]);
  await page.reload();
  await follow(page, "/mine/");
  await follow(page, "key");
  await sees(page, "visible");
  assert.equal(await page.locator("#session .user").textContent(), "client");

  await follow(page, "Keys");
  await press(page, "Log in");
  await logIn(page, "root", "root-password");
  await sees(page, "/theirs/");
});
