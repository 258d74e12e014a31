// The parts of a transaction that changes a key only if it is as the user saw it.

/** @param {Bytes} key @param {Int64} [modified] The revision that the user saw. Absent if the key did not exist. */
export const guardOf = (key, modified = "0") => ({
  key: btoa(key),
  target: "MOD",
  result: "EQUAL",
  mod_revision: modified,
});

/**
 * Puts a value, or deletes the key if there is none. A put keeps the lease.
 *
 * @param {Bytes} key @param {Bytes | undefined} value @param {boolean} exists
 */
export const operationOf = (key, value, exists) =>
  value === undefined
    ? { request_delete_range: { key: btoa(key) } }
    : { request_put: { key: btoa(key), value: btoa(value), ignore_lease: exists } };
