//! The output of `migration status`.

use cmdline::format::Format;
use cmdline::table::{Table, draw};
use proto::etcdserverpb::Member;
use serde_json::{Value, json};

use super::survey::{Answers, Survey};
use super::verdict::Verdict;

/// The columns of the members. They are also fields in JSON.
const COLUMNS: [&str; 7] = ["name", "id", "role", "program", "version", "lag", "hash"];

/// The whole output. Formats other than JSON and table give the simple one.
pub fn text(survey: &Survey, verdict: &Verdict, format: Format) -> String {
    let describe =
        |(member, answers): &(Member, Result<Answers, String>)| fields(survey, member, answers.as_ref().ok());
    let members: Vec<Value> = survey.members.iter().map(describe).collect();
    let cluster_version = survey.cluster_version().map(|version| format!("{}.{}", version.major, version.minor));
    let revision = survey.reachable().find_map(|(_, answers)| Some(answers.hash.as_ref()?.as_ref().ok()?.revision));
    let Verdict { problems, notes, next_step } = verdict;
    if format == Format::Json {
        let all = json!({
            "members": members,
            "cluster_version": cluster_version,
            "hash_revision": revision,
            "safe": problems.is_empty(),
            "problems": problems,
            "notes": notes,
            "next_step": next_step,
        });
        return format!("{all}\n");
    }
    let rows = members.iter().map(|member| COLUMNS.map(|column| cell(&member[column])).to_vec());
    let mut lines: Vec<String> = match format {
        Format::Table => vec![draw(Table { titles: COLUMNS.to_vec(), rows: rows.collect() }).trim_end().to_owned()],
        _ => rows.map(|row| format!("{}, lag {}, hash {}", row[..5].join(", "), row[5], row[6])).collect(),
    };
    lines.push(format!("Cluster version: {}", cluster_version.as_deref().unwrap_or("unknown")));
    lines.extend(revision.map(|revision| format!("Hash revision: {revision}")));
    lines.extend(notes.iter().map(|note| format!("Note: {note}.")));
    lines.extend(problems.iter().map(|problem| format!("Problem: {problem}.")));
    lines.push(format!("Safe to stop one member: {}", if problems.is_empty() { "yes" } else { "no" }));
    lines.push(format!("Next step: {next_step}\n"));
    lines.join("\n")
}

/// What is unknown about a member is null.
fn fields(survey: &Survey, member: &Member, answers: Option<&Answers>) -> Value {
    let role = match member.is_learner {
        true => "learner",
        false if survey.leader() == Some(member.id) => "leader",
        false => "voter",
    };
    json!({
        "name": member.name,
        "id": syntax::hex(member.id),
        "role": role,
        "program": answers.map(|answers| if answers.is_quorate { "Quorate" } else { "etcd" }),
        "version": answers.map(|answers| &answers.status.version),
        "lag": answers.map(|answers| answers.lag),
        "hash": answers.and_then(|answers| Some(answers.hash.as_ref()?.as_ref().ok()?.value)),
    })
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
