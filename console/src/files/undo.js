// The `etcdctl revert` that undoes an upload. Its prefixes are narrow, because the user must be able to read them.

import { levels } from "../keys/path.js";
import { shellWord } from "../lib/bytes.js";

/** More commands than this are replaced by one. */
const COMMANDS_MAX = 8;

/** The beginning that all keys have. An argument of a command ends before a zero byte. @param {Bytes[]} keys */
function sharedPrefix(keys) {
  let [shared] = keys[0].split("\0");
  for (const key of keys) while (!key.startsWith(shared)) shared = shared.slice(0, -1);
  return shared;
}

/** Each first level gets a group, because a common one would cover all keys. @param {Bytes[]} keys */
function groupsOf(keys) {
  const firstLevels = keys.map((key) => levels(key)[0]);
  const names = [...new Set(firstLevels)];
  if (names.length > COMMANDS_MAX) return [keys];
  return names.map((name) => keys.filter((_, index) => firstLevels[index] === name));
}

/**
 * @param {import("./plan.js").Write[]} writes
 * @param {bigint} before A revision before them.
 * @param {bigint} [last] That of the last one, if it is known.
 */
export function undoCommand(writes, before, last) {
  const revisions = last ? `--rev ${before} --until-rev ${last}` : `--rev ${before}`;
  const deleteNew = writes.some(({ before }) => !before) ? " --delete-new" : "";
  const commands = groupsOf(writes.map(({ key }) => key)).map((keys) => {
    const shared = sharedPrefix(keys);
    const prefix = keys.some((key) => key !== shared) ? " --prefix" : "";
    const separator = shared.startsWith("-") ? " --" : "";
    return `etcdctl revert ${revisions}${prefix}${deleteNew}${separator} ${shellWord(shared)}`;
  });
  return commands.join(" && ");
}
