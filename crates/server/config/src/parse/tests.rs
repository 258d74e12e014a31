use super::*;
use crate::flags::table::{self, Flag};
use crate::flags::value::Kind;
use serde_json::json;

fn arguments(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

fn run(line: &str) -> Result<Action, Exit> {
    parse(&arguments(line), &[])
}

fn config(line: &str) -> Config {
    match run(line) {
        Ok(Action::Run(config, _)) => *config,
        other => panic!("{line:?} should run, but: {other:?}"),
    }
}

fn exit(line: &str) -> Exit {
    match run(line) {
        Err(exit) => exit,
        other => panic!("{line:?} should be refused, but: {other:?}"),
    }
}

fn environment(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn the_table_is_consistent() {
    let mut names: Vec<&str> = FLAGS.iter().flat_map(Flag::names).collect();
    let count = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), count, "duplicate name in the table");
    for flag in FLAGS {
        // Panics if the default is invalid for the flag's kind.
        let default = flag.default_value();
        assert_eq!(flag.kind.parse(flag.default), Ok(default), "--{}", flag.name);
        assert!(!flag.doc.is_empty() && flag.doc.is_ascii(), "--{}", flag.name);
        assert!(flag.has_variable(&table::variable_of(flag.name)));
    }
    assert!(count >= 113, "etcd registers 113 flags, the table has {count} names");
}

#[test]
fn go_syntax_one_or_two_dashes_and_equals() {
    for line in ["-name x", "--name x", "-name=x", "--name=x", "--name a -name x"] {
        assert_eq!(config(line).name, "x", "{line}");
    }
    assert!(!config("--pre-vote=false").pre_vote);
    assert!(config("--pre-vote").pre_vote);
    assert!(!config("--pre-vote=F --name x").pre_vote);
    assert_eq!(config("--max-txn-ops=0x10").max_txn_ops, 16);
    assert_eq!(config("--force=anything -v --name x").name, "x", "obsolete flags are ignored");
}

#[test]
fn syntax_errors_exit_with_2_and_print_the_usage() {
    let cases = [
        ("--nope", "flag provided but not defined: -nope"),
        ("-name", "flag needs an argument: -name"),
        ("---name x", "bad flag syntax: ---name"),
        ("-=x", "bad flag syntax: -=x"),
        ("--snapshot-count abc", "invalid value \"abc\" for flag -snapshot-count: parse error"),
        ("--cors a", "invalid value \"a\" for flag -cors: URL scheme must be http, https, unix, or unixs: a"),
        ("--max-txn-ops -1", "invalid value \"-1\" for flag -max-txn-ops: parse error"),
        ("--quota-backend-bytes 1e9", "invalid value \"1e9\" for flag -quota-backend-bytes: parse error"),
        (
            "--max-txn-ops 99999999999999999999999",
            "invalid value \"99999999999999999999999\" for flag -max-txn-ops: value out of range",
        ),
        ("--pre-vote=maybe", "invalid boolean value \"maybe\" for -pre-vote: parse error"),
        (
            "--experimental-watch-progress-notify-interval 5",
            "invalid value \"5\" for flag -experimental-watch-progress-notify-interval: parse error",
        ),
        (
            "--initial-cluster-state weird",
            "invalid value \"weird\" for flag -initial-cluster-state: invalid value (expected one of: new, existing)",
        ),
        (
            "--v2-deprecation=not-yet",
            "invalid value \"not-yet\" for flag -v2-deprecation: invalid value \"not-yet\" (expected one of: write-only, \
             write-only-skip-check, write-only-drop-data, gone)",
        ),
        (
            "--feature-gates=Foo=true",
            "invalid value \"Foo=true\" for flag -feature-gates: unrecognized feature gate: Foo",
        ),
        (
            "--log-level=loud",
            "invalid value \"loud\" for flag -log-level: unrecognized level: \"loud\" (expected one of: debug, info, warn, \
             error, dpanic, panic, fatal)",
        ),
        (
            "--listen-peer-urls ftp://1.2.3.4:5",
            "invalid value \"ftp://1.2.3.4:5\" for flag -listen-peer-urls: URL scheme must be http, https, unix, or unixs: \
             ftp://1.2.3.4:5",
        ),
    ];
    for (line, message) in cases {
        let exit = exit(line);
        assert_eq!((exit.code, exit.message.as_str()), (2, message), "{line}");
        assert!(exit.text.starts_with(&format!("{message}\nUsage:\n\n  etcd [flags]\n")), "{}", exit.text);
        assert!(exit.records.is_empty());
    }
}

#[test]
fn a_positional_argument_exits_with_1() {
    for line in ["foo", "--pre-vote --name x foo", "--data-dir d foo bar", "-- foo", "--pre-vote -- foo"] {
        let exit = exit(line);
        assert_eq!((exit.code, exit.message.as_str()), (1, "\"foo\" is not a valid flag"), "{line}");
        let last = exit.records.last().unwrap();
        assert_eq!(last.message, "failed to verify flags");
        assert_eq!(last.fields, [("error", json!("\"foo\" is not a valid flag"))]);
        assert_eq!(exit.records[0].message, "Running: ");
    }
}

#[test]
fn a_hint_follows_the_usage() {
    for (line, hint) in [
        ("--listen-client-url http://a:1", "--listen-client-url: did you mean --listen-client-urls?"),
        ("--debug", "--debug: this flag was removed from etcd; omit it"),
        (
            "--proxy=on",
            "--proxy: this flag was removed from etcd, and the v2 proxy with it; omit it, and give clients the URLs of the members",
        ),
        ("--heartbeat-interval 100ms", "--heartbeat-interval takes a whole number without a sign or unit: "),
        ("--listen-client-urls 10.0.0.1:2379", "--listen-client-urls takes URLs such as http://10.0.0.1:2379"),
        ("--name", "--name: "),
        ("--pre-vote=maybe", "--pre-vote takes true or false, after = (--pre-vote=false): "),
    ] {
        let last = exit(line).text.lines().last().map(str::to_owned).unwrap_or_default();
        assert!(last.starts_with(hint), "{line}: {last}");
    }
    let switch = exit("--name x --pre-vote false").message;
    assert_eq!(
        switch,
        "\"false\" is not a valid flag (a boolean flag takes its value after =, as in --pre-vote=false)"
    );
}

#[test]
fn help_and_version() {
    for line in ["-h", "--help", "--help=true", "--name x -help --nope"] {
        let Ok(Action::Help { usage, flags }) = run(line) else { panic!("{line} asks for help") };
        assert!(usage.starts_with("Usage:\n"));
        assert!(flags.contains("\nMember:\n  --name 'default'\n    Human-readable name for this member.\n"), "{flags}");
        assert!(flags.contains("  --discovery-srv ''\n    DNS srv domain used to bootstrap the cluster.\n"));
    }
    assert!(matches!(run("--name x --version"), Ok(Action::Version)));
    assert_eq!(exit("--version foo").code, 1, "positional arguments are checked first, as in etcd");
}

#[test]
fn environment_variables_set_flags_and_are_logged() {
    let given = environment(&[("ETCD_NAME", "n1"), ("ETCD_DATA_DIR", ""), ("PATH", "/bin"), ("ETCD_FOO", "1")]);
    let Ok(Action::Run(config, records)) = parse(&arguments("--pre-vote=false"), &given) else { panic!("should run") };
    assert_eq!(config.name, "n1");
    assert_eq!(config.data_dir.to_str(), Some("n1.etcd"), "an empty variable is ignored");
    let logged: Vec<_> = records.iter().map(|record| (record.level, record.message.as_str())).collect();
    assert_eq!(
        logged[..3],
        [
            (Level::Info, "recognized and used environment variable"),
            (Level::Warn, "unrecognized environment variable"),
            (Level::Info, "Running: "),
        ]
    );
    assert_eq!(records[0].fields, [("variable-name", json!("ETCD_NAME")), ("variable-value", json!("n1"))]);
    assert_eq!(records[1].fields, [("environment-variable", json!("ETCD_FOO=1"))]);
}

#[test]
fn aliases_work_as_flags_and_variables() {
    let interval = std::time::Duration::from_secs(5);
    assert_eq!(config("--experimental-watch-progress-notify-interval 5s").watch_progress_notify_interval, interval);
    let given = environment(&[("ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL", "5s")]);
    let Ok(Action::Run(config, _)) = parse(&[], &given) else { panic!("should run") };
    assert_eq!(config.watch_progress_notify_interval, interval);
}

#[test]
fn setting_both_a_flag_and_its_variable_is_fatal() {
    let exit = parse(&arguments("--name y"), &environment(&[("ETCD_NAME", "x")])).unwrap_err();
    assert_eq!(exit.code, 1);
    let last = exit.records.last().unwrap();
    assert_eq!(last.level, Level::Fatal);
    assert_eq!(last.fields, [("environment-variable", json!("ETCD_NAME"))]);
    assert!(last.message.starts_with("conflicting environment variable is shadowed by"));
}

#[test]
fn an_invalid_variable_is_named_in_the_error() {
    let exit = parse(&[], &environment(&[("ETCD_HEARTBEAT_INTERVAL", "x"), ("ETCD_VERSION", "1")])).unwrap_err();
    assert_eq!((exit.code, exit.message.as_str()), (1, "invalid value \"x\" for ETCD_HEARTBEAT_INTERVAL: parse error"));
    assert_eq!(exit.records[0].message, "cannot set special environment variable");
}

#[test]
fn no_member_starts_in_place_of_a_v2_proxy() {
    for (value, is_refused) in [("on", true), ("readonly", true), ("off", false)] {
        let read = |_: &str| Ok(format!("proxy: {value}").into_bytes());
        let in_file = parse_with(&arguments("--config-file etcd.yml"), &[], &read);
        for outcome in [parse(&[], &environment(&[("ETCD_PROXY", value)])), in_file] {
            assert_eq!(outcome.err().map(|exit| exit.message.contains("the v2 proxy")), is_refused.then_some(true));
        }
    }
}

#[test]
fn flags_accept_other_spellings_of_their_default() {
    let same = "--wal-dir= --auto-compaction-retention 0 --auth-token simple --cors * --grpc-keepalive-interval 120m";
    assert_eq!(config(same).name, "default");
}

#[test]
fn values_that_match_the_behaviour_cause_no_warning() {
    for line in [
        "--enable-grpc-gateway=false",
        "--auto-compaction-retention=",
        "--auto-compaction-retention=0h",
        "--raft-read-timeout=1s --raft-write-timeout=5s",
        "--host-whitelist=",
        "--experimental-initial-corrupt-check=true --experimental-compact-hash-check-enabled",
        "--corrupt-check-time=1h --compact-hash-check-time=10s",
        "--feature-gates=InitialCorruptCheck=true",
    ] {
        let Ok(Action::Run(_, records)) = run(&format!("--name a --data-dir d {line}")) else { panic!("{line}") };
        assert_eq!(records.len(), 1, "only the command line: {records:?}");
    }
}

#[test]
fn gates_that_are_given_again_are_merged() {
    let both = "--feature-gates=LeaseCheckpoint=true --feature-gates=LeaseCheckpointPersist=true";
    assert!(config(both).lease_checkpoint_interval.is_some());
    let none = "--feature-gates=LeaseCheckpoint=true --feature-gates=LeaseCheckpoint=false";
    assert_eq!(config(none).lease_checkpoint_interval, None, "the last value wins");
}

#[test]
fn log_levels_are_parsed_as_in_etcd() {
    let cases = [
        ("INFO", Level::Info),
        ("Warn", Level::Warn),
        ("warning", Level::Warn),
        ("dpanic", Level::DPanic),
        ("FATAL", Level::Fatal),
        ("", Level::Info),
    ];
    for (text, level) in cases {
        assert_eq!(config(&format!("--log-level={text}")).log.level, level, "{text:?}");
        let Ok(Action::Run(config, _)) = parse(&[], &environment(&[("ETCD_LOG_LEVEL", text)])) else {
            panic!("{text:?} should run")
        };
        assert_eq!(config.log.level, level, "{text:?}");
    }
}

#[test]
fn deprecated_flags_warn_even_with_their_default() {
    let Ok(Action::Run(_, records)) = run("--max-snapshots 5 --v2-deprecation=write-only,gone") else { panic!("runs") };
    for prefix in ["--max-snapshots is deprecated in 3.6", "--v2-deprecation is deprecated and scheduled for removal"] {
        let is_warning = |record: &&Record| record.level == Level::Warn && record.message.starts_with(prefix);
        assert_eq!(records.iter().filter(is_warning).count(), 1, "{prefix}: {records:?}");
    }
}

#[test]
fn ignored_flags_cause_a_warning() {
    let Ok(Action::Run(_, records)) = run("--backend-batch-limit 7 --max-wals 5") else { panic!("should run") };
    let logged: Vec<_> = records.iter().filter(|record| record.message == "flag has no effect").collect();
    assert_eq!(logged.len(), 1, "a default value causes no warning");
    assert_eq!(logged[0].fields[0], ("flag", json!("backend-batch-limit")));
}

#[test]
fn passwords_are_not_logged() {
    let given = environment(&[("ETCD_ROOT_PASSWORD", "hunter2"), ("ETCD_DISCOVERY_PASSWORD", "hunter2")]);
    for line in ["--discovery-user me:hunter2", "--discovery-user=me:hunter2", "-discovery-user me:hunter2 --name a"] {
        let Ok(Action::Run(_, records)) = parse(&arguments(line), &given) else { panic!("{line} should run") };
        assert!(!format!("{records:?}").contains("hunter2"), "{records:?}");
        assert!(format!("{records:?}").contains("ETCD_ROOT_PASSWORD=<hidden>"), "{records:?}");
    }
}

#[test]
fn durations_use_go_syntax() {
    let cases = [
        ("0", Some(0)),
        ("1.5h", Some(5_400_000_000_000)),
        ("1h30m", Some(5_400_000_000_000)),
        ("100ms", Some(100_000_000)),
        ("-2s", Some(-2_000_000_000)),
        ("3µs", Some(3_000)),
        ("", None),
        ("5", None),
        ("s", None),
        ("1 s", None),
        ("1d", None),
    ];
    for (text, expected) in cases {
        assert_eq!(Kind::Duration.parse(text).ok(), expected.map(Value::Duration), "{text:?}");
    }
    for text in ["0s", "1h0m0s", "1h30m0.5s", "1m0s", "20s", "1.5s", "100ms", "1.25ms", "3µs", "7ns", "-2s"] {
        let value = Kind::Duration.parse(text).map(|value| value.to_string());
        assert_eq!(value.as_deref(), Ok(text));
    }
}

#[test]
fn a_lifetime_can_have_days_months_and_years() {
    for (text, hours) in [("90d", "2160h"), ("6mo", "4320h"), ("1y", "8760h"), ("1y 6mo", "13080h"), ("60m", "1h")] {
        assert_eq!(Kind::Period.parse(text).unwrap(), Kind::Duration.parse(hours).unwrap());
    }
    assert!(["1M", "1y6m", "-1d", "300y", "4000000000y"].iter().all(|text| Kind::Period.parse(text).is_err()));
}

#[test]
fn spaces_around_the_password_of_root_cause_a_warning_that_does_not_show_it() {
    for (content, warns) in [("sesame  \n", true), (" sesame", true), ("open sesame\r\n", false)] {
        let action = parse_with(&["--initial-root-password-file=f".to_owned()], &[], &|_| Ok(content.into()));
        let Ok(Action::Run(_, records)) = action else { panic!("{action:?}") };
        let log = format!("{records:?}");
        assert_eq!((log.contains("with spaces"), log.contains("sesame")), (warns, false), "{log}");
    }
}
