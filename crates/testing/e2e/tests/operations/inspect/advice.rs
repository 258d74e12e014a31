//! Fails if the sources have an advised command or a finding that no test covers.

use std::path::Path;

/// The sources with advice, below `crates`.
const SOURCES: [&str; 4] = [
    "data/inspect/src/findings",
    "cli/etcdctl/src/cmd/member",
    "cli/etcdctl/src/cmd/migration",
    "cli/etcdctl/src/cmd/no_leader",
];

/// The tests that cause findings, below `crates`.
const TESTS: [&str; 5] = [
    "testing/e2e/tests/operations/setup",
    "testing/e2e/tests/operations/archive/stores",
    "testing/e2e/tests/operations/inspect",
    "testing/e2e/tests/cluster/repair",
    "testing/e2e/tests/cluster/replicas",
];

/// Each test, and the commands that it takes from real output and executes. A command has one entry for each place in
/// the sources.
const EXECUTED: &[(&str, &[&str])] = &[
    ("replacing_a_lost_member", &["member replace"]),
    ("a_cluster_grows_to_an_odd_size", &["member add", "member promote"]),
    ("a_corrupt_member_is_replaced", &["endpoint hashkv", "alarm disarm", "alarm disarm"]),
    ("save_both", &["snapshot save"]),
    ("replace_survivor", &["alarm disarm"]),
    ("mistakes_in_the_membership", &["member remove"]),
    ("successors_that_will_not_start", &["member remove"; 3]),
    ("a_member_that_does_not_answer", &["endpoint health"]),
    ("a_member_that_lags", &["top"]),
    ("changing_leaders", &["endpoint status", "events"]),
    ("doctor_reports_a_cause_that_repeats", &["events"]),
    ("a_loss_of_all_members_is_an_outage", &["events"]),
    ("filling", &["du", "compaction", "alarm disarm", "defrag"]),
    ("the_history_of_kubernetes_is_compacted", &["du"]),
    ("never_compacting", &["compaction"]),
    ("three_secured_members_have_no_finding", &["doctor --production"]),
    ("mixed_versions_are_found", &["migration status", "migration status", "doctor"]),
    ("checks_that_were_not_possible", &["doctor", "doctor"]),
    ("a_forgotten_machine_is_a_warning", &["doctor"]),
    ("without_a_user_another_history", &["doctor"]),
    ("a_command_without_a_leader", &["doctor"]),
    ("the_refusals_of_a_replacement", &["member replace", "member list", "member add"]),
    ("the_refusals_of_a_replacement", &["member promote"; 3]),
    ("the_refusals_of_a_replacement", &["member remove"; 5]),
    ("a_replacement_ends_although", &["member remove"]),
    ("the_replacement_of_a_replica", &["member remove", "member add"]),
    ("the_steps_of_a_migration", &["downgrade cancel", "downgrade cancel", "migration finish", "alarm list"]),
    ("disabled_authentication_is_critical", &["auth enable"]),
    ("an_archiver_counts_as_a_backup", &["archive run"]),
];

/// The code of a module and its submodules in one line, without comments and unit tests.
fn code(module: &Path) -> String {
    let file = std::fs::read_to_string(module.with_extension("rs")).unwrap_or_default();
    let lines = file.lines().map(str::trim).take_while(|line| *line != "#[cfg(test)]");
    let own = lines.filter(|line| !line.starts_with("//")).map(|line| line.trim_end_matches('\\').to_owned());
    let files = module.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    // The texts of markers are hashed, and never printed.
    let files = files.filter(|path| path.is_file() && !path.ends_with("marker.rs") && !path.ends_with("advice.rs"));
    own.chain(files.map(|path| code(&path.with_extension("")))).collect()
}

#[test]
fn all_advice_has_a_test() {
    let crates = testkit::project_root().join("crates");
    let tests = TESTS.map(|path| code(&crates.join(path))).concat();
    let sources = SOURCES.map(|path| code(&crates.join(path))).concat();
    let mut advised: Vec<String> =
        sources.split("etcdctl ").skip(1).map(|rest| rest.chars().take(60).collect()).collect();
    for (test, commands) in EXECUTED {
        let body = tests.split("async fn ").find(|it| it.starts_with(test)).unwrap_or_else(|| panic!("no test {test}"));
        for command in *commands {
            assert!(body.contains(&format!("\"{command}")), "{test} does not execute {command}");
            let place = advised.iter().position(|it| it.starts_with(command));
            advised.remove(place.unwrap_or_else(|| panic!("{command} is advised less often than listed")));
        }
    }
    assert!(advised.is_empty(), "execute this advice with `Operator::follow`, and list the test: {advised:#?}");
    let starts = ["finding(\"", "report(\""].into_iter().flat_map(|call| sources.split(call).skip(1));
    for code in starts.filter_map(|rest| rest.split('"').next()) {
        assert!(tests.contains(&format!("\"{code}")), "no test causes the finding {code}");
    }
}
