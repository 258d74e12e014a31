// Recognises the values that the Kubernetes API server stores: JSON, protobuf and encrypted ones.

import { escapeKey } from "../lib/bytes.js";
import { cut } from "../lib/format.js";

const FIELDS_MAX = 100;
const NAME_LENGTH_MAX = 253;

/** The length-delimited fields of a protobuf message, up to the first of another type. @param {Bytes} message */
function fields(message = "") {
  /** @type {Record<number, Bytes | undefined>} */
  const found = {};
  let at = 0;
  function varint() {
    let value = 0;
    for (let shift = 0; shift < 70 && at < message.length; shift += 7) {
      const byte = message.charCodeAt(at++);
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) break;
    }
    return value;
  }
  for (let field = 0; field < FIELDS_MAX && at < message.length; field++) {
    const tag = varint();
    const length = varint();
    if (tag % 8 !== 2 || at + length > message.length) break;
    found[tag >>> 3] = message.slice(at, at + length);
    at += length;
  }
  return found;
}

/** @param {Bytes} value @returns {Record<string, unknown> | undefined} */
function identify(value) {
  if (value.startsWith("k8s:enc:")) {
    const [, , provider, , name] = value.split(":", 5);
    return { Kind: "encrypted", Provider: provider, "Key name": name };
  }
  if (value.startsWith("k8s\0")) {
    // runtime.Unknown holds a TypeMeta and the object, which begins with its ObjectMeta.
    const unknown = fields(value.slice(4));
    const [type, meta] = [fields(unknown[1]), fields(fields(unknown[2])[1])];
    return { Kind: type[2], Namespace: meta[3], Name: meta[1], "API version": type[1] };
  }
  try {
    const { kind, apiVersion, metadata } = JSON.parse(value);
    return apiVersion && { Kind: kind, Namespace: metadata.namespace, Name: metadata.name, "API version": apiVersion };
  } catch {
    return undefined;
  }
}

/** Labelled facts about the object, if the value is one. @param {Bytes} value */
export function describeObject(value) {
  const known = Object.entries(identify(value) || {}).flatMap(([label, text]) =>
    text && typeof text === "string" ? [[label, cut(escapeKey(text), NAME_LENGTH_MAX)]] : [],
  );
  /** @type {Record<string, string>} */
  const { Kind, ...rest } = Object.fromEntries(known);
  return Kind ? { "Kubernetes kind": Kind, ...rest } : undefined;
}
