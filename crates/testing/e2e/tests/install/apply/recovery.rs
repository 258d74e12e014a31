//! A lost majority, a restore over a running cluster, a rehearsal, and a lost site.

use super::{Site, assert_contains, guide};

fn get(site: &Site, directory: &str, key: &str) -> String {
    site.operator.run(&format!(". {directory}/app/env; etcdctl get --print-value-only {key}"))
}

/// Waits until the newest state of the archive has a key, and the current users.
fn await_backup(site: &Site, key: &str) {
    let archive = "/mnt/backup/etcd --identity backup-key.txt";
    site.operator.retry(&format!(
        "etcdctl history {key} --prefix --archive {archive} | grep -q {key}
        rm -f new.db; etcdutl archive restore {archive} --output new.db -w json >state; ! grep users state"
    ));
}

#[test]
fn a_lost_majority_is_recovered_from_the_survivor() {
    let mut site = Site::with_cluster(&[11, 12, 13, 14, 15]);
    let recover = &guide("repair.md", "The majority is lost")[0];
    site.refused(recover, &["has a quorum, and needs no recovery"]);

    // Two hosts are only cut off, and return after the recovery.
    let cut = |site: &Site, action: &str| {
        [12, 13].map(|number| site.host(number).run(&format!("systemctl {action} etcd ssh")))
    };
    cut(&site, "stop");
    site.refused("etcdutl cluster apply --yes", &["its data is found on only m1", "cluster recover"]);
    site.refused("etcdutl cluster recover --output early", &["does not prove a loss", "--lost m2,m3"]);
    site.admin("etcdutl cluster recover --yes --lost m2,m3 --identity backup-key.txt --output early");
    cut(&site, "start");
    site.operator.retry(". cluster/app/env; etcdctl put /app/late write");
    site.refused("etcdutl cluster apply early --yes --replace-cluster", &["has a quorum again"]);

    // The archive lacks the last write.
    await_backup(&site, "/app/late");
    site.operator.run("chmod -R a-w /mnt/backup/etcd; . cluster/app/env; etcdctl put /app/last write");
    site.operator.run(". cluster/app/env; ETCDCTL_ENDPOINTS=https://192.0.2.11:2379 etcdctl get /app/last");
    site.destroy(12);
    site.destroy(13);
    site.operator.run("chmod -R u+w /mnt/backup/etcd");
    site.refused("etcdutl cluster apply early --yes", &["the log of m1 has advanced"]);
    site.host(11).run("systemctl is-enabled etcd; test -d /var/lib/etcd/m1/data");

    assert_contains(&site.admin(recover), &["The newest state is that of m1", "even if they were acknowledged"]);
    assert_eq!(get(&site, "recovered", "/app/last"), "write\n");
    site.host(11).run("test -d /var/lib/etcd/m1.replaced-*/data/member");
    site.assert_applied("recovered");
    site.refused("etcdutl cluster apply --yes --replace-cluster", &["these folders are an outdated copy"]);

    // A host that loses its data rejoins, and never gets the restored data again.
    site.operator.run(". recovered/app/env; etcdctl put /app/new write");
    site.host(14).run("systemctl stop etcd; rm -r /var/lib/etcd/m4");
    site.operator.run("etcdutl cluster apply recovered --yes");
    site.operator
        .run(". recovered/app/env; ETCDCTL_ENDPOINTS=https://192.0.2.14:2379 etcdctl get /app/new | grep -q write");
}

#[test]
fn the_archive_is_recovered_if_the_survivor_lags() {
    let mut site = Site::with_cluster(&[11, 12, 13]);
    site.host(11).run("systemctl stop etcd");
    site.operator.retry(". cluster/app/env; etcdctl put /app/last write");
    await_backup(&site, "/app/last");
    site.destroy(12);
    site.destroy(13);

    let recover = "etcdutl cluster recover --yes --lost m2,m3 --identity backup-key.txt --output recovered";
    site.refused(&format!("{recover} --backup /mnt/absent"), &["may have later writes than m1"]);
    assert_contains(&site.admin(recover), &["The newest state is that of the archive"]);
    site.operator.run("etcdutl cluster apply recovered --yes");
    assert_eq!(get(&site, "recovered", "/app/last"), "write\n");
}

#[test]
fn a_backup_is_rehearsed_restored_in_place_and_restored_at_another_site() {
    let mut site = Site::with_cluster(&[11, 12, 13, 21, 22, 23]);
    await_backup(&site, "/app/greeting");

    let before = site.invocations();
    let rehearsal = &guide("backup.md", "Rehearse a restore")[0];
    let (write, apply) = rehearsal.trim_end().rsplit_once('\n').unwrap();
    site.admin(write);
    site.refused(&format!("{apply} --replace-cluster --ssh m1=192.0.2.11"), &["which a rehearsal leaves alone"]);
    site.admin(apply);
    site.admin(". rehearsal/admin/env; etcdutl cluster add-client app --keep-roles");
    assert_eq!(get(&site, "rehearsal", "/app/greeting"), "hello\n");
    assert_eq!(site.invocations()[..3], before[..3]);
    for number in [21, 22, 23] {
        site.host(number).run("systemctl disable --now etcd; rm -r /var/lib/etcd/m?");
    }

    let time = site.operator.run("date +%Y-%m-%dT%H:%M:%S.%3NZ");
    site.operator.run(". cluster/app/env; etcdctl put /app/mistake made");
    await_backup(&site, "/app/mistake");
    let restore = guide("backup.md", "Restore the cluster to a time")[0].replace("2026-12-28 14:05", time.trim());
    site.refused(&restore.replace(" --replace-cluster", ""), &["whose cluster has a quorum"]);
    site.admin(&format!("rm -r restored\n{restore}"));
    assert_eq!([get(&site, "restored", "/app/greeting"), get(&site, "restored", "/app/mistake")], ["hello\n", ""]);

    site.operator.run("mv cluster old; mv restored cluster; . cluster/app/env; etcdctl put /app/after restore");
    await_backup(&site, "/app/after");
    [11, 12, 13].into_iter().for_each(|number| site.destroy(number));
    let restore = &guide("backup.md", "Restore a lost site")[0];
    let (unconfirmed, _) = restore.split_once(" --lost").unwrap();
    site.refused(unconfirmed, &["the old cluster may still run", "--lost 192.0.2.11,192.0.2.12,192.0.2.13"]);
    site.admin(&format!("rm -r restored\n{restore}"));
    assert_eq!(get(&site, "restored", "/app/after"), "restore\n");
    site.assert_applied("restored");
}
