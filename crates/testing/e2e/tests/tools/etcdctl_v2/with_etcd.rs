//! Compares our etcdctl with that of etcd 3.5.1, and copies keys from etcd 3.5.1.

use std::collections::BTreeMap;

use testkit::{etcd_3_5, our_program};

use super::copy::{KEYS, assert_copied, fill};
use super::shell::{Ran, Shell, get, quorate, serving, url};
use crate::support::{Etcd, closed_port};

/// The lines run in order. `$INDEX` precedes the first line, `$URL` is the server's, and `$CLOSED` has no server.
///
/// Omitted: `updatedir` of a directory, which fails in etcd 3.5.1, and a missing key, whose exit code is that of 3.4.
const LINES: &str = "\
ls|-o json ls|-o extended ls|get /|set /d/a one|set d/b -1 --ttl 1000|set /d/input|get /d/input|get -q /d/a
get /none|get /d|-o json get /d/b|-o extended get /d/b|-o json set /d/a <é&>|-o extended set /d/a x+y%20
-o json get /none|set /d/a two --swap-with-value wrong|set /d/a two --swap-with-value x+y%20
set /d/a x --swap-with-index 99999|set /d x|set /d/a/below x|set / x|set -- /d/-dash -x|set /d/?#% odd
get //d/./?#%|mk /d/a x|mk /d/c new|-o json mk --ttl 1000 /d/e x|mk --in-order /queue x
-o extended mk --in-order /queue y|update /none x|update /d/c newer|-o json update /d/c x --ttl 1000|mkdir /d
mkdir /d/sub/dir|-o json mkdir /timed --ttl 1000|setdir /d/c|setdir /d/sub|-o extended setdir /other
updatedir /none|set /d/_hidden x|ls --sort /d|ls -r -p --sort|ls /d/a|ls /none|ls --sort --quorum /d/sub/
-o json ls -r --sort /d|rm /d|rm --dir /d|rmdir /d|rm /d/a --with-value wrong|rm /d/a --with-value two
rm /d/b --with-index 99999|rm /d/b|rm /d/b|-o extended rm /d/e|rmdir /d/input|rmdir /d/sub/dir|-o json rmdir /other
-o json rm -r /d|rm -r /|ls -r --sort|watch --after-index $INDEX /d/a|watch -r --after-index $INDEX /d
-o json watch --after-index $INDEX /d/b|set /once x|exec-watch --after-index $INDEX /once -- /none/program
member list|member list x|member add a|member add a b|member remove 12|member remove|member update 12 $CLOSED
member update 12|cluster-health|--no-sync --debug set a b --ttl 1000|--debug ls -q /none|--endpoints $CLOSED ls
--endpoints $CLOSED --no-sync rm a|--endpoints $CLOSED cluster-health|--endpoints $CLOSED,$URL get a|none
member none|help none";

/// Replaces every word that is a number in hexadecimal, or a time, with `N`.
fn mask(text: &str) -> String {
    let is_word = |letter: char| letter.is_ascii_alphanumeric();
    let mask_word = |part: &str| {
        let word = part.trim_end_matches(|letter| !is_word(letter));
        let is_number = word.contains(|letter: char| letter.is_ascii_digit())
            && word.chars().all(|letter| letter.is_ascii_hexdigit() || "TZ".contains(letter));
        if is_number { format!("N{}", &part[word.len()..]) } else { part.to_owned() }
    };
    text.split_inclusive(|letter| !is_word(letter)).map(mask_word).collect()
}

/// Runs all lines against a new server. Error codes are not masked.
fn transcript(etcdctl: std::path::PathBuf, server: std::path::PathBuf) -> Vec<(&'static str, Ran)> {
    let etcd = serving(server, 1, &[]);
    let mut shell = Shell::v2(&etcd);
    shell.program = etcdctl;
    let (index, closed) = (shell.index().to_string(), format!("http://127.0.0.1:{}", closed_port(0)));
    let run = |line: &'static str| {
        let expanded = line.replace("$INDEX", &index).replace("$URL", &url(&etcd)).replace("$CLOSED", &closed);
        let Ran { exit, stdout, stderr } = shell.feed(&expanded, "from\ninput\n");
        let (code, rest) = stderr.split_at(if stderr.starts_with("Error:  ") { "Error:  100".len() } else { 0 });
        // etcdctl does not end every error with a line break.
        (line, Ran { exit, stdout: mask(&stdout), stderr: format!("{code}{}", mask(rest.trim_end())) })
    };
    LINES.split(['|', '\n']).map(run).collect()
}

#[test]
fn both_programs_agree_on_both_servers() {
    let (ours, theirs) = (testkit::ours("etcdctl"), etcd_3_5("etcdctl"));
    let expected = transcript(theirs.clone(), etcd_3_5("etcd"));
    assert!(expected.iter().filter(|(_, ran)| ran.exit == 0).count() > 40, "{expected:#?}");
    for (etcdctl, server) in [(ours.clone(), etcd_3_5("etcd")), (theirs, our_program()), (ours, our_program())] {
        let found = transcript(etcdctl.clone(), server.clone());
        let different: Vec<_> = found.iter().zip(&expected).filter(|(found, expected)| found != expected).collect();
        assert!(different.is_empty(), "{etcdctl:?} against {server:?}: {different:#?}");
    }
}

#[test]
fn an_unknown_format_is_refused_before_the_write() {
    let member = quorate();
    let shell = Shell::v2(&member);
    shell.says("-o none set /a x", 1, "Unsupported output format: none");
    assert_eq!(shell.ok("ls /"), "");
}

/// The command of the guide.
fn copy_from(source: &Etcd) -> String {
    format!("copy-v2 --from {} --from-data-dir {}", url(source), source.data().display())
}

#[test]
fn hidden_nodes_are_found_in_the_snapshot_and_in_the_log() {
    let (source, destination) = (serving(etcd_3_5("etcd"), 1, &["--snapshot-count=20"]), quorate());
    let (from, to) = (Shell::v2(&source), Shell::v2(&destination));
    let write = |at: &str| {
        for line in [
            "set @/_a x",
            "set @/_b/c/_d/e x",
            "mkdir @/_empty",
            "mk --in-order @/_queue x",
            "set @/_gone x",
            "rm @/_gone",
        ] {
            from.ok(&line.replace('@', at));
        }
    };
    write("/old");
    (0..20).for_each(|_| drop(from.ok("set /_top x")));
    testkit::poll(|| source.data().join("member/snap").read_dir().unwrap().count(), |files| *files > 1);
    write("/new");

    assert!(to.ok(&format!("{} /old/_b", copy_from(&source))).starts_with("Copied 1 keys"));
    assert!(to.ok(&format!("{} --overwrite", copy_from(&source))).contains("Copied 7 keys and 12 directories"));
    for line in ["get /_top", "get @/_a", "get @/_b/c/_d/e", "ls @/_empty", "ls @/_queue"] {
        for line in ["/old", "/new"].map(|at| line.replace('@', at)) {
            assert_eq!(to.ok(&line), from.ok(&line));
        }
    }

    // Other files could lack some names.
    let copy = format!("copy-v2 --overwrite --from {} --from-data-dir", url(&source));
    let other = serving(etcd_3_5("etcd"), 1, &[]);
    to.says(&format!("{copy} {}", other.data().display()), 1, "belongs to another cluster");
    let earlier = source.path("earlier");
    testkit::command::succeed(testkit::command::new("cp").arg("-a").arg(source.data()).arg(&earlier), b"");
    from.ok("set /_later x");
    to.says(&format!("{copy} {earlier}"), 1, "give the directory of the member at --from");
}

#[test]
fn keys_are_copied_to_another_cluster() {
    let (source, destination) = (serving(etcd_3_5("etcd"), 1, &[]), quorate());
    let from = Shell::v2(&source);
    // The source's index exceeds every revision of the destination.
    (0..30).for_each(|_| drop(from.ok("set /_unnamed x")));
    fill(&from);
    let deep = "/deep".repeat(300);
    from.ok(&format!("set {deep} x"));
    let to = Shell::v2(&destination);
    let ran = to.run(&copy_from(&source));
    assert!(ran.exit == 0 && ran.stderr.starts_with("Warning: 44 nodes have more than 256 names"), "{ran:?}");
    assert_eq!(ran.stderr.lines().count(), 1, "{ran:?}");
    assert_copied(|key| get(&source, key), &destination);
    assert_eq!(to.ok("ls -r /deep").lines().last(), Some(&*deep));
}

#[test]
fn keys_copied_within_a_cluster_are_served_after_the_switch() {
    let mut etcd = serving(etcd_3_5("etcd"), 1, &[]);
    let shell = Shell::v2(&etcd);
    fill(&shell);
    let original = BTreeMap::from(KEYS.map(|key| (key, get(&etcd, key))));
    let copy = copy_from(&etcd);
    shell.ok(&copy);
    shell.says(&copy, 1, "add --overwrite");
    shell.ok(&format!("{copy} --overwrite"));

    let snapshot = etcd.path("snapshot.db");
    assert_eq!(shell.run(&format!("snapshot save {snapshot}")).exit, 0);
    etcd.stop();
    let switched = Etcd::plan(our_program(), 1, &["--enable-v2"]).restore(&snapshot, &[]);
    assert_copied(|key| original[key].clone(), &switched);
}

#[test]
fn a_cluster_with_etcd_3_5_gives_its_reason() {
    let mut cluster = testkit::Cluster::plan_of("tools", vec![our_program(), etcd_3_5("etcd")], &testkit::ELECTIONS);
    cluster.members[0].flags(&["--enable-v2"]);
    let etcd = Etcd { endpoint: cluster.members[0].endpoint(), cluster }.start();
    let shell = Shell::v2(&etcd);
    shell.ok("put a 1");
    let refused = testkit::poll(|| shell.run("ls"), |ran| ran.stderr.contains("etcd 3.5"));
    assert_eq!(refused.exit, 4);
    shell.says("get a", 4, "etcd 3.5");
    assert_eq!(shell.says("member list", 0, "using API version 3").lines().count(), 2);
    shell.says(&copy_from(&etcd), 1, "Name one that still runs etcd");
}
