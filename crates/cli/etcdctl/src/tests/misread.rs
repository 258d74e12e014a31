//! Command lines that are probably misread have a warning.

use std::ffi::OsString;

use cmdline::cli::{Parsed, parse};
use cmdline::misread::command;

use crate::cmd::ETCDCTL;

fn warnings(line: &str) -> String {
    let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
    let Parsed::Run(path, matches) = parse(&ETCDCTL, &words) else { panic!("{line} is not a command") };
    command(ETCDCTL.global, &path, &line.split(' ').map(Vec::from).collect::<Vec<_>>(), &matches).join("\n")
}

#[test]
fn ignored_arguments_have_a_warning() {
    for line in [
        "put a b",
        "get a b",
        "role grant-permission r read a b",
        "role revoke-permission r a b",
        "member list",
        "lease list",
        "endpoint status",
        "endpoint health",
        "endpoint hashkv",
        "defrag",
        "downgrade cancel",
        "check perf",
        "check datascale",
        "version",
    ] {
        assert_eq!(warnings(line), "", "{line}");
        let warning = warnings(&format!("{line} secret"));
        assert!(warning.contains(" ignores ") && !warning.contains("secret"), "{line}: {warning}");
    }
}

#[test]
fn the_value_of_a_switch_needs_an_equals_sign() {
    assert_eq!(warnings("get --prefix true"), "");
    assert!(warnings("del a --prev-kv false").ends_with("write `--prev-kv=false`"));
    for line in ["del a --prev-kv=false", "put --prev-kv a true", "lock a -- program --debug true"] {
        assert_eq!(warnings(line), "", "{line}");
    }
}
