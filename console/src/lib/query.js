// Reads the text of a search. `\xHH` is a byte and `\\` a backslash. Any other backslash is itself, as in `C:\Users`.

import { hexEscapes, parseEscaped, toUtf8 } from "./bytes.js";

/** The odd pieces are escapes. @param {string} query */
const piecesOf = (query) => query.split(/(\\x[0-9a-fA-F]{2}|\\\\)/);

/** The exact bytes that are searched for. @param {string} query @returns {Bytes} */
export const parseQuery = (query) =>
  piecesOf(query)
    .map((piece, index) => (index % 2 ? parseEscaped(piece) : toUtf8(piece)))
    .join("");

/** The flag `i` would take the bytes of UTF-8 for Latin-1 letters. @param {string} text */
const inAnyCase = (text) =>
  Array.from(text, (character) => {
    const cases = new Set([character, character.toLowerCase(), character.toUpperCase()]);
    return `(?:${[...cases].map(toUtf8).map(hexEscapes).join("|")})`;
  }).join("");

/**
 * Matches bytes, with letters in any case. It also finds the text as it is typed, because JSON doubles backslashes.
 *
 * @param {string} query
 */
export function patternOf(query) {
  const parsed = piecesOf(query).map((piece, index) =>
    index % 2 ? hexEscapes(parseEscaped(piece)) : inAnyCase(piece),
  );
  return new RegExp([...new Set([parsed.join(""), inAnyCase(query)])].join("|"));
}
