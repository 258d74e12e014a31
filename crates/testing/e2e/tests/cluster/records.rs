//! Reads the JSON records of a member's log.

use rustix::process::Signal;
use serde_json::Value;
use testkit::Member;

/// The warning of a member without a quorum.
pub const NO_QUORUM: &str = "no leader: too few members are reachable for a quorum";

/// All records. The member must have written nothing else.
pub fn all_records(log: &str) -> Vec<Value> {
    let lines = testkit::log::complete_lines(log);
    lines.map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("no record: {line}"))).collect()
}

/// The records with this message.
pub fn records(log: &str, message: &str) -> Vec<Value> {
    all_records(log).into_iter().filter(|record| record["msg"] == message).collect()
}

/// Waits for the first `count` records with this message, and returns them.
pub async fn first_records(member: &Member, message: &str, count: usize) -> Vec<Value> {
    let mut seen = 0;
    let log = member.log.through(message, |line| {
        seen += usize::from(serde_json::from_str::<Value>(line).is_ok_and(|record| record["msg"] == message));
        seen == count
    });
    records(&log.await, message)
}

/// Makes a member that must keep running log a line, and returns the log up to that line.
///
/// All that the member has queued precedes it. A line that the member has yet to log must be awaited first.
pub async fn mark(member: &Member) -> String {
    const MARK: &str = "changed the log level";
    let log = member.log.rest();
    // This sets the level that the member already has.
    member.signal(Signal::USR2);
    log.through(MARK, |line| line.contains(MARK)).await
}
