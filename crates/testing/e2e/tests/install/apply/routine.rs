//! Set-up, settings, members and certificates.

use super::{Site, assert_contains, guide};
use serde_json::Value;
use testkit::command::copy;
use testkit::poll;

const APPLY: &str = "etcdutl cluster apply --yes";

#[test]
fn the_guides_set_up_a_cluster_and_change_it_without_a_failed_write() {
    let mut site = Site::with_cluster(&[11, 12, 13, 14]);
    site.assert_applied("cluster");
    site.host(11)
        .run("grep -qx 'initial-cluster-state: existing' /var/lib/etcd/m1/etcd.yaml; systemctl is-enabled etcd");

    // The first backup takes a moment. The shared directory is on the disk of all these hosts.
    let check = format!("{} -w json", guide("setup.md", "Set up a secure cluster")[1].trim_end());
    let findings = || {
        let report: Value = serde_json::from_slice(&site.operator.try_run(&check).stdout).unwrap_or_default();
        report["findings"].as_array().into_iter().flatten().map(|it| it["code"].clone()).collect::<Vec<_>>()
    };
    poll(findings, |codes| *codes == ["archive-on-data-disk"]);
    site.operator
        .retry("etcdctl history /app/greeting --archive /mnt/backup/etcd --identity backup-key.txt | grep -q hello");
    assert_contains(
        &site.admin("etcdutl cluster status"),
        &["its newest state is", "leader", "0.1.0 (", "app", "All is applied"],
    );

    site.under_load(|site| {
        let status: Value = serde_json::from_str(&site.admin("etcdutl cluster status -w json")).unwrap();
        let leader = status["hosts"].as_array().unwrap().iter().find(|host| host["state"] == "leader").unwrap();
        let changed = site.admin(&guide("maintenance.md", "Change a setting")[0]);
        let last = changed.lines().rfind(|line| line.ends_with(": restarted.")).unwrap();
        assert!(last.starts_with(leader["name"].as_str().unwrap()), "{status}\n{changed}");
        assert_eq!(site.admin("etcdctl endpoint status -w json").matches("4294967296").count(), 3);

        wrong_settings_leave_all_members_running(site);
        a_change_on_a_host_is_adopted_or_discarded(site);
        a_dead_host_delays_restarts_until_it_is_replaced(site);
    });
    site.assert_applied("cluster");
}

fn wrong_settings_leave_all_members_running(site: &Site) {
    let with = |line: &str| {
        format!("cp common.good cluster/admin/common.yaml; echo '{line}' >>cluster/admin/common.yaml; {APPLY}")
    };
    site.operator.run("cp cluster/admin/common.yaml common.good");

    let before = site.invocations();
    site.refused(&with("election-timeout: soon"), &["nothing was changed", "election-timeout"]);
    site.refused(&with("max-txn-op: 1"), &["nothing was changed", "did you mean max-txn-ops"]);
    site.refused(&with("listen-metrics-urls: http://0.0.0.0:22"), &["cannot listen at 0.0.0.0:22"]);
    site.refused(&with("archive-location: /mnt/absent/etcd"), &["has no parent directory"]);
    site.refused(&with("archive-location: /mnt/etcd"), &["/mnt/etcd is on this host's own disk"]);
    site.refused(&with("archive-location: s3://backups/etcd"), &["needs keys", "admin/archive.env"]);
    site.refused(&with("data-dir: other"), &["would lose its data"]);
    site.refused(&with("initial-cluster-token: other"), &["initial-cluster-token must stay"]);
    site.refused(
        &format!("echo 'A=\"b' >cluster/admin/archive.env; {}", with("")),
        &["archive.env: a quote is not closed"],
    );
    site.operator.run("rm cluster/admin/archive.env");
    site.refused(&with("quota-backend-bytes: 8192"), &["nothing was changed", "leaves no space for writes"]);
    site.refused(&with("max-request-bytes: 10"), &["nothing was changed", "more than 10 bytes would be refused"]);
    site.refused(&with("audit-log: /usr/audit.log"), &["nothing was changed", "the sandbox of the unit"]);
    site.refused(&with("audit-log: /var/log/audit.log"), &["nothing was changed", "the user etcd cannot write"]);
    assert_eq!(site.invocations(), before);

    site.refused(
        &with("audit-log: /var/lib/etcd"),
        &["has exited", "/var/lib/etcd", "has its previous settings back. The cluster runs again"],
    );
    assert_eq!(site.invocations().iter().zip(&before).filter(|(now, before)| now != before).count(), 1);
    site.admin(&with(""));
}

fn a_change_on_a_host_is_adopted_or_discarded(site: &Site) {
    site.host(11).run("echo 'max-txn-ops: 200' >>/var/lib/etcd/m1/etcd.yaml");
    site.host(12).run("echo 'AWS_SECRET_ACCESS_KEY=hidden' >>/etc/default/etcd");
    site.refused(
        APPLY,
        &["etcd.yaml (max-txn-ops)", "--adopt m1", "etcd.default (AWS_SECRET_ACCESS_KEY)", "--discard m2"],
    );

    let output =
        site.admin(&format!("echo 'snapshot-count: 9000' >>cluster/m1/etcd.yaml; {APPLY} --adopt m1 --discard m2"));
    assert!(!output.contains("hidden") && !output.contains("m3: restarted"), "{output}");
    assert_contains(&site.operator.run("cat cluster/m1/etcd.yaml"), &["max-txn-ops: 200", "snapshot-count: 9000"]);
    site.host(12).run("! grep hidden /etc/default/etcd");
}

fn a_dead_host_delays_restarts_until_it_is_replaced(site: &mut Site) {
    // The death of a leader could leave a write without an answer.
    site.admin("etcdctl move-leader m1 || true");
    site.host(13).run("systemctl stop etcd");
    site.destroy(13);

    let before = site.invocations();
    let change = format!("echo 'max-request-bytes: 2000000' >>cluster/admin/common.yaml; {APPLY}");
    site.refused(&change, &["m3 at 192.0.2.13 cannot be reached", "would cost the quorum"]);
    assert_eq!(site.invocations(), before);

    let replaced = site.admin(&guide("members.md", "Replace a member")[0]);
    assert_contains(&replaced, &["m4: started", "m1: restarted", "m2: restarted"]);
    assert_eq!(site.admin("etcdctl member list").matches(", false").count(), 3);
    site.host(11).run("grep -q 'm4=https' /var/lib/etcd/m1/etcd.yaml; ! grep 'm3=https' /var/lib/etcd/m1/etcd.yaml");
    site.admin(&format!("{APPLY} --lost m3; test -d cluster/admin/removed/m3"));
}

#[test]
fn an_outdated_copy_undoes_no_rotation_or_removal() {
    let mut site = Site::with_cluster(&[11, 12, 13, 14]);
    let outdated = |copy: &str| format!("etcdutl cluster apply --yes {copy} --discard m1,m2,m3");

    site.under_load(|site| {
        site.admin(&format!("cp -a cluster first; echo 'max-txn-ops: 200' >>cluster/m2/etcd.yaml; {APPLY}"));
        assert_contains(
            &site.admin("etcdutl cluster apply --dry-run first"),
            &["m2 at 192.0.2.12: remove max-txn-ops"],
        );

        let before = site.invocations();
        let [begin, finish] = guide("certificates.md", "Rotate the authorities").try_into().unwrap();
        site.admin(&format!("{begin}cp -a cluster second"));
        site.refused(&outdated("first"), &["a later step of a rotation"]);
        // A member notices new files within a second, and the application connects with its own.
        site.operator.retry(&format!(". cluster/admin/env\n{finish}"));
        site.refused(&outdated("second"), &["a later step of a rotation"]);
        site.admin("etcdctl snapshot save backup.db");
        site.admin("etcdutl cluster restore backup.db --admin first/admin --output stale --yes");
        site.refused("etcdutl cluster apply stale --yes --replace-cluster", &["has rotated its authorities since"]);
        assert_eq!(site.invocations(), before);

        site.admin(&format!("cp -a cluster third\n{}", guide("setup.md", "Add a host")[0]));
        site.admin(&format!("etcdutl cluster remove-member m3; {APPLY}"));
        site.host(13).run("test -d /var/lib/etcd/m3.replaced-*/data/member; ! systemctl is-enabled etcd");
        site.refused(&outdated("third"), &["m3 at 192.0.2.13 was removed since"]);

        // A member that was removed by mistake returns on its host.
        site.operator.retry(". cluster/admin/env; etcdctl move-leader m1; etcdctl member remove m4");
        site.refused(APPLY, &["m4 at 192.0.2.14 is no member"]);
        let again = guide("members.md", "Replace a member")[0].replace("m3", "m4");
        assert_contains(&site.admin(&again), &["stop the removed member", "m4: started"]);
    });

    assert!(!site.operator.try_run(". first/app/env; etcdctl get /app/greeting").status.success());
    site.assert_applied("cluster");

    // Without a quorum, all members get a change at once, and all get their previous settings back.
    for number in [11, 12, 14] {
        site.host(number).run("systemctl stop etcd");
    }
    site.refused("etcdutl cluster recover first --output stale-too", &["a later step of a rotation"]);
    let wrong = format!("echo 'audit-log: /var/lib/etcd' >>cluster/admin/common.yaml; {APPLY}");
    site.refused(
        &wrong,
        &["m1 has its previous", "m2 has its previous", "m4 has its previous", "The cluster runs again"],
    );
}

#[test]
fn a_single_member_is_reached_through_sudo_and_odd_names_stay_text() {
    let site = Site::new(&[11]);
    site.host(11).run(
        "useradd -m -p '*' deploy; mv .ssh /home/deploy/; chown -R deploy /home/deploy/.ssh
        echo 'echo A greeting' >/home/deploy/.bashrc",
    );
    site.operator.run("printf 'Host jump-m1\\nHostName 192.0.2.11\\n' >>.ssh/config");

    let odd = r#"odd=$(printf '%s' 'a b"$(touch pwned)`touch pwned`;'"'"); exec 2>&1"#;
    let apply = format!(r#"{odd}; etcdutl cluster apply "$odd" --yes"#);
    site.operator.run(&format!(
        r#"{odd}; etcdutl cluster init --output "$odd" --archive "/mnt/backup/$odd" --unencrypted m1=192.0.2.11; ln -s "$odd" cluster
        echo text >"$odd/m1/$odd"; echo "ODD='\$(touch pwned)'" >"$odd/admin/archive.env""#
    ));
    site.refused(&apply, &["it answers, and the login fails", "Permission denied"]);
    site.refused(&format!("{apply} --ssh deploy@"), &["gives no access as root"]);

    site.host(11).run("echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy");
    site.refused(r#"etcdutl cluster apply --ssh deploy@"#, &["The plan", "add --yes"]);
    site.host(11).run("test ! -e /var/lib/etcd; test -z \"$(ls /usr/local/lib)\"; ! id etcd");
    site.operator.run(&format!("{apply} --ssh deploy@,m1=jump-m1"));

    site.host(11).retry(&format!(r#"{odd}; grep -q text "/var/lib/etcd/m1/$odd"; ls "/mnt/backup/$odd" | grep -q ."#));
    site.host(11).run("grep -q '^ODD=' /etc/default/etcd; test -z \"$(find / -xdev -name pwned)\"");
    let changed = site.admin(&format!("echo 'max-txn-ops: 200' >>cluster/admin/common.yaml; {apply}"));
    assert_contains(&changed, &["This means an outage", "m1: restarted"]);

    site.admin(&format!(r#"{odd}; rm "$odd/m1/$odd"; {apply}"#));
    site.host(11).run(&format!(r#"{odd}; test ! -e "/var/lib/etcd/m1/$odd""#));

    // A second operator waits at the question for longer than a host accepts silence, while a person edits a file.
    site.operator.run(
        "cp -aL cluster copy; echo 'max-txn-ops: 300' >>copy/admin/common.yaml; mkfifo answer
        systemd-run --unit second -d sh -c 'script -qfec \"etcdutl cluster apply copy\" asked <>answer'",
    );
    site.operator.retry("grep -q 'Apply this, with that outage' asked");
    site.host(11).run("echo '# By hand.' >>/var/lib/etcd/m1/etcd.yaml; ! flock -w 50 /run/quorate-apply.lock true");
    site.refused(&apply, &["another command is working on this host"]);
    site.operator.run("echo y >answer");
    site.operator.retry("grep -q 'etcd.yaml has changed on the host' asked");

    // A third one falls silent, as when a network is lost.
    site.operator.run(
        "systemd-run --unit third -d sh -c 'script -qfec \"etcdutl cluster apply copy --discard m1\" waiting <>answer'",
    );
    site.operator.retry("grep -q 'Apply this' waiting");
    site.operator.run("systemctl kill --signal STOP third");
    site.await_unlocked();
}

#[test]
fn hosts_install_their_own_folders_or_get_them_by_hand() {
    let site = Site::new(&[11, 12, 13]);
    site.operator.run("etcdutl cluster init --output cluster m1=192.0.2.11 m2=192.0.2.12 m3=192.0.2.13");
    let deliver = |number: u8, commands: &str| {
        let name = format!("m{}", number - 10);
        site.host(number).run(&format!("rm -rf {name}"));
        copy(&site.operator.path(&format!("/root/cluster/{name}")), &site.host(number).path("/root"));
        site.host(number).try_run(&format!("exec 2>&1; {}", commands.replace("m1", &name)))
    };

    let install = &guide("hosts.md", "Without ssh")[0];
    let [start, update] = guide("hosts.md", "Copy the folders by hand").try_into().unwrap();
    for (number, commands) in [(11, install), (12, install), (13, &start)] {
        site.host(number).run("dpkg -i quorate.deb");
        let output = deliver(number, commands);
        assert!(output.status.success(), "{output:?}");
    }
    site.operator.retry(". cluster/admin/env; etcdctl endpoint health");

    site.admin("echo 'max-txn-ops: 200' >>cluster/admin/common.yaml; etcdutl cluster rotate; etcdutl cluster renew");
    assert!(deliver(13, &update).status.success());
    assert_contains(
        &String::from_utf8_lossy(&deliver(11, install).stdout),
        &["set max-txn-ops to 200", "m1: restarted"],
    );
    assert_eq!(deliver(11, install).stdout, b"Nothing to do.\n");

    site.host(13).run("systemctl stop etcd");
    let refused = deliver(12, install);
    assert!(!refused.status.success());
    assert_contains(&String::from_utf8_lossy(&refused.stdout), &["would cost the quorum"]);

    site.admin(&format!("{APPLY} --discard m3"));
    site.assert_applied("cluster");
}
