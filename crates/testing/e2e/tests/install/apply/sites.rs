//! Three voters, and three replicas at a distant site.

use super::{Site, assert_contains, guide};
use crate::network::{Link, State};
use serde_json::Value;
use std::fs;
use std::time::Duration;
use testkit::{poll, project_root};

const GUIDE: &str = "second-site.md";
const ROUND_TRIP: Duration = Duration::from_millis(80);
const FIRST: [u8; 3] = [11, 12, 13];
const SECOND: [u8; 3] = [21, 22, 23];
const APPLY: &str = "etcdutl cluster apply --yes";

fn two_sites() -> Site {
    let mut site = Site::new(&SECOND);
    site.link = Some(Link::new(&site.bridge, ROUND_TRIP));
    FIRST.into_iter().for_each(|number| site.add_host(number));
    site.set_up();

    site.under_load(|site| site.admin(&guide(GUIDE, "Add the second site")[0]));
    site
}

fn set_link(site: &Site, state: State) {
    site.link.as_ref().unwrap().set(state);
}

fn endpoints(numbers: &[u8]) -> String {
    Vec::from_iter(numbers.iter().map(|number| format!("https://192.0.2.{number}:2379"))).join(",")
}

/// The beginning of a command of the application, which has its first certificate and these endpoints.
fn client(numbers: &[u8]) -> String {
    format!(". cluster/app/env; export ETCDCTL_ENDPOINTS={}; etcdctl", endpoints(numbers))
}

/// The names of the voters in the cluster of these folders.
fn voters(site: &Site, directory: &str) -> String {
    let list = format!(". {directory}/admin/env; etcdctl member list | grep 'false$' | cut -d, -f3 | sort | xargs");
    site.operator.run(&list).trim().to_owned()
}

/// The lag of each replica in revisions, as `status` shows it.
fn lags(site: &Site) -> Vec<u64> {
    let status: Value = serde_json::from_str(&site.operator.run("etcdutl cluster status cluster -w json")).unwrap();
    status["hosts"].as_array().unwrap().iter().filter_map(|host| host["lag"]["revisions"].as_u64()).collect()
}

#[test]
fn replicas_outlast_a_cut_link_and_take_over_from_a_lost_site() {
    let mut site = two_sites();
    let (first, second) = (client(&FIRST), client(&SECOND));
    site.operator.run(&format!("{second} put /app/near write"));
    let recover = &guide(GUIDE, "Take over from a lost site")[0];

    site.under_load(|site| {
        set_link(site, State::Cut);
        poll(|| lags(site), |lags| lags.len() == 3 && !lags.contains(&0));
        assert_contains(&site.admin(&guide(GUIDE, "If the link is cut")[0]), &["not answering (lag: "]);
        assert_contains(&site.operator.run(&format!("{second} get /app/near --consistency=s")), &["write"]);
        site.refused(recover, &["has a quorum, and needs no recovery"]);
        set_link(site, State::Up);
    });

    // The last write reaches neither the replicas nor the archive.
    site.operator.run(&format!("{first} put /app/arrived write"));
    site.operator.retry(&format!("{second} get /app/arrived | grep -q write"));
    set_link(&site, State::Cut);
    site.operator.run(&format!("chmod -R a-w /mnt/backup/etcd; {first} put /app/late write"));
    set_link(&site, State::Silent);
    FIRST
        .into_iter()
        .for_each(|number| drop(site.host(number).run("systemctl kill -s KILL etcd; systemctl stop etcd")));
    site.operator.run("chmod -R u+w /mnt/backup/etcd");

    site.refused(&recover.replace("--lost m1,m2,m3", "--lost m1,m2"), &["does not prove a loss", "--lost m3"]);
    assert_contains(&site.admin(recover), &["The newest state is that of r1, r2 and r3", "are lost"]);
    let keys = site.operator.run(&format!("{second} put /app/after write; etcdctl get /app/ --prefix --keys-only"));
    assert!(keys.contains("/app/arrived") && !keys.contains("/app/late"), "{keys}");
    assert_eq!(site.operator.run("cat recovered/app/endpoints").trim(), endpoints(&SECOND));

    // The first site returns before its link does, and continues as a second cluster.
    FIRST.into_iter().for_each(|number| drop(site.host(number).run("systemctl start --no-block etcd")));
    set_link(&site, State::Cut);
    site.operator.retry(&format!("{first} put /app/stray write"));
    set_link(&site, State::Up);
    for number in FIRST {
        site.host(number).retry("test $(systemctl show -p ActiveState --value etcd) = inactive");
    }

    site.operator.run("mv cluster old; ln -s recovered cluster");
    site.under_load(|site| site.admin(&guide(GUIDE, "Bring the first site back")[0]));
    assert_eq!(voters(&site, "recovered"), "r1 r2 r3");
    let keys = site.operator.run(&format!("{first} get /app/ --prefix --keys-only"));
    assert!(keys.contains("/app/after") && !keys.contains("/app/stray"), "{keys}");
    site.host(11).run("test -d /var/lib/etcd/m1.replaced-*/data/member");
    site.assert_applied("recovered");
}

#[test]
fn a_planned_move_fails_no_write_and_continues_the_revisions() {
    let mut site = two_sites();
    let history = format!("{} get /app/greeting -w json | grep -o '\"mod_revision\":[0-9]*'", client(&SECOND));
    let before = site.operator.run(&history);

    let commands = &guide(GUIDE, "Move to the other site")[0];
    let (edit, apply) = commands.trim_end().rsplit_once('\n').unwrap();
    site.admin(edit);
    site.host(23).run("systemctl stop etcd ssh");
    site.refused(APPLY, &["no role changes, because the cluster lacks r3"]);
    site.host(23).run("systemctl start ssh");

    assert_contains(&site.under_load(|site| site.admin(apply)), &["r3: started", "r3: has a vote", "m1: is a replica"]);
    assert_eq!(voters(&site, "cluster"), "r1 r2 r3");
    assert_eq!(site.operator.run(&history), before);
    assert_eq!(site.operator.run("cat cluster/app/endpoints").trim(), endpoints(&SECOND));
    site.operator.run(&format!("{} put /app/far write", client(&FIRST)));
    site.assert_applied("cluster");

    // A move back has ended between the removal of a voter and its addition as a replica.
    site.admin(
        "printf 'voters: m1,r2,r3\\nreplicas: r1,m2,m3\\n' >cluster/admin/roles.yaml
        etcdctl member promote m1",
    );
    site.operator.retry(". cluster/admin/env; etcdctl member remove r1");
    assert_contains(&site.admin(APPLY), &["r1 at 192.0.2.21: add it as a replica"]);
    assert_eq!(voters(&site, "cluster"), "m1 r2 r3");
    site.assert_applied("cluster");
}

#[test]
fn a_replica_is_changed_last_and_restored_as_one_and_no_build_without_replicas_is_installed() {
    let mut site = Site::with_cluster(&[11, 12, 13, 21]);
    site.admin(&guide("replicas.md", "Add a replica")[0]);

    let released = project_root().join(".cache/quorate-f1e07505/etcd");
    fs::copy(released, site.operator.path("/root/released")).unwrap();
    site.refused(&format!("{APPLY} --program released"), &["nothing was changed", "a build without replicas"]);

    site.operator.run("echo 'max-txn-ops: 200' >>cluster/admin/common.yaml");
    site.host(21).run("systemctl kill -s STOP etcd; systemctl stop ssh");
    site.under_load(|site| {
        site.refused(APPLY, &["m1: restarted", "m2: restarted", "m3: restarted", "r1 at 192.0.2.21 cannot be reached"])
    });
    site.host(21).run("systemctl kill -s CONT etcd; systemctl start ssh");
    assert_contains(&site.admin(APPLY), &["r1: restarted"]);

    site.admin("etcdctl snapshot save backup.db; etcdutl cluster restore backup.db --output restored --yes");
    site.admin("etcdutl cluster apply restored --yes --replace-cluster");
    assert_eq!(voters(&site, "restored"), "m1 m2 m3");
    assert_contains(&site.operator.run(&format!("{} get /app/greeting", client(&[21]))), &["hello"]);
    site.assert_applied("restored");
}
