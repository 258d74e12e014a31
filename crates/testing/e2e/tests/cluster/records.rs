//! Reads the JSON records of a member's log.

use serde_json::Value;
use testkit::Member;

/// The warning of a member without a quorum.
pub const NO_QUORUM: &str = "no leader: too few members are reachable for a quorum";

/// All records. The member must have written nothing else.
pub fn all_records(member: &Member) -> Vec<Value> {
    let output = member.output();
    let lines = testkit::log::complete_lines(&output);
    lines.map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("no record: {line}"))).collect()
}

/// The records with this message.
pub fn records(member: &Member, message: &str) -> Vec<Value> {
    all_records(member).into_iter().filter(|record| record["msg"] == message).collect()
}
