// Runs a playground of three members for a test file. QUORATE_BIN names the directory of `etcd`.

import { execFile, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";

const START_MILLISECONDS = 60_000;
const PORT_ATTEMPTS_MAX = 20;
const OPERATIONS_MAX = 128;
export const NAMES = ["m1", "m2", "m3"];

/** @param {string | Buffer} data */
export const base64 = (data) => Buffer.from(data).toString("base64");

/** @param {string} name */
function program(name) {
  if (!process.env.QUORATE_BIN) throw new Error("set QUORATE_BIN to the directory that contains etcd");
  return resolve(process.env.QUORATE_BIN, name);
}

/** @param {number} port @returns {Promise<boolean>} */
const isFree = (port) =>
  new Promise((resolve) => {
    const server = createServer().once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });

/** Below the ephemeral range, so that no connection takes the port of a killed member. */
async function freeBasePort() {
  for (let attempt = 0; attempt < PORT_ATTEMPTS_MAX; attempt++) {
    const base = randomInt(23000, 23970);
    const free = await Promise.all([0, 1, 10, 11, 20, 21].map((offset) => isFree(base + offset)));
    if (free.every(Boolean)) return base;
  }
  throw new Error("no free ports");
}

/**
 * Runs one member until the test ends, for flags that a playground does not pass on.
 *
 * @param {import("node:test").TestContext} t
 * @param {(directory: string) => Promise<string[]>} flagsIn May write the files that the flags name.
 */
export async function startMember(t, flagsIn) {
  const directory = await mkdtemp(join(tmpdir(), "quorate-console-"));
  const port = await freeBasePort();
  const [origin, peer] = [port, port + 1].map((port) => `http://127.0.0.1:${port}`);
  const flags = [
    ...["--data-dir", join(directory, "data"), "--enable-console", "--initial-cluster", `default=${peer}`],
    ...["--listen-client-urls", origin, "--advertise-client-urls", origin],
    ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
    ...(await flagsIn(directory)),
  ];
  const child = spawn(program("etcd"), flags, { stdio: "ignore" });
  const exited = once(child, "exit");
  t.after(async () => {
    child.kill();
    await exited;
    await rm(directory, { recursive: true });
  });

  /** Waits for the member to start. @param {string} line Arguments, separated by spaces. */
  function etcdctl(line) {
    const timeouts = ["dial", "command"].map((kind) => `--${kind}-timeout=${START_MILLISECONDS}ms`);
    return promisify(execFile)(program("etcdctl"), ["--endpoints", origin, ...timeouts, ...line.split(" ")]);
  }
  return { origin, etcdctl };
}

/** @typedef {Awaited<ReturnType<typeof startCluster>>} Cluster */

export async function startCluster({ tls = false } = {}) {
  const directory = await mkdtemp(join(tmpdir(), "quorate-console-"));
  const port = await freeBasePort();
  const flags = ["--base-port", `${port}`, "--data-dir", directory, ...(tls ? ["--tls"] : [])];
  const child = spawn(program("etcd"), ["playground", ...flags]);
  const exited = once(child, "exit");
  process.once("exit", () => child.kill());
  const killed = new Set();
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (data) => {
      output += data;
      child.emit("output");
    });
  }

  /** @param {RegExp} pattern */
  async function printed(pattern, from = 0) {
    const signal = AbortSignal.timeout(START_MILLISECONDS);
    while (!pattern.test(output.slice(from))) {
      await Promise.race([once(child, "output", { signal }), exited]).catch(() => {});
      if (signal.aborted || child.exitCode !== null) throw new Error(`expected ${pattern} in:\n${output}`);
    }
  }
  await printed(/Ctrl-C stops/);

  /** @param {string} name */
  const origin = (name) => `${tls ? "https" : "http"}://127.0.0.1:${port + 10 * NAMES.indexOf(name)}`;

  /** Calls etcd's JSON gateway without TLS or a user. @param {string} path @param {object} request */
  async function call(path, request, member = "m1") {
    const response = await fetch(`${origin(member)}/v3/${path}`, { method: "POST", body: JSON.stringify(request) });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return response.json();
  }

  /** @param {string} name @param {NodeJS.Signals} kind */
  function signal(name, kind) {
    const pids = [...output.matchAll(new RegExp(` ${name} (?:restarted, pid )?(\\d+)[,\\n]`, "g"))];
    process.kill(Number(pids.at(-1)?.[1]), kind);
  }

  return {
    directory,
    origin,
    call,
    /** @param {string} line Arguments, separated by spaces. @param {string[]} flags */
    async etcdctl(line, flags = []) {
      return (await promisify(execFile)(join(directory, "etcdctl"), [...flags, ...line.split(" ")])).stdout;
    },
    /** @param {string | Buffer} key @param {string | Buffer} value @returns {Promise<Int64>} The revision. */
    async put(key, value, lease = "0", member = "m1") {
      return (await call("kv/put", { key: base64(key), value: base64(value), lease }, member)).header.revision;
    },
    /** @param {string[]} keys */
    async putAll(keys, value = "value") {
      for (let start = 0; start < keys.length; start += OPERATIONS_MAX) {
        const puts = keys
          .slice(start, start + OPERATIONS_MAX)
          .map((key) => ({ key: base64(key), value: base64(value) }));
        await call("kv/txn", { success: puts.map((request_put) => ({ request_put })) });
      }
    },
    /** @param {string | Buffer} key */
    async get(key) {
      /** @type {KeyValue | undefined} */
      const kv = (await call("kv/range", { key: base64(key) })).kvs?.[0];
      return kv && { ...kv, bytes: Buffer.from(kv.value ?? "", "base64"), text: atob(kv.value ?? "") };
    },
    async leader() {
      const statuses = await Promise.all(NAMES.map((name) => call("maintenance/status", {}, name)));
      return NAMES[statuses.findIndex((status) => status.leader === status.header.member_id)];
    },
    signal,
    /** @param {string} name */
    async kill(name) {
      const from = output.length;
      signal(name, "SIGKILL");
      killed.add(name);
      await printed(/restarts the exited members/, from);
    },
    /** Restarts the killed members. */
    async restart() {
      const from = output.length;
      child.kill("SIGUSR1");
      for (const name of killed) await printed(new RegExp(`${name} restarted, pid \\d+\\n`), from);
      killed.clear();
    },
    async stop() {
      child.kill();
      await exited;
      await rm(directory, { recursive: true });
    },
  };
}
