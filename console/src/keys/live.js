// The latest changes below a prefix, as they happen. Memory and drawing are bounded at any rate of changes.

import { poll, watch } from "../lib/api.js";
import { decode, escapeKey, prefixRange } from "../lib/bytes.js";
import { h, patch } from "../lib/dom.js";
import { clock, count, cut, plural } from "../lib/format.js";
import { keyLink } from "../lib/route.js";
import { button, card, empty, explain, keyName, notice, table } from "../lib/widgets.js";
import { changeBadge } from "./history.js";
import { mayBeObject } from "./kubernetes.js";

const ROWS_MAX = 100;
const VALUE_LENGTH_MAX = 60;
const DRAW_MILLISECONDS = 300;
/** Above this many bytes of JSON per second, about 50,000 small changes, the watch pauses. */
const BYTES_PER_SECOND_MAX = 10_000_000;

/** Only the member can tell a Secret from other Kubernetes objects, so none is shown. @param {Bytes} value */
const excerptOf = (value) =>
  mayBeObject(value) ? "(a Kubernetes object)" : cut(escapeKey(value.slice(0, 3 * VALUE_LENGTH_MAX)), VALUE_LENGTH_MAX);

/** @param {Bytes} prefix @param {AbortSignal} signal */
export function liveChanges(prefix, signal) {
  const root = h("div.live");
  /** The newest first. @type {(Change & { time: number, excerpt: string })[]} */
  let changes = [];
  let total = 0;
  let status = "Connecting";
  /** @type {Node | undefined} */
  let problem;
  /** Absent while paused. @type {AbortController | undefined} */
  let running;
  let isDirty = false;

  function draw() {
    isDirty = false;
    const rows = changes.map((change) => {
      const key = decode(change.kv.key);
      return [
        h("span.muted", clock(change.time)),
        count(change.kv.mod_revision),
        changeBadge(change),
        h("a", { href: keyLink(key, "history") }, keyName(key.slice(prefix.length) || key)),
        h("span.name.muted", change.excerpt),
      ];
    });
    const controls = [
      h(`span.dot.${status === "Watching" ? "good" : "warn"}`),
      h("span", `${status}, ${plural(total, "change")}`),
      running ? button("Pause", () => pause()) : button("Resume", run),
    ];
    const content = rows.length
      ? table(["Time", ">Revision", "Change", "Key", "Value"], rows)
      : empty("pulse", "No changes yet", "Puts and deletes appear here as they happen.");
    patch(root, card("Latest changes", controls, h("div", problem?.cloneNode(true)), content));
  }

  /** @param {Node} [reason] */
  function pause(reason) {
    running?.abort();
    [running, status, problem] = [undefined, "Paused", reason];
    draw();
  }

  /** Changes during a pause are not shown. */
  async function run() {
    const own = new AbortController();
    [running, status, problem] = [own, "Connecting", undefined];
    draw();
    // One revision may delete a million keys. Fragments keep each response small.
    const request = { ...prefixRange(prefix), fragment: true };
    let second = { start: 0, bytes: 0 };
    try {
      for await (const [response, bytes] of watch(request, AbortSignal.any([signal, own.signal]))) {
        if (own.signal.aborted) return;
        const { events = [], canceled } = response;
        const time = Date.now();
        const latest = events
          .slice(-ROWS_MAX)
          .map((event) => ({ ...event, time, excerpt: excerptOf(decode(event.kv.value)) }));
        changes = latest.reverse().concat(changes).slice(0, ROWS_MAX);
        total += events.length;
        isDirty ||= events.length > 0 || status !== "Watching";
        status = "Watching";
        if (time - second.start >= 1000) second = { start: time, bytes: 0 };
        second.bytes += bytes;
        if (canceled || second.bytes > BYTES_PER_SECOND_MAX) {
          return pause(notice("warn", "The changes arrive too fast to follow. Choose a longer prefix."));
        }
      }
    } catch (error) {
      if (!own.signal.aborted) pause(notice("bad", explain(error)));
    }
  }

  // All tabs share six connections to a member, so a hidden tab releases its own.
  const onHidden = () => document.hidden && running && pause(notice("info", "Paused while the tab was hidden."));
  document.addEventListener("visibilitychange", onHidden, { signal });
  poll(DRAW_MILLISECONDS, signal, () => {
    if (isDirty) draw();
  });
  run();
  return root;
}
