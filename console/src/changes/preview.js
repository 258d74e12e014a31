// Shows what a plan would change. The current values are read only for the keys that are shown.

import { diffView } from "../keys/diff.js";
import { call, loadEach } from "../lib/api.js";
import { decode } from "../lib/bytes.js";
import { h, show } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import { badge, button, explain, keyName, notice } from "../lib/widgets.js";

/** @typedef {{ kind: keyof typeof TONES, key: Base64, value?: Base64 }} Write */

const WRITES_PER_PART = 20;
const NAMES_MAX = 5;
const TONES = /** @type {const} */ ({ create: "good", update: "info", delete: "bad" });

/** Each write has the condition at its own position. @param {Plan["txns"][number]} txn @returns {Write[]} */
const writesOf = ({ request }) =>
  request.compare.map(({ key, mod_revision }, index) => {
    const put = request.success[index].request_put;
    return { kind: put ? (Number(mod_revision ?? 0) ? "update" : "create") : "delete", key, value: put?.value };
  });

/** @param {Write} write @param {AbortSignal} signal */
async function writeItem({ kind, key, value }, signal) {
  const current = kind === "create" ? undefined : (await call("kv/range", { key }, signal)).kvs?.[0];
  const title = h("div.row", badge(TONES[kind], kind), keyName(decode(key)));
  return h("li", title, diffView(decode(key), decode(current?.value), decode(value)));
}

/** @param {Write[]} writes @param {AbortSignal} signal */
async function writeList(writes, signal) {
  const list = h("ol.writes", { tabindex: 0 });
  const status = h("span.muted");
  const more = button("Show more", () => showPart().catch((error) => show(status, explain(error))));
  const footer = h("footer.row", more, status);

  async function showPart() {
    const shown = list.childElementCount;
    const items = await loadEach(writes.slice(shown, shown + WRITES_PER_PART), (write) => writeItem(write, signal));
    // A second click has asked for the same part.
    if (list.childElementCount !== shown) return;
    list.append(...items);
    show(status, `${count(list.childElementCount)} of ${count(writes.length)} changes are shown.`);
    if (list.childElementCount === writes.length) footer.remove();
  }
  const root = h("div", list, footer);
  await showPart();
  return root;
}

/** @param {Base64[]} keys */
function jsonWarning(keys) {
  const names = keys.slice(0, NAMES_MAX).map((key) => h("li", keyName(decode(key))));
  return notice("warn", `Broken JSON replaces valid JSON in ${plural(keys.length, "key")}:`, h("ul", names));
}

/** @param {Plan} plan @param {string} noun `upload` or `undo`. @param {AbortSignal} signal */
export async function previewOf(
  { txns, unchanged = 0, leased = 0, changed_since = 0, broken_json = [] },
  noun,
  signal,
) {
  const writes = txns.flatMap(writesOf);
  const kinds = Object.keys(TONES).flatMap((kind) => {
    const { length } = writes.filter((write) => write.kind === kind);
    return length ? `${kind}s ${plural(length, "key")}` : [];
  });
  const lease = noun === "undo" ? "whose lease has ended" : "with a lease, in the cluster or in the file";
  const summary = h(
    "p",
    h("strong", writes.length ? `This ${new Intl.ListFormat("en-GB").format(kinds)}. ` : "There is nothing to write. "),
    unchanged > 0 && `Unchanged: ${plural(unchanged, "key")}. `,
    changed_since > 0 && `Skipped: ${plural(changed_since, "key")} that changed again afterwards. `,
    leased > 0 && `Skipped: ${plural(leased, "key")} ${lease}. `,
    txns.length === 1 && `The ${noun} is atomic.`,
  );

  const parts = `The ${noun} is not atomic: it needs ${count(txns.length)} transactions. `;
  return [
    summary,
    txns.length > 1 && notice("warn", parts, "If it is interrupted, repeat it to write the rest."),
    broken_json.length > 0 && jsonWarning(broken_json),
    writes.length > 0 && (await writeList(writes, signal)),
  ];
}
