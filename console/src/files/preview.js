// Shows what an upload would change.

import { diffView } from "../keys/diff.js";
import { brokenJson } from "../keys/value.js";
import { h } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import { badge, button, keyName, notice } from "../lib/widgets.js";

/** @import { Plan, Write } from "./plan.js" */

const WRITES_PER_PART = 20;
const NAMES_MAX = 5;

/** @param {Write} write */
const kindOf = ({ before, value }) => (value === undefined ? "delete" : before ? "update" : "create");
const TONES = /** @type {const} */ ({ create: "good", update: "info", delete: "bad" });

/** @param {Write} write */
const writeItem = (write) =>
  h(
    "li",
    h("div.row", badge(TONES[kindOf(write)], kindOf(write)), keyName(write.key)),
    diffView(write.key, write.before?.value ?? "", write.value ?? ""),
  );

/** @param {Write[]} writes */
function writeList(writes) {
  const list = h("ol.writes", { tabindex: 0 });
  const status = h("span.muted");
  const footer = h("footer.row", button("Show more", showPart), status);
  function showPart() {
    const shown = list.childElementCount;
    list.append(...writes.slice(shown, shown + WRITES_PER_PART).map(writeItem));
    status.textContent = `${count(list.childElementCount)} of ${count(writes.length)} changes are shown.`;
    if (list.childElementCount === writes.length) footer.remove();
  }
  const root = h("div", list, footer);
  showPart();
  return root;
}

/** @param {Write[]} writes */
function jsonWarning(writes) {
  const broken = writes.filter(({ before, value }) => before && value !== undefined && brokenJson(before.value, value));
  if (!broken.length) return undefined;
  const names = broken.slice(0, NAMES_MAX).map(({ key }) => h("li", keyName(key)));
  return notice("warn", `Broken JSON replaces valid JSON in ${plural(broken.length, "key")}:`, h("ul", names));
}

/** @param {Plan} plan @param {number} transactions */
export function previewOf({ writes, unchanged, skipped }, transactions) {
  const kinds = Object.keys(TONES).flatMap((kind) => {
    const { length } = writes.filter((write) => kindOf(write) === kind);
    return length ? `${kind}s ${plural(length, "key")}` : [];
  });
  const summary = h(
    "p",
    h("strong", writes.length ? `This ${new Intl.ListFormat("en-GB").format(kinds)}. ` : "There is nothing to write. "),
    unchanged > 0 && `Unchanged: ${plural(unchanged, "key")}. `,
    skipped > 0 && `Skipped: ${plural(skipped, "key")} with a lease, in the cluster or in the file. `,
    transactions === 1 && "The upload is atomic.",
  );
  const parts = `The upload is not atomic: it needs ${count(transactions)} transactions. `;
  return [
    summary,
    transactions > 1 && notice("warn", parts, "If it is interrupted, upload the file again to write the rest."),
    jsonWarning(writes),
    writes.length > 0 && writeList(writes),
  ];
}
