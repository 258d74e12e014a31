// The Activity page, as `etcdctl top`: the load of each member, the busiest prefixes and clients, and slow requests.

import { onSurvey } from "./cluster/monitor.js";
import { memberCells } from "./cluster/page.js";
import { call } from "./lib/api.js";
import { decode, visible } from "./lib/bytes.js";
import { h, patch, show } from "./lib/dom.js";
import { clock, count, latency, number, rate, size } from "./lib/format.js";
import { keyLink, link, prefixLink } from "./lib/route.js";
import {
  badge,
  bar,
  card,
  choices,
  empty,
  heading,
  keepLoading,
  keyName,
  loading,
  notice,
  table,
} from "./lib/widgets.js";

/** @import { Child } from "./lib/dom.js" */

const POLL_MILLISECONDS = 2000;
/** By their labels. */
const DEPTHS = { 1: 1, 2: 2, 3: 3, 4: 4, 5: 5, Keys: 1000 };
const MEMBER_COLUMNS = [">Reads/s", ">Writes/s", ">Events/s", ">Mean", ">p99", ">Sync p99", ">Lag", ">Watchers"];

/** @param {Member} member */
function memberRow(member) {
  const { rates, observation, lag } = member;
  return [
    ...memberCells(member),
    ...[rates?.reads, rates?.writes, rates?.events].map((value) => (rates ? rate(value) : "–")),
    ...[rates?.request_mean, rates?.request_p99, rates?.sync_p99].map(latency),
    ...[lag, observation?.watchers].map((value) => (observation ? count(value) : "–")),
  ];
}

/** A name from the statistics is a prefix or a whole key. @param {Bytes} name */
const nameLink = (name) => h("a", { href: /(^|\/)$/.test(name) ? prefixLink(name) : keyLink(name) }, keyName(name));

/** @param {string} column @param {Load[] | undefined} loads @param {(name: Bytes) => Child} label */
function loadTable(column, loads, label) {
  if (!loads) return empty("pulse", "No requests", "There were none in the last few seconds.");
  /** @param {Load} load */
  const calls = (load) => number(load.reads) + number(load.writes);
  const most = Math.max(...loads.map(calls));
  const rows = loads.map((load) => {
    const { name, reads, writes, bytes, mean } = load;
    return [label(decode(name)), bar(calls(load) / most), rate(reads), rate(writes), size(bytes), latency(mean)];
  });
  return h("div.loads", table([column, "Calls", ">Reads/s", ">Writes/s", ">Bytes/s", ">Mean"], rows));
}

/** @param {SlowRequest[] | undefined} requests */
function slowTable(requests) {
  if (!requests) return empty("good", "No slow requests", "There were none in the last 15 minutes.");
  const rows = requests.map(({ time, took, member = "", method, key, client = "", outcome = "" }) => [
    clock(time * 1000),
    method,
    keyName(decode(key)),
    h("code", visible(client)),
    visible(member),
    badge(outcome === "OK" ? "good" : "bad", outcome),
    latency(took),
  ]);
  return table(["Time", "Method", "Key", "Client", "Member", "Outcome", ">Duration"], rows);
}

/** @param {Activity} activity @param {string} depth */
function sections({ prefixes, clients, slow, is_filtered, missing }, depth) {
  const depths = Object.fromEntries(Object.keys(DEPTHS).map((depth) => [depth, link("activity", { depth })]));
  return [
    h(
      "div.problem",
      is_filtered && notice("info", "Only requests for keys that you may read are shown. Only root sees the clients."),
      missing && notice("warn", `The figures below omit ${visible(missing.join(", "))}.`),
    ),
    card("Busiest prefixes", ["Depth", choices("switch", depth, depths)], loadTable("Prefix", prefixes, nameLink)),
    !is_filtered && card("Busiest clients", "estimated from samples", loadTable("Client", clients, keyName)),
    card("Slow requests", "last 15 minutes", slowTable(slow)),
  ];
}

/** @param {import("./lib/route.js").View} view */
export async function activityPage({ root, params, signal }) {
  const [label, depth] = Object.entries(DEPTHS).find(([label]) => label === params.depth) ?? ["2", 2];
  const members = h("div");
  const details = h("div.page", loading());
  show(root, heading("Activity", "The load of the last few seconds."), members, details);
  onSurvey(signal, (survey) =>
    patch(members, card("Members", "", table(["Name", "State", ...MEMBER_COLUMNS], survey.members.map(memberRow)))),
  );
  await keepLoading(details, POLL_MILLISECONDS, signal, async () =>
    sections(await call("inspect/activity", { depth }, signal), label),
  );
}
