// The dialogs that change keys. Each change is one transaction, which fails if its keys are not as the user saw them.

import { recordWrite } from "../changes/recent.js";
import { announce } from "../changes/undo.js";
import { hasEnded } from "../leases/lease.js";
import { call } from "../lib/api.js";
import { decode, escapeKey, parseEscaped, prefixRange, visible } from "../lib/bytes.js";
import { field, openDialog, option } from "../lib/dialog.js";
import { h, show } from "../lib/dom.js";
import { count, number, plural } from "../lib/format.js";
import { go, keyLink, prefixLink } from "../lib/route.js";
import { copyable, explain, keyName, notice } from "../lib/widgets.js";
import { diffView } from "./diff.js";
import { valueEditor } from "./editor.js";
import { editCommand, mayBeObject } from "./kubernetes.js";
import { parentOf } from "./path.js";
import { guardOf, operationOf } from "./txn.js";
import { isJson } from "./value.js";

const PREVIEW_KEYS_MAX = 10;
/** The default prefix of kube-apiserver. */
const REGISTRY = "/registry/";
const DEPENDENTS = "Kubernetes also deletes the dependents of a deleted object, and an undo does not restore those.";

/**
 * Puts a value, or deletes the key if there is none. If that succeeds, it opens the destination with the way back.
 *
 * @param {Bytes} key
 * @param {KeyValue | undefined} expected The key as the user saw it. Absent if it did not exist.
 * @param {Bytes | undefined} value
 * @param {string} destination
 */
async function change(key, expected, value, destination) {
  const response = await call("kv/txn", {
    compare: [guardOf(key, expected?.mod_revision)],
    success: [operationOf(key, value, Boolean(expected))],
    failure: [{ request_range: { key: btoa(key) } }],
  });
  const [action, done] = value === undefined ? ["Delete", "Deleted "] : [expected ? "Edit" : "Create", "Saved "];
  if (response.succeeded) announce(destination, recordWrite(action, "key", key, response), [done, keyName(key), "."]);
  return { succeeded: response.succeeded, current: response.responses?.[0].response_range?.kvs?.[0] };
}

/** @param {Bytes} key @param {KeyValue | undefined} current @param {Bytes} value */
async function valueWarning(key, current, value) {
  const { broken_json, risk } = await call("check", {
    key: btoa(key),
    before: current?.value,
    value: btoa(value),
  });
  if (risk) return notice("warn", h("strong", `${visible(risk)}. `), "Nothing was written. Confirm again to write it.");
  if (!broken_json) return undefined;
  return notice(
    "warn",
    h("strong", "The stored value is valid JSON, and the new one is not: "),
    `${broken_json}. Nothing was written. Correct it, or confirm again to write it as it is.`,
  );
}

/**
 * What a put now does to the lease, if the key no longer has the one that the user saw.
 *
 * @param {Int64 | undefined} seen @param {Int64 | undefined} current
 */
async function leaseWarning(seen, current) {
  if (seen === current) return undefined;
  if (current || !seen) return notice("warn", "The key has a new lease, and is deleted when that ends.");
  const lease = await call("lease/timetolive", { ID: seen }).catch(() => undefined);
  const cause = lease && hasEnded(lease) ? "The key's lease has ended. " : "The key has lost its lease. ";
  return notice("warn", h("strong", cause), "If you confirm again, the key becomes permanent.");
}

/**
 * The handlers of a dialog for one change. After a warning or a conflict, `submit` shows what happened, and may be
 * called again.
 *
 * @param {Bytes} key
 * @param {KeyValue | undefined} seen The key as the page shows it.
 * @param {() => Bytes | undefined} value
 * @param {string} destination The link to open afterwards.
 */
function guarded(key, seen, value, destination) {
  let expected = seen;
  /** The value about which the user was warned. @type {Bytes | undefined} */
  let warned;

  async function submit() {
    const wanted = value();
    const warning = wanted !== undefined && wanted !== warned && (await valueWarning(key, expected, wanted));
    if (warning) {
      warned = wanted;
      return warning;
    }

    const { succeeded, current } = await change(key, expected, wanted, destination);
    if (succeeded) return undefined;
    const difference = current && diffView(key, decode(expected?.value), decode(current.value));
    const event = current ? `changed at revision ${count(current.mod_revision)}` : "deleted";
    expected = current;
    return [
      notice("bad", h("strong", `Conflict: the key was ${event}. `), "Nothing was written. Confirm again to override."),
      wanted !== undefined && (await leaseWarning(seen?.lease, current?.lease)),
      difference,
    ];
  }
  function onCancel() {
    if (expected !== seen) go();
  }
  return { submit, onCancel };
}

/** @param {Bytes} key */
const subject = (key) => h("p", keyName(key));

/** @param {Bytes} prefix @param {AbortSignal} signal */
export function createKey(prefix, signal) {
  const name = h("input.name", { value: escapeKey(prefix), required: true, spellcheck: "false", autofocus: true });
  const editor = valueEditor("", false);
  async function submit() {
    const key = parseEscaped(name.value);
    const { succeeded } = await change(key, undefined, editor.read(), keyLink(key));
    return succeeded ? undefined : notice("bad", "This key already exists. Nothing was written.");
  }
  openDialog({
    title: "Create key",
    content: [field("Key", name), ...editor.content],
    action: "Create",
    hasChanges: () => name.value !== name.defaultValue || editor.hasChanges(),
    signal,
    submit,
  });
  name.setSelectionRange(name.value.length, name.value.length);
}

/** @param {KeyValue} kv @param {AbortSignal} signal */
function openEditor(kv, signal) {
  const key = decode(kv.key);
  const { content, read, hasChanges } = valueEditor(decode(kv.value));
  const handlers = guarded(key, kv, read, keyLink(key));
  openDialog({
    title: "Edit key",
    content: [subject(key), ...content],
    action: "Save",
    signal,
    hasChanges,
    ...handlers,
  });
}

/**
 * Refuses an object that an edit would damage, and asks before it shows a Secret.
 *
 * @param {KeyValue} kv @param {Decoding | undefined} decoding Absent if the member has not decoded the value.
 * @param {AbortSignal} signal
 */
export function editKey(kv, decoding, signal) {
  const [key, value] = [decode(kv.key), decode(kv.value)];
  if (decoding ? decoding.is_binary_object : mayBeObject(value) && !isJson(value)) {
    const reason = "Kubernetes stores this object in a binary format, and could not read it after an edit here. Use:";
    const content = [subject(key), h("p", reason), copyable(editCommand(decoding?.identity))];
    return openDialog({ title: "This key cannot be edited", content, signal });
  }
  if (!(decoding ? decoding.has_secret : mayBeObject(value))) return openEditor(kv, signal);

  const reason = `This value ${decoding ? "is" : "may be"} a Secret. The editor shows its data unmasked.`;
  const content = [subject(key), notice("warn", reason)];
  // The editor opens after this dialog has closed, so that the focus later returns to the page.
  /** @param {AbortSignal} closed */
  const submit = async (closed) => closed.addEventListener("abort", () => openEditor(kv, signal));
  openDialog({ title: "Edit a Secret", content, action: "Show secrets and edit", signal, submit });
}

/** @param {KeyValue} kv @param {AbortSignal} signal */
export function deleteKey(kv, signal) {
  const key = decode(kv.key);
  const hint = h("p.muted", "Its history can restore it until the next compaction.");
  const warning = mayBeObject(decode(kv.value)) && notice("warn", DEPENDENTS);
  const content = [subject(key), diffView(key, decode(kv.value), ""), warning, hint];
  const handlers = guarded(key, kv, () => undefined, prefixLink(parentOf(key)));
  openDialog({ title: "Delete key", content, action: "Delete", isDestructive: true, signal, ...handlers });
}

/** @param {KeyValue} old @param {KeyValue | undefined} current @param {AbortSignal} signal */
export function revertKey(old, current, signal) {
  const [key, value] = [decode(old.key), decode(old.value)];
  const lease = current ? current.lease && "The key keeps its lease." : old.lease && "The key gets no lease.";
  const hint = h("p.muted", "This writes the old value as a new version. ", lease);
  const content = [subject(key), diffView(key, decode(current?.value), value), hint];
  const handlers = guarded(key, current, () => value, keyLink(key, "history"));
  openDialog({
    title: `Revert to revision ${count(old.mod_revision)}`,
    content,
    action: "Revert",
    signal,
    ...handlers,
  });
}

/** @param {Bytes} prefix @param {AbortSignal} signal */
export function deletePrefix(prefix, signal) {
  const range = prefixRange(prefix);
  const preview = h("div.page", "Loading…");
  /** The revision of the preview. @type {Int64 | undefined} */
  let revision;
  let isPageStale = false;

  async function loadPreview() {
    const response = await call("kv/range", { ...range, keys_only: true, limit: PREVIEW_KEYS_MAX }, signal);
    const items = (response.kvs ?? []).map(({ key }) => h("li", keyName(decode(key))));
    const rest = number(response.count) - items.length;
    show(
      preview,
      h("p", "This deletes ", h("strong", plural(response.count, "key")), " with the prefix ", keyName(prefix), "."),
      h("ul.preview", items, rest > 0 && h("li.muted", `and ${count(rest)} more`)),
      h("p.muted", "You can undo this until the next compaction."),
    );
    revision = response.header.revision;
  }
  async function submit() {
    if (!revision) return notice("bad", "There is no preview yet. Nothing was deleted.");
    const response = await call("kv/txn", {
      compare: [{ ...range, target: "MOD", result: "LESS", mod_revision: `${BigInt(revision) + 1n}` }],
      success: [{ request_delete_range: range }],
    });
    if (response.succeeded) {
      const deletion = recordWrite("Delete prefix", "prefix", prefix, response);
      const text = [`Deleted ${plural(deletion?.keys, "key")} with the prefix `, keyName(prefix), "."];
      return announce(prefixLink(parentOf(prefix)), deletion, text);
    }

    isPageStale = true;
    await loadPreview();
    return notice("bad", h("strong", "Conflict: a key was changed. "), "Nothing was deleted. Check the new preview.");
  }
  const handlers = { submit, onCancel: () => isPageStale && go() };
  const consent = h("input", { type: "checkbox", required: true });
  const partial = "This prefix does not end with a slash. Also delete the keys whose names only begin like it.";
  const warning = (prefix.startsWith(REGISTRY) || REGISTRY.startsWith(prefix)) && notice("warn", DEPENDENTS);
  const content = [preview, warning, !prefix.endsWith("/") && option(consent, partial)];
  openDialog({ title: "Delete prefix", content, action: "Delete", isDestructive: true, signal, ...handlers });
  loadPreview().catch((error) => show(preview, notice("bad", explain(error))));
}
