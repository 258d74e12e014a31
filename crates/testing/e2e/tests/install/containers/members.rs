//! Uses members through the `etcdctl` of their own containers.

use super::json::parse;
use super::runtime::Container;
use testkit::poll;

#[track_caller]
pub fn put(member: &Container, key: &str, value: &str) {
    assert_eq!(member.retry(&["etcdctl", "put", key, value]), "OK\n");
}

/// A linearizable read.
#[track_caller]
pub fn get(member: &Container, key: &str) -> String {
    member.retry(&["etcdctl", "get", key, "--print-value-only"]).trim_end().to_owned()
}

/// The index of the leader.
pub fn leader<'a>(members: impl Iterator<Item = &'a Container<'a>> + Clone) -> usize {
    poll(|| members.clone().position(is_leader), Option::is_some).unwrap()
}

fn is_leader(member: &Container) -> bool {
    let status = &parse(&member.retry(&["etcdctl", "endpoint", "status", "--write-out=json"]))[0]["Status"];
    status["leader"].is_number() && status["leader"] == status["header"]["member_id"]
}
