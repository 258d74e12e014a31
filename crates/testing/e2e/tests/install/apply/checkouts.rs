//! Several copies of the folders, as jobs and colleagues have them, and changes that would lock clients out.

use super::{Site, assert_contains, guide};
use serde_json::{Value, json};

/// Runs a command with a fresh copy of the first folders, whose common settings have this further line.
fn job(line: &str, command: &str) -> String {
    format!("rm -rf job; cp -a secrets job; echo '{line}' >>job/admin/common.yaml; etcdutl cluster {command} job")
}

fn exit_code(site: &Site, commands: &str) -> Option<i32> {
    site.operator.try_run(commands).status.code()
}

/// The members that a command has restarted.
fn restarted(output: &str) -> Vec<&str> {
    let mut names: Vec<&str> = output.lines().filter_map(|line| line.strip_suffix(": restarted.")).collect();
    names.sort_unstable();
    names
}

#[test]
fn jobs_with_fresh_copies_apply_each_commit_and_see_what_colleagues_have_done() {
    let mut site = Site::with_cluster(&[11, 12, 13]);
    site.operator.run("cp -a cluster secrets");

    site.under_load(|site| {
        assert_eq!(exit_code(site, &job("", "status --exit-code")), Some(0));
        assert_eq!(exit_code(site, &job("max-txn-ops: 200", "status --exit-code")), Some(2));
        assert_eq!(exit_code(site, &job("max-txn-ops: 200", "apply --dry-run --exit-code")), Some(2));

        assert_eq!(restarted(&site.admin(&job("max-txn-ops: 200", "apply --yes --only m2"))), ["m2"]);
        let plan: Value = serde_json::from_str(&site.admin(&job("", "apply --dry-run -w json"))).unwrap();
        assert_eq!(plan["steps"], json!(["m2 at 192.0.2.12: remove max-txn-ops and restart"]));

        assert_eq!(restarted(&site.admin(&job("max-txn-ops: 300", "apply --yes"))), ["m1", "m2", "m3"]);
        assert_eq!(site.admin(&job("max-txn-ops: 300", "apply --yes")), "Nothing to do.\n");
        site.host(12).run("grep -qx 'max-txn-ops: 300' /var/lib/etcd/m2/etcd.yaml");

        site.admin("echo 'max-txn-ops: 300' >>cluster/admin/common.yaml");
        let restart = &guide("maintenance.md", "Restart or upgrade members")[2];
        assert_eq!(restarted(&site.admin(restart)), ["m1", "m2", "m3"]);
    });

    site.admin("etcdutl cluster add-client tool --root; etcdutl cluster remove-client app");
    let status: Value = serde_json::from_str(&site.admin(&job("", "status -w json"))).unwrap();
    let application =
        |name: &str| status["applications"].as_array().unwrap().iter().find(|it| it["name"] == name).unwrap();
    assert_eq!(application("tool")["roles"], json!(["root"]), "{status}");
    assert_eq!([&application("app")["isRevoked"], &application("root")["isRevoked"]], [true, false], "{status}");

    // A copy must neither bring back an authority, nor take a later certificate away.
    site.operator.run(
        "cp -a secrets wider; etcdutl cluster init --output other m1=192.0.2.11
        cat other/admin/authority/client-ca.pem >>wider/m2/authority/client-ca.pem",
    );
    site.refused("etcdutl cluster apply --yes wider", &["m2 at 192.0.2.12 has a change in authority/client-ca.pem"]);
    site.admin("etcdutl cluster renew cluster/m1 --add-name etcd.example.com; etcdutl cluster apply --yes");
    site.refused(&job("max-txn-ops: 300", "apply --yes"), &["m1 at 192.0.2.11", "is newer than these folders"]);

    site.destroy(13);
    assert_eq!(exit_code(&site, "etcdutl cluster status cluster --exit-code"), Some(1));
}

#[test]
fn a_change_that_locks_clients_out_is_undone_at_the_first_member() {
    let site = Site::with_cluster(&[11, 12, 13]);
    for (allowed, reason) in [("nobody", "serves no client"), ("root", "no longer admits the application app")] {
        let before = site.invocations();
        let edit =
            format!("sed -i 's|^client-transport-security:|&\\n  allowed-cn: [{allowed}]|' job/admin/common.yaml");
        let change = format!("rm -rf job; cp -a cluster job; {edit}; etcdutl cluster apply --yes job");
        site.refused(&change, &[reason, "has its previous settings back. The cluster runs again"]);

        assert_eq!(site.invocations().iter().zip(&before).filter(|(now, before)| now != before).count(), 1);
        site.assert_applied("cluster");
    }
    assert_contains(&site.admin("etcdctl get '' --prefix --keys-only"), &["/app/greeting"]);
    assert_eq!(site.admin("etcdctl get quorate --prefix --keys-only"), "");
}
