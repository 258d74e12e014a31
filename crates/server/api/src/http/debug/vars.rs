//! `/debug/vars`: the variables that etcd publishes through Go's `expvar`, where this process has an equivalent.

use bytes::Bytes;
use http::Response;
use http::header::{CONTENT_TYPE, HeaderValue};
use net::page::json;
use node::Handle;
use raft::{Role, Stream};
use rustix::process::{Resource, getrlimit};
use serde_json::{Map, Value, json};

/// The length of Go's GC pause history. There is no garbage collector here, so all entries are 0.
const PAUSES: usize = 256;

pub(super) async fn answer(handle: &Handle) -> Response<Bytes> {
    let arguments = if handle.settings().shows_process { command_line() } else { Vec::new() };
    let handle = handle.clone();
    // This may block while Core waits for the disk.
    let status = net::blocking(move || handle.raft_status()).await;
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let vars = [
        ("cmdline", json!(arguments)),
        ("file_descriptor_limit", json!(files)),
        ("memstats", memstats(&os::usage())),
        ("raft.status", status.map_or(Value::Null, |status| raft_status(&status))),
    ];
    let lines: Vec<String> = vars.iter().map(|(name, value)| format!("{name:?}: {value}")).collect();
    let mut response = json(format!("{{\n{}\n}}\n", lines.join(",\n")));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json; charset=utf-8"));
    response
}

/// The arguments of this process, with passwords hidden.
pub(super) fn command_line() -> Vec<String> {
    without_passwords(std::env::args_os().map(|argument| argument.to_string_lossy().into_owned()))
}

fn without_passwords(arguments: impl Iterator<Item = String>) -> Vec<String> {
    const HIDDEN: &str = "<hidden>";
    let mut hides_next = false;
    let mut shown = Vec::new();
    for argument in arguments {
        let is_secret = argument.contains("discovery-password") || argument.contains("discovery-user");
        let is_flag = argument.starts_with('-') && is_secret;
        shown.push(match argument.split_once('=') {
            Some((flag, _)) if is_flag => format!("{flag}={HIDDEN}"),
            _ if hides_next => HIDDEN.to_owned(),
            _ => argument.clone(),
        });
        hides_next = is_flag && !argument.contains('=');
    }
    shown
}

/// The fields of Go's `runtime.MemStats` that exist for this process too, from the kernel's counters. The allocator keeps no
/// public statistics, so all resident memory counts as allocated.
fn memstats(usage: &os::Usage) -> Value {
    let mut stats = Map::new();
    let heap = ["Alloc", "HeapAlloc", "HeapInuse"].map(|name| (name, usage.anonymous_bytes));
    for (name, bytes) in heap.into_iter().chain([("Sys", usage.resident_bytes), ("StackInuse", usage.stack_bytes)]) {
        if let Some(bytes) = bytes {
            stats.insert(name.to_owned(), (bytes as u64).into());
        }
    }
    for name in ["NumGC", "NumForcedGC", "PauseTotalNs"] {
        stats.insert(name.to_owned(), 0.into());
    }
    stats.insert("PauseNs".to_owned(), vec![0; PAUSES].into());
    Value::Object(stats)
}

/// Formats the status as etcd's raft library does.
fn raft_status(status: &raft::Status) -> Value {
    let role = match status.role {
        Role::Follower => "StateFollower",
        Role::PreCandidate => "StatePreCandidate",
        Role::Candidate => "StateCandidate",
        Role::Leader => "StateLeader",
    };
    let progress = status.peers.iter().map(|(id, peer)| {
        let state = match peer.stream {
            // A leader does not replicate to itself, but etcd reports this state for it.
            _ if *id == status.id => "StateReplicate",
            Stream::Probe => "StateProbe",
            Stream::Replicate => "StateReplicate",
            Stream::Snapshot { .. } => "StateSnapshot",
        };
        (id.hex(), json!({"match": peer.matched.0, "next": peer.next.0, "state": state}))
    });
    json!({
        "id": status.id.hex(),
        "term": status.term.0,
        "vote": status.vote.hex(),
        "commit": status.commit.0,
        "lead": status.leader.hex(),
        "raftState": role,
        "applied": status.applied.0,
        "progress": progress.collect::<Map<String, Value>>(),
        "leadtransferee": status.transferee.hex(),
    })
}

#[cfg(test)]
mod tests {
    use member::ids::{Index, MemberId};

    use super::*;

    #[test]
    fn passwords_on_the_command_line_are_hidden() {
        let line = "etcd --name a --discovery-password=x --discovery-password x --discovery-user u";
        let shown = without_passwords(line.split(' ').map(str::to_owned));
        let hidden =
            "etcd --name a --discovery-password=<hidden> --discovery-password <hidden> --discovery-user <hidden>";
        assert_eq!(shown.join(" "), hidden);
    }

    #[test]
    fn memory_statistics_come_from_the_kernel() {
        let [stack_bytes, resident_bytes, anonymous_bytes] = [132.0, 12_000.0, 7000.0].map(|size| Some(size * 1024.0));
        let stats = memstats(&os::Usage { stack_bytes, resident_bytes, anonymous_bytes, ..os::Usage::default() });
        for (name, kilobytes) in [("Alloc", 7000), ("HeapInuse", 7000), ("Sys", 12_000), ("StackInuse", 132)] {
            assert_eq!(stats[name], json!(kilobytes * 1024), "{name}");
        }
        assert_eq!(stats["NumGC"], json!(0));
        assert!(stats.get("Mallocs").is_none(), "allocations are not counted");
    }

    #[test]
    fn the_raft_status_has_etcds_format() {
        let status = raft::Status {
            id: MemberId(255),
            vote: MemberId(16),
            role: Role::Leader,
            commit: Index(7),
            ..raft::Status::default()
        };
        let shown = raft_status(&status);
        assert_eq!((&shown["id"], &shown["vote"]), (&json!("ff"), &json!("10")));
        assert_eq!((&shown["raftState"], &shown["commit"]), (&json!("StateLeader"), &json!(7)));
        assert_eq!((&shown["progress"], &shown["leadtransferee"]), (&json!({}), &json!("0")));
    }
}
