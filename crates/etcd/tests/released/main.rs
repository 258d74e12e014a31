//! Data directories written by earlier builds open without loss.
//!
//! `61a0fde-three-members.tar.gz` was written by commit 61a0fde (data format 1). It has a cluster of three: two members
//! were stopped and the third was killed. The expected values were recorded then. The test drives the members and
//! delivers their messages itself, because their peer ports may be in use.
//!
//! `users-and-roles.tar.gz` was written by the first build with authentication (data format 1). Its single member added,
//! changed and deleted users and roles. It was restarted, granted a role, wrote a key, and was killed.
//!
//! `copy-of-the-database.tar.gz` is a copy of `member/snap/db`, made while its member ran.
//!
//! The other archives have a cluster of three, of which `m2` was killed. Each is named after the commit that wrote it, or
//! after the file that its build has added.

use disk::OsDisk;
use member::boot::{self, Opened, Start};
use member::core::{Applied, Apply, Input, Outputs};
use member::log::Identity;
use prost::Message;
use proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse};
use std::path::Path;
use std::process::Command;
use store::auth::{Caller, Operation};
use store::{Header, Refusal, View};
use testkit::{Scratch, command};

const REVISION: i64 = 184;
const COMPACTED: i64 = 124;
const HASH: u32 = 1_720_880_642;
const KEYS: usize = 60;
const LONGEST_BYTES: usize = 300_000;
const LEASE: i64 = 0x4168_8615_4f4f_a804;
const LEASED_KEYS: usize = 10;

/// An unpacked archive, removed when dropped.
struct Unpacked(Scratch);

impl Unpacked {
    fn new(name: &str) -> Unpacked {
        let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name);
        let directory = Scratch::new("released");
        command::succeed(Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(&*directory), b"");
        Unpacked(directory)
    }

    fn open(&self, member: &str) -> Opened {
        let disk = OsDisk::new(self.0.join(member)).expect("the copy can be opened").without_sync();
        let identity = boot::identity(&disk).expect("the log can be read").expect("the log has an identity");
        let settings = store::Settings {
            member_id: identity.member_id,
            cluster_id: identity.cluster_id,
            ..store::Settings::default()
        };
        let opened = boot::open(&disk, identity, Start::Join, config(identity), settings);
        opened.unwrap_or_else(|fault| panic!("{member} does not open: {fault}"))
    }
}

fn config(identity: Identity) -> member::core::Config {
    member::core::Config {
        tick_ms: 100,
        priority: 0,
        torn_tail_timeout: std::time::Duration::ZERO,
        raft: raft::Config::new(identity.member_id, identity.member_id.0),
        catch_up_entries: 5_000,
        read_retry_ticks: 5,
        hold_ticks: 70,
        bounds: member::core::Bounds::default(),
        checks_changes: true,
        backlog_bytes_max: 1 << 20,
        incarnation: 1,
    }
}

/// Processes all outputs of a member and returns the messages that it sends.
fn work(member: &mut Opened) -> Vec<raft::Message> {
    let mut sent = Vec::new();
    loop {
        let mut outputs = Outputs::default();
        member.core.take(&mut outputs);
        if outputs.is_empty() {
            return sent;
        }
        sent.append(&mut outputs.messages);
        carry_out(member, outputs);
    }
}

fn carry_out(member: &mut Opened, outputs: Outputs) {
    if let Some(mark) = member.log.append(&outputs.appends).expect("the log can be written") {
        member.core.step(Input::Appended(mark));
    }
    for apply in outputs.applies {
        let Apply::Entries(entries) = apply else { panic!("no member needs a snapshot") };
        let applied = member.store.apply(&entries, &|_| false).expect("each entry can be applied");
        let changes = applied.roster.iter().filter_map(boot::raft_change).collect();
        member.core.step(Input::Applied(Applied { index: applied.index, changes, data_bytes: 0 }));
    }
    if member.core.has_unsent_commits() {
        member.core.step(Input::SendCommits);
    }
}

/// Runs all members until no messages are left.
fn settle(members: &mut [Opened]) {
    loop {
        let sent: Vec<raft::Message> = members.iter_mut().flat_map(work).collect();
        if sent.is_empty() {
            return;
        }
        for message in sent {
            let to = members.iter_mut().find(|member| member.identity.member_id == message.to);
            to.expect("the recipient is a member").core.step(Input::Message(message));
        }
    }
}

fn range(view: &View, key: &str, range_end: &str) -> RangeResponse {
    let request =
        RangeRequest { key: key.to_owned().into(), range_end: range_end.to_owned().into(), ..RangeRequest::default() };
    let reply = view.range(&request).expect("the current revision can be read");
    RangeResponse::decode(&reply.encode(&Header::default())[..]).expect("our own encoding")
}

fn expect_all(view: &View) {
    assert_eq!((view.revision(), view.compacted()), (REVISION, COMPACTED));
    assert_eq!(view.hash_kv(REVISION).expect("every row can be read").hash, HASH);
    let found = range(view, "\0", "\0").kvs;
    assert_eq!(found.len(), KEYS);
    assert_eq!(found.iter().filter(|kv| std::str::from_utf8(&kv.key).is_ok_and(|key| !key.is_ascii())).count(), 1);
    assert_eq!(found.iter().map(|kv| kv.value.len()).max(), Some(LONGEST_BYTES));
    assert_eq!(view.leases().map(|(id, _)| id).collect::<Vec<_>>(), [LEASE]);
    let leased = range(view, "leased/", "leased0").kvs;
    assert!(leased.len() == LEASED_KEYS && leased.iter().all(|kv| kv.lease == LEASE), "{leased:?}");
    let keys: Vec<_> = leased.into_iter().map(|kv| kv.key).collect();
    assert_eq!(view.lease_keys(LEASE), keys);
}

#[test]
fn data_written_by_61a0fde_opens_without_loss() {
    let unpacked = Unpacked::new("61a0fde-three-members.tar.gz");
    let mut members: Vec<Opened> = ["m1", "m2", "m3"].iter().map(|name| unpacked.open(name)).collect();
    // Two members were stopped gracefully, so their stores are complete.
    members[..2].iter().for_each(|member| expect_all(&member.store.view()));
    settle(&mut members);
    members[0].core.step(Input::Campaign);
    settle(&mut members);
    let leader = members[0].identity.member_id;
    for member in &members {
        assert_eq!(member.core.status().leader, leader, "they are a cluster again");
        expect_all(&member.store.view());
        assert_eq!(member.store.view().link(), members[0].store.view().link());
    }
}

#[test]
fn clusters_of_later_builds_open_without_loss_or_doubt() {
    let clusters = [
        ("a493e012", 65, 595_055_289),
        ("72e1f2da", 43, 3_311_092_486),
        ("f1e07505", 33, 1_745_741_124),
        ("second-record-of-the-vote", 13, 2_755_860_130),
    ];
    for (name, revision, hash) in clusters {
        let unpacked = Unpacked::new(&format!("{name}.tar.gz"));
        let mut members = ["m1", "m2", "m3"].map(|member| unpacked.open(member));
        assert!(members.iter().all(|member| member.core.status().doubt == raft::Doubt::Settled), "{name}");
        assert!(unpacked.0.join("m2").join(boot::dirs::VOTE).exists(), "{name}");

        settle(&mut members);
        let ends = members.each_ref().map(|member| member.core.raft_status().last);
        let latest = ends.iter().position(|end| Some(end) == ends.iter().max()).expect("there are members");
        members[latest].core.step(Input::Campaign);
        settle(&mut members);

        for member in &members {
            assert_eq!(member.core.status().leader, members[latest].identity.member_id, "{name}");
            assert_eq!(member.store.view().hash_kv(revision).expect("every row can be read").hash, hash, "{name}");
        }
    }
}

#[test]
fn a_copy_of_the_database_opens_without_loss() {
    let unpacked = Unpacked::new("copy-of-the-database.tar.gz");
    let mut hash = Command::new(env!("CARGO_BIN_EXE_etcdutl"));
    let printed = command::succeed(hash.arg("hashkv").arg(unpacked.0.join("copy")), b"");
    assert_eq!(printed, "598616493, 10, 9\n");
}

#[test]
fn data_with_users_and_roles_opens_without_loss() {
    let unpacked = Unpacked::new("users-and-roles.tar.gz");
    let mut members = [unpacked.open("m1")];
    settle(&mut members);
    members[0].core.step(Input::Campaign);
    settle(&mut members);
    let view = members[0].store.view();
    assert_eq!((view.revision(), view.hash_kv(3).expect("every row can be read").hash), (3, 3_917_464_706));

    let auth = view.auth();
    assert_eq!((auth.is_enabled(), auth.revision()), (true, 17));
    assert_eq!(auth.users().map(|user| user.name.clone()).collect::<Vec<_>>(), ["alice", "root", "service"]);
    assert_eq!(auth.roles().map(|role| role.name.clone()).collect::<Vec<_>>(), ["app", "root"]);
    let user = |name: &str| auth.user(name).expect("the user exists");
    let hash = String::from_utf8_lossy(&user("alice").password);
    assert!(bcrypt::verify("alice-password", &hash).expect("a bcrypt hash"));
    assert!(user("service").options.is_some_and(|options| options.no_password));
    for name in ["alice", "service"] {
        assert_eq!(user(name).roles, ["app"]);
        let caller = Caller { user: name.to_owned(), revision: auth.revision() };
        let put = |key: &'static str| PutRequest { key: key.into(), ..PutRequest::default() };
        assert_eq!(view.may(&caller, Operation::Put(&put("app/new"))), Ok(()));
        assert_eq!(view.may(&caller, Operation::Read { key: b"shared", range_end: b"" }), Ok(()));
        assert_eq!(view.may(&caller, Operation::Put(&put("shared"))), Err(Refusal::PermissionDenied));
    }
}
