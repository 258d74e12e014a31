//! Runs that are killed after each of their steps in turn.

use super::Site;
use std::fs;

/// Stands in for `ssh`. It kills the command when the hosts have taken as many steps as `steps` says: a request
/// without a result, or the start of a member after one. Hosts can answer at the same time, so each step appends a line
/// to `taken`.
const SSH: &str = r#"#!/bin/sh
/usr/bin/ssh "$@" | while IFS= read -r line; do
    case $last:$line in
    *:'{"Ok":null}' | null:*'"invocation"'*'"state"'*) echo >>taken ;;
    esac
    case $line in
    '{"Ok":null}') last=null ;;
    '{"Ok":['*) ;;
    *) last=other ;;
    esac
    [ "$(wc -l <taken)" -lt "$(cat steps)" ] || { kill -9 $PPID; exit; }
    printf '%s\n' "$line"
done"#;
/// The answers to the locks and the checks of three hosts.
const FIRST_STEP: usize = 7;
const STEPS_MAX: usize = 100;

/// Runs `apply` with these arguments. Returns whether it was killed.
fn is_killed(site: &Site, arguments: &str, steps: usize) -> bool {
    fs::write(site.operator.path("/root/ssh"), SSH).unwrap();
    let script = format!(
        "chmod +x ssh; echo {steps} >steps; : >taken; PATH=/root:$PATH etcdutl cluster apply --yes {arguments}"
    );
    let output = site.operator.try_run(&script);
    site.await_unlocked();

    let was_reached = site.operator.run("cat taken").len() >= steps;
    assert!(was_reached || output.status.success(), "after {steps} steps: {output:?}");
    was_reached
}

/// Lets each run get one step further than the last, until one is complete.
fn interrupt_all(site: &Site, arguments: &str) {
    let killed = (FIRST_STEP..STEPS_MAX).take_while(|steps| is_killed(site, arguments, *steps)).count();
    assert!(killed > 3, "only {killed} runs were interrupted");
}

#[test]
fn a_set_up_a_change_and_a_restore_continue_after_any_step() {
    let mut site = Site::new(&[11, 12, 13]);
    site.operator.run("etcdutl cluster init --output cluster m1=192.0.2.11 m2=192.0.2.12 m3=192.0.2.13");
    interrupt_all(&site, "cluster");
    site.assert_applied("cluster");
    site.admin("etcdutl cluster add-client app --prefix /app/; etcdctl put /app/key value");

    // Each run has a value of its own, so each finds all three members out of date.
    site.under_load(|site| {
        let change = |steps: &usize| {
            site.operator.run(&format!("echo 'quota-backend-bytes: 30000000{steps:02}' >>cluster/admin/common.yaml"));
            is_killed(site, "cluster", *steps)
        };
        let last = (FIRST_STEP..STEPS_MAX).find(|steps| !change(steps)).expect("a complete run");
        assert!(last >= FIRST_STEP + 9, "{last}");
        assert_eq!(site.admin("etcdctl endpoint status -w json").matches(&format!("30000000{last}")).count(), 3);
    });

    site.admin("etcdctl snapshot save backup.db; etcdutl cluster restore backup.db --output restored --yes");
    interrupt_all(&site, "restored --replace-cluster");
    site.assert_applied("restored");
    assert_eq!(site.operator.run(". restored/app/env; etcdctl get --print-value-only /app/key"), "value\n");
    site.host(11).run("test $(ls -d /var/lib/etcd/m1.replaced-*/data | wc -l) = 1");
}
