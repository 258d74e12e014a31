// The driver of etcd3 for Node. compat/clients/README.md describes the protocol.

const fs = require("node:fs");
const readline = require("node:readline");
const tls = require("node:tls");
const { Etcd3 } = require("etcd3");

const TIMEOUT_MS = 5000;
const TTL_SECONDS = 10;

/** @typedef {(number: string, header?: import("etcd3").IResponseHeader) => void} Reply */

// The library sends an IP address as the server's name, and Node refuses that. The members have no host names, and the
// library's login takes no options. Without the name, Node checks the certificate against the address.
const connectTls = tls.connect;
Object.assign(tls, {
  /** @type {(options: import("node:tls").ConnectionOptions, listener: () => void) => unknown} */
  connect: (options, listener) => connectTls({ ...options, servername: undefined }, listener),
});

function connect() {
  const { COMPAT_ENDPOINTS = "", COMPAT_CACERT } = process.env;
  return new Etcd3({
    hosts: COMPAT_ENDPOINTS.split(","),
    credentials: COMPAT_CACERT ? { rootCertificate: fs.readFileSync(COMPAT_CACERT) } : undefined,
    auth: { username: "root", password: "secret" },
    defaultCallOptions: (call) => (call.isStream ? {} : { deadline: Date.now() + TIMEOUT_MS }),
    // Like a new process, a new client must not reuse the connections of the others.
    grpcOptions: { "grpc.use_local_subchannel_pool": 1 },
  });
}

const shared = connect();

/** @type {(client: Etcd3, key: string, ok: Reply) => Promise<void>} */
async function put(client, key, ok) {
  const { header } = await client.put(key).value("");
  ok(header.revision, header);
}

/** @type {(key: string, serializable: boolean, ok: Reply) => Promise<void>} */
async function get(key, serializable, ok) {
  const { kvs, header } = await shared.get(key).serializable(serializable).exec();
  ok(kvs[0]?.mod_revision ?? "0", header);
}

/** @type {Record<string, (key: string, ok: Reply) => Promise<void>>} */
const commands = {
  open: async (_, ok) => ok("0"),
  put: (key, ok) => put(shared, key, ok),
  get: (key, ok) => get(key, false, ok),
  serializable: (key, ok) => get(key, true, ok),
  new: (key, ok) => {
    const client = connect();
    return put(client, key, ok).finally(() => client.close());
  },
  lease: (_, ok) =>
    new Promise((_, lost) => {
      const lease = connect().lease(TTL_SECONDS);
      lease.on("keepaliveSucceeded", (renewal) => ok(renewal.ID, renewal.header));
      lease.on("lost", lost);
    }),
  watch: (key, ok) =>
    new Promise((_, ended) => {
      const watcher = connect().watch().key(key).watcher();
      watcher.on("connected", (created) => ok("0", created.header));
      watcher.on("data", ({ events, header }) => {
        for (const event of events) ok(event.kv.mod_revision, header);
      });
      watcher.on("error", ended);
      watcher.on("end", () => ended("the watch has ended"));
    }),
};

readline.createInterface({ input: process.stdin }).on("line", (line) => {
  const [call, command, key] = line.split(" ");
  commands[command](key, (number, header) => console.log(call, "ok", number, header?.member_id ?? "0")).catch((error) =>
    console.log(call, "error", JSON.stringify(String(error))),
  );
});
