// The command that undoes an upload covers all of its keys, and few others.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { undoCommand } from "../src/files/undo.js";
import { shellWord } from "../src/lib/bytes.js";

/** The arguments of each command for new keys. @param {Bytes[]} keys */
function argumentsFor(...keys) {
  const writes = keys.map((key) => ({ key, value: "" }));
  return undoCommand(writes, 5n, 6n).replaceAll(/etcdctl revert --rev 5 --until-rev 6 |--delete-new /g, "");
}

test("keys share a command if they share their first level", () => {
  assert.equal(argumentsFor("/a/b/1", "/a/b/2", "/c/d", "e"), "--prefix /a/b/ && /c/d && e");
});

test("many commands are replaced by one", () => {
  assert.equal(argumentsFor(..."123456789".split("").map((digit) => `k${digit}`)), "--prefix k");
});

test("an argument is quoted for the shell, and ends before a zero byte", () => {
  assert.equal(argumentsFor("/a/b c\0d"), "--prefix '/a/b c'");
});

test("a shell reads the same bytes", () => {
  const words = ["a\n'$(echo ran) #", "-\t%s\\c", "\xff\n\n", "\n", "it's", ""];
  const script = `printf '%s\\0' ${words.map(shellWord).join(" ")}`;

  for (const shell of ["sh", "bash"]) {
    const output = execFileSync(shell, ["-c", script], { encoding: "latin1" });
    assert.deepEqual(output.split("\0"), [...words, ""]);
  }
});
