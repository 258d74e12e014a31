//! What `load` prints: the preview and the outcome.

use changes::load::{Counts, Plan};
use changes::{Change, Writer};
use cmdline::fail::Result;
use cmdline::out;
use inspect::words::{count, grouped};
use serde_json::json;
use syntax::shell_bytes;

use crate::cmd::apply::print_undo;
use crate::cmd::confirm::{PREVIEW_MAX, not_shown};
use crate::print::keys::{base64, change_text, kind, name};

/// Output is written in pieces of this size.
const PIECE_BYTES: usize = 64 << 10;

/// Prints changes while they are found, because their earlier values are not kept.
pub struct Preview {
    view: k8s::View,
    is_json: bool,
    shown: usize,
    shown_max: usize,
    text: String,
    /// After a failure, nothing more is printed.
    printed: Result<()>,
}

impl Preview {
    pub fn new(view: k8s::View, is_dry: bool, is_json: bool) -> Preview {
        let shown_max = if is_dry { usize::MAX } else { PREVIEW_MAX };
        Preview { view, is_json, shown: 0, shown_max, text: String::new(), printed: Ok(()) }
    }

    pub fn show(&mut self, change: &Change) {
        if self.is_json || self.shown == self.shown_max || self.printed.is_err() {
            return;
        }
        self.shown += 1;
        self.text += &change_text(change, Some(self.view));
        self.printed = write_piece(&mut self.text);
    }

    /// Prints the summary.
    pub fn finish(self, plan: &Plan, is_atomic: bool) -> Result<()> {
        if self.is_json {
            return Ok(());
        }
        self.printed?;

        let Counts { created, changed, deleted, unchanged, protected, without_lease, expired } = plan.counts;
        let mut text = self.text;
        text.extend(not_shown(plan.len() - self.shown));

        let [created, changed, deleted, unchanged] = [created, changed, deleted, unchanged].map(grouped);
        text += &match plan.len() {
            0 => format!("Nothing to change. Unchanged: {unchanged}.\n"),
            _ => format!("To create: {created}. To change: {changed}. To delete: {deleted}. Unchanged: {unchanged}.\n"),
        };
        for (keys, noun, reason) in [
            (protected, "key", "with a lease. --leased changes and prunes such keys."),
            (
                without_lease,
                "missing key",
                "that had a lease. --lease ID creates such keys; the ID 0 makes them permanent.",
            ),
            (expired, "v2 node", "that would have expired."),
        ] {
            text.extend((keys > 0).then(|| format!("Skipped: {} {reason}\n", count(keys, noun))));
        }
        if let Some((prefix, keys)) = &plan.unlisted {
            let keys = count(*keys, "key");
            text += &format!("Kept: {keys} that the file lacks. --prune={} deletes such keys.\n", shell_bytes(prefix));
        }
        if !is_atomic {
            text += "These changes do not fit one transaction, so the load is not atomic. It can be repeated.\n";
        }
        out::write(text.as_bytes())
    }
}

fn write_piece(text: &mut String) -> Result<()> {
    if text.len() < PIECE_BYTES { Ok(()) } else { out::write(std::mem::take(text).as_bytes()) }
}

/// Names the keys whose valid JSON is replaced by something else.
pub fn warn_of_json(plan: &Plan) {
    for key in plan.broken_json.iter().take(PREVIEW_MAX) {
        out::warning(&format!("the value of {} is valid JSON, and the new one is not", name(key)));
    }
}

pub fn outcome(writer: &Writer, undo: Option<&str>) -> Result<()> {
    if writer.applied() > 0 {
        let keys = count(writer.applied() as u64, "key");
        out::line(&format!("Loaded {keys} in {}.", count(writer.txns() as u64, "transaction")))?;
    }
    print_undo(undo)
}

/// All of the output for a program. It has no values, so that it can go into the log of a job.
pub fn json(plan: &Plan, writer: &Writer, is_atomic: bool, undo: Option<&str>) -> Result<()> {
    let Counts { created, changed, deleted, unchanged, protected, without_lease, expired } = plan.counts;
    let summary = json!({
        "revision": plan.revision, "created": created, "changed": changed, "deleted": deleted, "unchanged": unchanged,
        "skipped": protected + without_lease + expired, "applied": writer.applied(),
        "atomic": is_atomic && writer.txns() <= 1, "undo": undo,
    });

    let mut text = r#"{"changes":["#.to_owned();
    for (at, change) in plan.changes().enumerate() {
        text += if at == 0 { "" } else { "," };
        text += &json!({ "key": base64(change.key()), "change": kind(&change) }).to_string();
        write_piece(&mut text)?;
    }
    out::line(&format!("{text}],{}", &summary.to_string()[1..]))
}
