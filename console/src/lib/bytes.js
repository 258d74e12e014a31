// Converts between bytes and their escaped text, which is the one form for display, input and links.
// The conversion is lossless. The escapes are \\, \n, \r, \t and \xHH.

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const encoder = new TextEncoder();

/** The well-formed UTF-8 sequences of more than one byte (RFC 3629, section 4). */
const SEQUENCE = [
  /[\xc2-\xdf][\x80-\xbf]/,
  /(?:\xe0[\xa0-\xbf]|\xed[\x80-\x9f]|[\xe1-\xec\xee\xef][\x80-\xbf])[\x80-\xbf]/,
  /(?:\xf0[\x90-\xbf]|\xf4[\x80-\x8f]|[\xf1-\xf3][\x80-\xbf])[\x80-\xbf]{2}/,
].map((pattern) => pattern.source);
const SPECIAL = new RegExp(`(?:${SEQUENCE.join("|")}){1,256}|[^ -~]|\\\\`, "g");
/** Controls, direction marks and other characters that cannot be seen. */
const INVISIBLE = /(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;
/** Those of them that ordinary text has: other spaces, soft hyphens, joiners, and the parts of emoji. */
const ORDINARY = /[\p{Zs}\u00ad\u{e0020}-\u{e007f}]|\p{Join_Control}|\p{Variation_Selector}/u;
/** A text field alters some controls, and a direction mark makes it show the text in another order. */
const UNEDITABLE = /(?![\t\n]|\r\n)[\p{Cc}\u202a-\u202e\u2066-\u2069]/u;
/** @type {Record<string, string>} */
const ESCAPES = { "\\": "\\\\", "\n": "\\n", "\r": "\\r", "\t": "\\t" };
const UNESCAPES = Object.fromEntries(Object.entries(ESCAPES).map(([byte, text]) => [text, byte]));

/** @param {Base64 | undefined} base64 @returns {Bytes} */
export const decode = (base64) => atob(base64 ?? "");

/** @param {Bytes} bytes */
export const toArray = (bytes) => Uint8Array.from(bytes, (byte) => byte.charCodeAt(0));

/** The byte as two hexadecimal digits. @param {Bytes} byte */
export const hex = (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0");

/** @param {Bytes} bytes */
export const hexEscapes = (bytes) => Array.from(bytes, (byte) => `\\x${hex(byte)}`).join("");

/** @param {string} text @returns {Bytes} */
export const toUtf8 = (text) =>
  text.replace(/[^\0-\x7f]{1,256}/gu, (run) => String.fromCharCode(...encoder.encode(run)));

/** Escapes the invisible characters of a name or a message. @param {string} text */
export const visible = (text) => text.replace(INVISIBLE, (character) => hexEscapes(toUtf8(character)));

/** @param {string} text */
const visibleUnlessOrdinary = (text) =>
  text.replace(INVISIBLE, (character) => (ORDINARY.test(character) ? character : visible(character)));

/** @param {Bytes} bytes @param {string} kept The ASCII characters that are not escaped. */
function escapeExcept(bytes, kept, escapeOthers = visible) {
  return bytes.replace(SPECIAL, (match) => {
    if (match.length > 1) return escapeOthers(decoder.decode(toArray(match)));
    return kept.includes(match) ? match : (ESCAPES[match] ?? hexEscapes(match));
  });
}

/** The escaped text on one line. A space at either end is escaped too. @param {Bytes} bytes */
export const escapeKey = (bytes) => escapeExcept(bytes, "").replace(/^ | $/g, "\\x20");

/** The escaped text, with line feeds and tabs as they are. @param {Bytes} bytes */
export const escapeValue = (bytes) => escapeExcept(bytes, "\n\t");

/** For display only: backslashes and ordinary text stay as they are, so JSON reads as usual. @param {Bytes} bytes */
export const readable = (bytes) => escapeExcept(bytes, "\n\t\\", visibleUnlessOrdinary);

/** Whether `readable` escapes none of these bytes. @param {Bytes} bytes */
export const isPlain = (bytes) => !/[^\t\n -~\x80-\xff]/.test(bytes) && toUtf8(readable(bytes)) === bytes;

/** The text of these bytes, if a person can edit it without escapes. @param {Bytes} bytes */
export function toText(bytes) {
  const text = decoder.decode(toArray(bytes));
  return toUtf8(text) === bytes && !UNEDITABLE.test(text) ? text : undefined;
}

/** The inverse of `escapeKey` and `escapeValue`. Throws on an unknown escape. @param {string} text */
export function parseEscaped(text) {
  return toUtf8(text).replace(/\\(?:x([0-9a-fA-F]{2})|.?)/gs, (match, digits) => {
    if (digits) return String.fromCharCode(Number.parseInt(digits, 16));
    if (match in UNESCAPES) return UNESCAPES[match];
    throw new Error(`${readable(match)} is not an escape. Write \\\\ for a backslash and \\xHH for a byte.`);
  });
}

/** The first key after all keys with this prefix. "\0" means that there is none. @param {Bytes} prefix */
export function prefixEnd(prefix) {
  let last = prefix.length - 1;
  while (prefix[last] === "\xff") last--;
  return last < 0 ? "\0" : prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}

/** The fields of a request for all keys with this prefix. @param {Bytes} prefix */
export const prefixRange = (prefix) => ({ key: btoa(prefix || "\0"), range_end: btoa(prefixEnd(prefix)) });
