// The Kubernetes objects of the tests.

import { readFileSync } from "node:fs";

/** A value that a real API server has stored, with a text replaced by one of the same length. @param {string} name */
export function stored(name, old = "", replacement = "") {
  const value = readFileSync(new URL(`../../crates/base/k8s/testdata/${name}.pb`, import.meta.url), "latin1");
  return Buffer.from(value.replaceAll(old, replacement), "latin1");
}
