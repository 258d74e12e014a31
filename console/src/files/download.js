// The dialog that saves the keys below a prefix as a file, as `etcdctl dump` does.

import { bytesOf } from "../keys/scan.js";
import { openDialog, option } from "../lib/dialog.js";
import { h, show } from "../lib/dom.js";
import { count, plural, size } from "../lib/format.js";
import { explain, keyName, notice, saveFile } from "../lib/widgets.js";
import { readPrefix } from "./current.js";
import { writeFile } from "./format.js";

const FILE_NAME_LENGTH_MAX = 60;

/** @param {Bytes} prefix */
const fileName = (prefix) => prefix.match(/\w+/g)?.join("-").slice(0, FILE_NAME_LENGTH_MAX) ?? "keys";

/** @param {Bytes} prefix @param {AbortSignal} signal */
export function downloadPrefix(prefix, signal) {
  const [yaml, json] = [true, false].map((checked) => h("input", { type: "radio", name: "format", checked }));
  const withLeases = h("input", { type: "checkbox", onchange: draw });
  const preview = h("div", "Loading…");
  const reading = readPrefix(prefix, signal);

  async function chosen() {
    const { stored, revision } = await reading;
    const entries = stored.filter(({ isLeased }) => withLeases.checked || !isLeased);
    return { entries, skipped: stored.length - entries.length, revision };
  }

  async function draw() {
    try {
      const { entries, skipped, revision } = await chosen();
      show(
        preview,
        "The file gets ",
        h("strong", plural(entries.length, "key")),
        prefix && [" with the prefix ", keyName(prefix)],
        ` at revision ${count(revision)}, with ${size(bytesOf(entries))}. `,
        skipped > 0 && `Skipped: ${plural(skipped, "key")} with a lease.`,
      );
    } catch (error) {
      show(preview, notice("bad", explain(error)));
    }
  }

  /** @param {AbortSignal} closed */
  async function submit(closed) {
    const format = json.checked ? "json" : "yaml";
    saveFile(`${fileName(prefix)}.${format}`, await writeFile(prefix, (await chosen()).entries, format, closed));
  }
  const content = [
    preview,
    h("div.row", { role: "radiogroup", "aria-label": "Format" }, option(yaml, "YAML"), option(json, "JSON")),
    option(withLeases, "Include keys with a lease"),
    notice("info", "No value is masked, not even a Secret. Other users of this computer may be able to read the file."),
  ];
  openDialog({ title: "Download keys", content, action: "Download", signal, submit });
  draw();
}
