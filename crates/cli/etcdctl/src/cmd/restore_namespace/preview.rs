//! A plan as text and as JSON. Both name objects, and have none of their values.

use archive::read::Point;
use inspect::words::{count, grouped, list};
use past::describe;
use past::namespace::Plan;
use serde_json::{Value, json};

use crate::cmd::confirm::excerpt;
use crate::print::keys::name;

pub fn text(plan: &Plan, namespace: &str, point: &Point, is_dry: bool) -> String {
    let revision = describe(point);
    let section = |title: &str, lines: Vec<String>| match lines.is_empty() {
        true => String::new(),
        false => {
            format!("{title}:\n{}", excerpt(lines.iter().map(|line| format!("  {}\n", name(line.as_bytes()))), is_dry))
        }
    };
    let explained =
        |objects: &[(String, String)]| objects.iter().map(|(object, why)| format!("{object}: {why}.")).collect();
    let mut text = match plan.written.len() as u64 {
        0 => format!("Nothing to restore in the namespace {namespace} from revision {revision}.\n"),
        objects => section(
            &format!("Restoring the namespace {namespace} to revision {revision} writes {}", count(objects, "object")),
            plan.written.iter().map(|(object, change)| format!("{change} {object}")).collect(),
        ),
    };
    let skipped = plan.skipped.iter().map(|(resource, objects)| format!("{resource}: {}", grouped(*objects)));
    text += &section("Skipped, because they expire or Kubernetes creates new ones", skipped.collect());
    text += &section("Kept, although they did not exist then; kubectl can delete them", plan.kept.clone());
    text += &section("Not restored", explained(&plan.not_restored));
    text += &section("Restored, but check", explained(&plan.cautions));
    let deleted = plan.earlier.deleted.iter().map(|(object, revision)| format!("{object}: --rev {revision}"));
    text += &section("Deleted before this revision, so only an earlier one restores them", deleted.collect());
    if let Some((revision, objects)) = plan.earlier.best {
        text += &format!("--rev {revision} has {} of them. Try it with --dry-run.\n", grouped(objects as u64));
    }
    let blockers = plan.blockers.iter().map(|(object, finalizer)| format!("{object}: {finalizer}"));
    text += &section("Finalizers that hold the namespace", blockers.collect());
    text.extend(notes(plan).iter().map(|note| format!("{}.\n", name(note.as_bytes()))));
    text
}

pub fn json(plan: &Plan, point: &Point, applied: usize) -> Value {
    let explained = |objects: &[(String, String)]| -> Value {
        objects.iter().map(|(object, reason)| json!({ "object": object, "reason": reason })).collect()
    };
    let changes: Value =
        plan.written.iter().map(|(object, change)| json!({ "object": object, "change": change })).collect();
    let deleted: Value = plan
        .earlier
        .deleted
        .iter()
        .map(|(object, revision)| json!({ "object": object, "revision": revision }))
        .collect();
    let blockers: Value =
        plan.blockers.iter().map(|(object, finalizer)| json!({ "object": object, "finalizer": finalizer })).collect();
    json!({
        "revision": point.revision, "changes": changes, "applied": applied, "skipped": plan.skipped, "kept": plan.kept,
        "not_restored": explained(&plan.not_restored), "cautions": explained(&plan.cautions), "notes": notes(plan),
        "deleted_earlier": deleted, "earlier_revision": plan.earlier.best.map(|(revision, _)| revision),
        "terminating": plan.refusal.is_some(), "blockers": blockers,
    })
}

/// The sentences that concern no single object.
fn notes(plan: &Plan) -> Vec<String> {
    let mut notes = Vec::new();
    if !plan.encryption.is_empty() {
        notes.push(format!(
            "Objects are encrypted with {}. If the API server lacks a key, it cannot list their kind in any namespace",
            list(&Vec::from_iter(&plan.encryption))
        ));
    }
    if !plan.unchecked.is_empty() {
        notes.push(format!(
            "Objects of {} cannot be decoded. They return without checks of their state, owners, addresses and volumes",
            list(&Vec::from_iter(&plan.unchecked))
        ));
    }
    if !plan.written.is_empty() {
        notes.push(
            "Volumes and their data, cluster-scoped objects, and anything outside etcd are not restored".to_owned(),
        );
    }
    notes.extend(plan.earlier.note.clone());
    if plan.refusal.is_some() {
        notes.push("Nothing is written now. This preview is for the time when the namespace is gone".to_owned());
    }
    notes
}
