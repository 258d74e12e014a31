// Shows the values that the Kubernetes API server stores. The member decodes them, and masks Secrets.

import { call } from "../lib/api.js";
import { toUtf8, visible } from "../lib/bytes.js";
import { h, show } from "../lib/dom.js";
import { cut } from "../lib/format.js";
import { button, explain, loading, notice } from "../lib/widgets.js";

const NAME_LENGTH_MAX = 253;

/** @typedef {{ key: Bytes, before?: Bytes, value: Bytes }} Subject `before` is the earlier side of a diff. */

/** Whether the member may recognise this value. Others are not sent to it. @param {Bytes} value */
export const mayBeObject = (value) =>
  ["k8s\0", "k8s:enc:", "\xd9\xd9\xf7"].some((start) => value.startsWith(start)) ||
  (value.startsWith("{") && value.includes('"apiVersion"'));

/** The command that edits an object. Any client may have written its names. @param {Identity | null} [identity] */
export function editCommand(identity) {
  const { kind = "", name, namespace, api_version = "" } = identity ?? {};
  const resource = [kind.toLowerCase(), ...api_version.split("/").slice(0, -1)].join(".");
  const isSafe = [resource, name, namespace || "default"].every((word) => /^\w[\w.:-]*$/.test(word ?? ""));
  if (!isSafe) return "kubectl edit KIND NAME --namespace NAMESPACE";
  return `kubectl edit ${resource} ${name}${namespace ? ` --namespace ${namespace}` : ""}`;
}

/** @param {Subject} subject @param {object} [options] @param {AbortSignal} [signal] */
export const decodeObject = ({ key, before = "", value }, options, signal) =>
  call("decode", { key: btoa(key), before: btoa(before), value: btoa(value), ...options }, signal);

/** Labelled facts about the object. @param {Identity} identity */
export function describeObject({ kind, namespace, name, api_version, provider, key_name }) {
  const all = {
    "Kubernetes kind": kind,
    Namespace: namespace,
    Name: name,
    "API version": api_version,
    Provider: provider,
    "Key name": key_name,
  };
  return Object.fromEntries(
    Object.entries(all).flatMap(([label, text]) => (text ? [[label, visible(cut(text, NAME_LENGTH_MAX))]] : [])),
  );
}

/**
 * Decoded values, with buttons for the parts that are hidden. If the member does not answer, no bytes are shown,
 * because they may be those of a Secret.
 *
 * @param {Subject} subject
 * @param {(value: Bytes, before: Bytes) => Node} draw Gets YAML, or the bytes of what is not an object.
 * @param {Decoding} [known] The answer for this subject with everything hidden.
 */
export function objectView(subject, draw, known) {
  const options = { show_secrets: false, show_managed_fields: false };
  const content = h("div", loading());
  let latest = 0;

  /** @param {keyof typeof options} option @param {string} noun */
  function toggle(option, noun) {
    const element = button(`Show ${noun}`, () => {
      options[option] = !options[option];
      element.textContent = `${options[option] ? "Hide" : "Show"} ${noun}`;
      load();
    });
    return element;
  }
  const [secrets, managed] = [toggle("show_secrets", "secrets"), toggle("show_managed_fields", "managed fields")];
  const footer = h("footer", { hidden: true }, h("div.row", secrets, managed));

  /** @param {Decoding} [given] */
  async function load(given) {
    const own = ++latest;
    try {
      const { value, before, has_secret, has_managed_fields } = given ?? (await decodeObject(subject, options));
      if (own !== latest) return;
      /** @param {string | null} yaml @param {Bytes} bytes */
      const text = (yaml, bytes = "") => (yaml ? toUtf8(yaml.replace(/\n$/, "")) : bytes);
      show(content, draw(text(value, subject.value), text(before, subject.before)));
      secrets.hidden = !has_secret;
      managed.hidden = !has_managed_fields;
      footer.hidden = !has_secret && !has_managed_fields;
    } catch (error) {
      if (own === latest) show(content, notice("bad", "The value cannot be decoded. ", explain(error)));
    }
  }
  load(known);
  return h("div", { "data-self-updating": true }, content, footer);
}
