// The dialog that loads a file of keys. The member plans that with the code of `etcdctl load`.

import { planPanel } from "../changes/panel.js";
import { announce } from "../changes/undo.js";
import { isDenied, plan } from "../lib/api.js";
import { decode, escapeKey, parseEscaped, visible } from "../lib/bytes.js";
import { field, openDialog, option } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import { prefixLink } from "../lib/route.js";
import { explain, keyName } from "../lib/widgets.js";
import { FILE_BYTES_MAX, permitted, tooLarge, UNREADABLE } from "./format.js";

/** Each plan sends the whole file, so it waits for a pause in the typing. */
const TYPING_MILLISECONDS = 300;

/** @param {Bytes} prefix That of the page. Only keys below it can be deleted. @param {AbortSignal} signal */
export function uploadFile(prefix, signal) {
  const chooser = h("input", { type: "file", required: true, onchange: onChosen });
  const target = h("input.name", { spellcheck: "false", oninput: () => panel.refresh() });
  const targetField = h("div", { hidden: true }, field("Prefix, in place of the file's own", target));
  const checkbox = () => h("input", { type: "checkbox", onchange: () => file && panel.refresh() });
  const [prunes, changesLeased, createsLeased, partialName] = [checkbox(), checkbox(), checkbox(), checkbox()];
  const partialField = h("div", { hidden: true }, option(partialName, "Use the prefix exactly as it is"));
  const controls = h(
    "fieldset.page",
    field("A file from Download or etcdctl dump, or the output of etcdctl get -w json", chooser),
    targetField,
    prefix && option(prunes, "Delete the keys below ", keyName(prefix), " that the file lacks"),
    option(changesLeased, "Also change and delete keys with a lease. A changed key keeps its lease."),
    option(createsLeased, "Create the missing keys that had a lease, as permanent keys"),
    partialField,
  );

  /** Its bytes are read once, so that all plans concern the same. @type {{ name: string, bytes: Promise<ArrayBuffer> } | undefined} */
  let file;

  /** A browser reports no change if the same path is chosen again, so the chooser gets a copy without a path. */
  function onChosen() {
    const [chosen] = chooser.files ?? [];
    if (!chosen) return;
    const copies = new DataTransfer();
    copies.items.add(new File([chosen], chosen.name));
    chooser.files = copies.files;

    const bytes = chosen.size > FILE_BYTES_MAX ? Promise.reject(tooLarge("load")) : chosen.arrayBuffer();
    file = { name: chosen.name, bytes };
    targetField.hidden = true;
    panel.refresh();
  }

  /** @param {AbortSignal} own @param {[Int64, Int64]} [revisions] */
  async function request(own, revisions) {
    const options = {
      key: permitted(prefix),
      destination: targetField.hidden ? undefined : btoa(parseEscaped(target.value)),
      prune: prunes.checked ? btoa(prefix) : undefined,
      allows_partial_name: partialName.checked,
      changes_leased: changesLeased.checked,
      creates_leased: createsLeased.checked,
      revisions,
    };
    return plan("load", options, (await file?.bytes) ?? "", own).catch((error) => {
      throw isDenied(error) ? new Error(UNREADABLE) : error;
    });
  }

  /** @param {AbortSignal} own */
  async function makePlan(own) {
    if (document.activeElement === target) await new Promise((resolve) => setTimeout(resolve, TYPING_MILLISECONDS));
    const answer = await request(own);
    own.throwIfAborted();

    if (targetField.hidden && typeof answer.prefix === "string") {
      target.value = escapeKey(decode(answer.prefix));
      targetField.hidden = false;
    }
    partialField.hidden = !answer.is_partial_name && !partialName.checked;
    return answer;
  }

  /** @param {Plan} plan @param {Int64} later */
  async function verify({ revision = "0" }, later) {
    const { missed, refusal } = await request(signal, [revision, later]).catch((error) => ({
      missed: null,
      refusal: explain(error),
    }));
    if (missed) return ["Another client has written ", keyName(decode(missed)), " since the preview."];
    return refusal ? `The keys cannot be compared again: ${visible(refusal)}.` : undefined;
  }

  const panel = planPanel({
    action: "Upload",
    subject: () => (targetField.hidden ? prefix : parseEscaped(target.value)),
    makePlan,
    explainRefusal: ({ refusal }) => visible(`${file?.name} cannot be uploaded: ${refusal}.`),
    verify,
    onWritten({ change, outcome, problem }) {
      const text = problem || h("strong", `The upload has changed ${plural(outcome.written, "key")}.`);
      announce(prefixLink(prefix), change, text, problem ? "bad" : "good");
    },
    signal,
  });

  /** @param {AbortSignal} closed */
  function submit(closed) {
    controls.disabled = true;
    return panel.submit(closed).finally(() => {
      controls.disabled = false;
    });
  }
  openDialog({ title: "Upload keys", content: [controls, ...panel.content], action: "Upload", signal, submit });
}
