//! Command lines that are probably misread are refused, or have a warning.

use std::ffi::OsString;

use cmdline::cli::{Parsed, parse};
use cmdline::misread::command;

use crate::cmd::ETCDCTL;

/// The warnings, or the refusal.
fn check(line: &str) -> Result<String, String> {
    let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
    let Parsed::Run(path, matches) = parse(&ETCDCTL, &words) else { panic!("{line} is not a command") };
    let checked = command(ETCDCTL.global, &path, &line.split(' ').map(Vec::from).collect::<Vec<_>>(), &matches);
    checked.map(|warnings| warnings.join("\n")).map_err(|failure| failure.text.unwrap_or_default())
}

#[test]
fn an_argument_that_would_be_dropped_from_a_request_is_refused() {
    for line in ["put a b", "get a b", "role grant-permission r read a b", "role revoke-permission r a b"] {
        assert_eq!(check(line).unwrap(), "", "{line}");
        let refusal = check(&format!("{line} secret")).unwrap_err();
        assert!(refusal.contains("takes at most") && !refusal.contains("secret"), "{line}: {refusal}");
    }
}

#[test]
fn arguments_that_etcd_ignores_are_refused() {
    for line in [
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
        assert_eq!(check(line).unwrap(), "", "{line}");
        let refusal = check(&format!("{line} secret")).unwrap_err();
        assert!(refusal.contains("takes no arguments") && !refusal.contains("secret"), "{line}: {refusal}");
    }
}

#[test]
fn the_value_of_a_switch_needs_an_equals_sign() {
    assert_eq!(check("get --prefix true").unwrap(), "");
    assert!(check("endpoint health --cluster true").unwrap().contains("write `--cluster=true`"));
    for line in ["del a --prev-kv false", "del a --prev-kv true", "defrag --cluster false"] {
        assert!(check(line).unwrap_err().contains("turns the flag on"), "{line}");
    }
    for line in ["del a --prev-kv=false", "put --prev-kv a true", "lock a -- program --debug true"] {
        assert_eq!(check(line).unwrap(), "", "{line}");
    }
}
