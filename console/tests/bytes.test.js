// The escaped text of keys and values is lossless. This needs no browser.

import assert from "node:assert/strict";
import { test } from "node:test";
import { escapeKey, escapeValue, isPlain, parseEscaped, prefixEnd, toUtf8 } from "../src/lib/bytes.js";

test("every sequence of four boundary bytes survives escaping", () => {
  const alphabet = [..."\r x\\\x80\x90\xa0\xbb\xbf\xc2\xe0\xed\xef\xf0\xf4"];
  const pairs = alphabet.flatMap((first) => alphabet.map((second) => first + second));
  for (const bytes of pairs.flatMap((first) => pairs.map((second) => first + second))) {
    assert.equal(parseEscaped(escapeKey(bytes)), bytes);
    assert.equal(parseEscaped(escapeValue(bytes)), bytes);
  }
});

test("text stays readable, and invisible characters are escaped", () => {
  assert.equal(escapeKey(toUtf8("/größe/日本 😀")), "/größe/日本 😀");
  assert.equal(escapeKey(toUtf8("a\u202eb\u00a0 ")), String.raw`a\xe2\x80\xaeb\xc2\xa0\x20`);
  assert.ok(isPlain(toUtf8("é\\x41\n\t")));
  for (const bytes of ["a\r\n", "\xff", toUtf8("\ufeff")]) assert.ok(!isPlain(bytes));
});

test("an unknown escape is refused", () => {
  for (const text of ["\\", "\\q", "\\x4"]) assert.throws(() => parseEscaped(text), /is not an escape/);
});

test("the end of a prefix skips trailing 0xff bytes", () => {
  assert.deepEqual(["/a/", "a\xff", "\xff", ""].map(prefixEnd), ["/a0", "b", "\0", "\0"]);
});
