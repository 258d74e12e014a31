// The page of one key: its metadata, and its value or its history.

import { announcement } from "../changes/undo.js";
import { leaseAnchor } from "../leases/lease.js";
import { call } from "../lib/api.js";
import { decode, escapeKey, parseEscaped } from "../lib/bytes.js";
import { h, show } from "../lib/dom.js";
import { count, size } from "../lib/format.js";
import { keyLink, link } from "../lib/route.js";
import { button, card, choices, copyable, empty, facts, heading, keyName, loading } from "../lib/widgets.js";
import { deleteKey, editKey } from "./edit.js";
import { historyView } from "./history.js";
import { decodeObject, describeObject, mayBeObject, objectView } from "./kubernetes.js";
import { breadcrumbs } from "./path.js";
import { formatsOf, valueView } from "./value.js";

/** @param {KeyValue} kv @param {Bytes} value @param {Identity | null} [identity] */
function metadata(kv, value, identity) {
  const object = identity && describeObject(identity);
  return h(
    "div.card.padded",
    facts({
      Size: size(value.length),
      Version: count(kv.version),
      "Created at revision": count(kv.create_revision),
      "Modified at revision": count(kv.mod_revision),
      Lease: kv.lease ? leaseAnchor(kv.lease) : "none",
    }),
    object && h("section.object", { "aria-label": "Kubernetes object" }, facts(object)),
  );
}

/** @param {Bytes} key @param {Bytes} value @param {string | undefined} wanted @param {Decoding} [decoding] */
function valueCard(key, value, wanted, decoding) {
  const plain = formatsOf(value);
  const isObject = decoding ? decoding.value !== null : mayBeObject(value);
  const { formats, best } = isObject ? { formats: ["YAML", ...plain.formats], best: "YAML" } : plain;
  const format = formats.find((format) => format.toLowerCase() === wanted) ?? best;
  const links = formats.map((format) => [format, link("key", { name: escapeKey(key), as: format.toLowerCase() })]);
  const content =
    format === "YAML"
      ? objectView({ key, value }, (yaml) => valueView(yaml, "Text"), decoding)
      : valueView(value, format);
  return card("Value", choices("switch", format, Object.fromEntries(links)), content);
}

/** @param {import("../lib/route.js").View} view */
export async function keyPage({ root, params, signal }) {
  const key = parseEscaped(params.name ?? "");
  show(root, heading(keyName(key), breadcrumbs(key)), loading());
  // Reading works without a quorum. Every change is guarded, so an old value does no harm.
  const { kvs: [kv] = [] } = await call("kv/range", { key: btoa(key), serializable: true }, signal);
  const value = decode(kv?.value);
  // After a failure the page still has its actions and the other formats. The YAML view tries again, and reports it.
  const decoding = mayBeObject(value)
    ? await decodeObject({ key, value }, {}, signal).catch(() => undefined)
    : undefined;
  const isHistory = params.tab === "history" || Boolean(params.revision);
  const tabs = { Value: keyLink(key), History: keyLink(key, "history") };
  const absent = empty(
    "key",
    "This key does not exist",
    "Its ",
    h("a", { href: tabs.History }, "history"),
    " may have a version to restore.",
  );
  const actions = kv && [
    button("Delete", () => deleteKey(kv, signal), "caution"),
    button("Edit", () => editKey(kv, decoding, signal), "primary"),
  ];
  const isCut = keyName(key).textContent !== escapeKey(key);
  show(
    root,
    heading(keyName(key), breadcrumbs(key), actions),
    announcement(signal),
    isCut && copyable(escapeKey(key)),
    kv && metadata(kv, value, decoding?.identity),
    choices("tabs", isHistory ? "History" : "Value", tabs),
    isHistory
      ? historyView(key, kv, params.revision, signal)
      : kv
        ? valueCard(key, value, params.as, decoding)
        : h("div.card", absent),
  );
}
