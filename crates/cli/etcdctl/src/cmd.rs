//! The commands, one file each.
//!
//! Each file declares a command ([`CommandSpec`]), checks its arguments, calls the cluster and prints the result.
//! Arguments are checked before any request, in the same order as in etcd's etcdctl.

pub mod alarm;
mod apply;
pub mod archive;
pub mod auth;
pub mod check;
pub mod compaction;
pub mod completion;
mod confirm;
pub mod copy_v2;
mod decoding;
pub mod defrag;
pub mod del;
mod deprecated;
mod diff;
mod doctor;
pub mod downgrade;
mod du;
mod dump;
mod edit;
pub mod elect;
pub mod endpoint;
mod events;
pub mod get;
mod grep;
mod history;
mod journal;
pub mod lease;
mod load;
pub mod lock;
pub mod make_mirror;
pub mod member;
pub mod migration;
pub mod move_leader;
mod no_leader;
pub mod options;
mod past_flags;
pub mod put;
mod restore_namespace;
mod revert;
pub mod role;
pub mod snapshot;
mod top;
pub mod txn;
pub mod user;
mod v2_nodes;
pub mod version;
mod waiter;
pub mod watch;

use clap::ArgMatches;
use cmdline::cli::{Group, HELP, Program};
use cmdline::fail::Result;
use cmdline::spec::CommandSpec;

use crate::global::{GLOBAL, Session};

/// `etcdctl`
pub static ETCDCTL: Program = Program {
    name: "etcdctl",
    about: "A simple command line client for etcd3.",
    groups: GROUPS,
    global: GLOBAL,
    lists_global: Some("options"),
    repeats_errors: false,
};

/// All commands of etcdctl.
const GROUPS: &[Group] = &[
    Group {
        title: "Key-value commands",
        commands: &[
            get::COMMAND,
            put::COMMAND,
            del::COMMAND,
            txn::COMMAND,
            compaction::COMMAND,
            watch::COMMAND,
            lease::COMMAND,
            dump::COMMAND,
            load::COMMAND,
            edit::COMMAND,
            grep::COMMAND,
        ],
    },
    Group {
        title: "Cluster maintenance commands",
        commands: &[
            member::COMMAND,
            endpoint::COMMAND,
            alarm::COMMAND,
            move_leader::COMMAND,
            defrag::COMMAND,
            snapshot::COMMAND,
            archive::COMMAND,
            downgrade::COMMAND,
            migration::COMMAND,
        ],
    },
    Group {
        title: "Inspection commands",
        commands: &[
            doctor::COMMAND,
            events::COMMAND,
            top::COMMAND,
            du::COMMAND,
            history::COMMAND,
            diff::COMMAND,
            revert::COMMAND,
            restore_namespace::COMMAND,
        ],
    },
    Group { title: "Concurrency commands", commands: &[lock::COMMAND, elect::COMMAND] },
    Group { title: "Authentication commands", commands: &[auth::COMMAND, user::COMMAND, role::COMMAND] },
    Group {
        title: "Utility commands",
        commands: &[
            make_mirror::COMMAND,
            copy_v2::COMMAND,
            check::COMMAND,
            completion::COMMAND,
            version::COMMAND,
            options::COMMAND,
            HELP,
        ],
    },
];

/// Runs the command at the end of this path. If it fails for lack of a leader, a warning says so.
pub async fn run_and_explain(path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let mut result = run(path, matches).await;
    if let (Err(failure), Some(session)) = (&mut result, Session::opened())
        && no_leader::is_unavailable(failure)
    {
        no_leader::explain(session, &mut failure.troubles).await;
    }
    if let (Err(failure), Some(session)) = (&mut result, Session::opened()) {
        let troubles = [failure.troubles.clone(), session.client.troubles()].concat();
        crate::certificate::explain_refusal(failure, &session.certificate, session.client.endpoints(), &troubles);
    }
    if let Err(failure) = &mut result
        && matches!(path[0].name(), "member" | "migration")
    {
        failure.text = failure.text.as_deref().map(crate::advice::text);
    }
    result
}

async fn run(path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let names: Vec<&str> = path.iter().map(|spec| spec.name()).collect();
    match names.as_slice() {
        ["get"] => get::run(matches).await,
        ["put"] => put::run(matches).await,
        ["del"] => del::run(matches).await,
        ["txn"] => txn::run(matches).await,
        ["compaction"] => compaction::run(matches).await,
        ["watch"] => watch::run(matches).await,
        ["dump"] => dump::run(matches).await,
        ["load"] => load::run(matches).await,
        ["edit"] => edit::run(matches).await,
        ["grep"] => grep::run(matches).await,
        ["lease", "grant"] => lease::grant(matches).await,
        ["lease", "revoke"] => lease::revoke(matches).await,
        ["lease", "timetolive"] => lease::time_to_live(matches).await,
        ["lease", "list"] => lease::list(matches).await,
        ["lease", "keep-alive"] => lease::keep_alive(matches).await,
        ["member", "list"] => member::list(matches).await,
        ["member", "add"] => member::add::run(matches).await,
        ["member", "remove"] => member::remove(matches).await,
        ["member", "update"] => member::update(matches).await,
        ["member", "promote"] => member::promote(matches).await,
        ["member", "resize"] => member::resize::run(matches).await,
        ["member", "replace"] => member::replace::run(matches).await,
        ["endpoint", "health"] => endpoint::health(matches).await,
        ["endpoint", "status"] => endpoint::status(matches).await,
        ["endpoint", "hashkv"] => endpoint::hash_kv(matches).await,
        ["auth", "status"] => auth::status(matches).await,
        ["auth", "enable"] => auth::enable(matches).await,
        ["auth", "disable"] => auth::disable(matches).await,
        ["user", "add"] => user::add(matches).await,
        ["user", "delete"] => user::delete(matches).await,
        ["user", "get"] => user::get(matches).await,
        ["user", "list"] => user::list(matches).await,
        ["user", "passwd"] => user::change_password(matches).await,
        ["user", "grant-role"] => user::grant_role(matches).await,
        ["user", "revoke-role"] => user::revoke_role(matches).await,
        ["role", "add"] => role::add(matches).await,
        ["role", "delete"] => role::delete(matches).await,
        ["role", "get"] => role::get(matches).await,
        ["role", "list"] => role::list(matches).await,
        ["role", "grant-permission"] => role::grant_permission(matches).await,
        ["role", "revoke-permission"] => role::revoke_permission(matches).await,
        ["alarm", "disarm"] => alarm::disarm(matches).await,
        ["alarm", "list"] => alarm::list(matches).await,
        ["move-leader"] => move_leader::run(matches).await,
        ["defrag"] => defrag::run(matches).await,
        ["downgrade", "validate"] => downgrade::validate(matches).await,
        ["downgrade", "enable"] => downgrade::enable(matches).await,
        ["downgrade", "cancel"] => downgrade::cancel(matches).await,
        ["migration", "status"] => migration::status(matches).await,
        ["migration", "finish"] => migration::finish(matches).await,
        ["snapshot", "save"] => snapshot::save::run(matches).await,
        ["snapshot", "status"] => snapshot::legacy::status(matches),
        ["snapshot", "restore"] => snapshot::legacy::restore(matches),
        ["archive", "run"] => archive::run(matches).await,
        ["doctor"] => doctor::run(matches).await,
        ["events"] => events::run(matches).await,
        ["top"] => top::run(matches).await,
        ["du"] => du::run(matches).await,
        ["history"] => history::run(matches).await,
        ["diff"] => diff::run(matches).await,
        ["revert"] => revert::run(matches).await,
        ["restore-namespace"] => restore_namespace::run(matches).await,
        ["lock"] => lock::run(matches).await,
        ["elect"] => elect::run(matches).await,
        ["check", "datascale"] => check::datascale::run(matches).await,
        ["check", "perf"] => check::perf::run(matches).await,
        ["make-mirror"] => make_mirror::run(matches).await,
        ["copy-v2"] => copy_v2::run(matches).await,
        ["completion"] => completion::run(&ETCDCTL, matches),
        ["version"] => version::run(),
        ["options"] => options::run(),
        _ => unreachable!("no handler for command: {names:?}"),
    }
}
