//! The commands against Quorate.

use testkit::{our_program, poll};

use super::shell::{Shell, get, quorate, serving, url};
use crate::support::closed_port;

#[test]
fn keys_and_directories_are_written_listed_and_removed() {
    let etcd = quorate();
    let shell = Shell::v2(&etcd);
    for (line, stdout) in [
        ("set /d/a 1", "1\n"),
        ("set /d/a -2 --swap-with-value 1", "-2\n"),
        ("mk /d/b x&y=%", "x&y=%\n"),
        ("update /d/b 3 --ttl 1000", "3\n"),
        ("get /d/a", "-2\n"),
        ("mkdir /d/e", ""),
        ("updatedir /d/e --ttl 1000", ""),
        ("setdir /f", ""),
        ("ls -r -p --sort", "/d/\n/d/a\n/d/b\n/d/e/\n/f/\n"),
        ("rm /d/a", "PrevNode.Value: -2\n"),
        ("rmdir /f", ""),
    ] {
        assert_eq!(shell.ok(line), stdout, "{line}");
    }
    assert!((900..=1000).contains(&get(&etcd, "/d/e")["node"]["ttl"].as_u64().expect("a TTL")));
    let index = shell.index();
    let swapped = shell.ok(&format!("-o extended set /_index y --swap-with-index {index}"));
    assert!(swapped.contains(&format!("\nCreated-Index: {index}\nModified-Index: {}\n", index + 1)), "{swapped}");
    assert_eq!(shell.ok(&format!("rm /_index --with-index {}", index + 1)), "\n");
    assert_eq!(shell.feed("set /input", "two\nlines").stdout, "two\nlines\n");
    shell.says("set /input", 1, "Error:  value required\n");
    shell.says("get /d/a", 4, "Error:  100: Key not found (/d/a) [");
    shell.says("mk /d/b 4", 4, "Error:  105: Key already exists (/d/b) [");
    shell.says("get /d", 1, "/d: is a directory\n");
    assert_eq!(shell.ok("rm -r /d") + &shell.ok("ls"), "/input\n");
}

#[test]
fn watches_report_changes_until_they_are_interrupted() {
    let etcd = quorate();
    let shell = Shell::v2(&etcd);
    let after = format!("--after-index {}", shell.index());
    let mut watch = shell.start(&format!("watch -r -f {after} /d"));
    let mut exec = shell.start(&format!("exec-watch {after} /d/a -- printenv ETCD_WATCH_ACTION ETCD_WATCH_VALUE"));
    shell.ok("mkdir /d");
    shell.ok("set /d/a 1");
    assert_eq!([exec.line(), exec.line()], ["set", "1"]);
    shell.ok("rm /d/a");
    assert_eq!([(); 4].map(|()| watch.line()), ["[set] /d/a", "1", "[delete] /d/a", "PrevNode.Value: 1"]);
    assert_eq!(shell.ok(&format!("watch {after} /d/a")), "1\n");
    assert_eq!([watch.stop().exit, exec.stop().exit], [Some(0); 2]);
}

#[test]
fn members_are_managed_and_a_dead_one_is_avoided() {
    let mut etcd = serving(our_program(), 3, &["--strict-reconfig-check=false"]);
    let shell = Shell::v2(&etcd);
    let list = shell.ok("member list");
    assert_eq!((list.lines().count(), list.matches("isLeader=true").count()), (3, 1), "{list}");
    assert!(shell.ok("cluster-health").ends_with("\ncluster is healthy\n"));

    let [first, second] = [1, 2].map(|number| format!("http://127.0.0.1:{}", closed_port(number)));
    let added = shell.ok(&format!("member add new {first}"));
    assert!(added.contains("\nETCD_NAME=\"new\"\n") && added.contains(&format!("new={first}")), "{added}");
    let id = added.split(' ').nth(6).unwrap();
    assert_eq!(
        shell.ok(&format!("--no-sync member update {id} {second}")),
        format!("Updated member with ID {id} in cluster\n")
    );
    assert!(shell.ok("--no-sync member list").contains(&format!("{id}[unstarted]: peerURLs={second}\n")));
    assert_eq!(shell.ok(&format!("--no-sync member remove {id}")), format!("Removed member {id} from cluster\n"));

    let is_follower = |name: &str| list.lines().any(|line| line.contains(name) && line.ends_with("false"));
    let follower = etcd.cluster.members[1..].iter_mut().find(|member| is_follower(&member.client_url())).unwrap();
    follower.crash();
    let shell = shell.with("ENDPOINTS", &format!("{},{}", follower.client_url(), url(&etcd)));
    assert_eq!(shell.ok("mk a b"), "b\n");
    let health = poll(|| shell.run("cluster-health"), |ran| ran.stdout.matches("is healthy").count() == 2);
    assert!(health.exit == 5 && health.stdout.ends_with("\ncluster is degraded\n"), "{health:?}");
}

#[test]
fn users_of_version_3_log_in() {
    let etcd = quorate();
    let shell = Shell::v2(&etcd);
    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        assert_eq!(shell.run(line).exit, 0, "{line}");
    }
    shell.says("set a b", 4, "Error:  110: ");
    shell.says("member list", 1, "unexpected status code 401");
    assert_eq!(shell.ok("-u root:secret set a b"), "b\n");
    assert_eq!(shell.with("USER", "root").with("PASSWORD", "secret").ok("get a"), "b\n");
    assert!(shell.with("USERNAME", "root").feed("get a", "secret\n").stdout.ends_with("\nb\n"));
    shell.says("role grant r --path /a --read", 1, "users of API version 3");
}
