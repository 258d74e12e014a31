//! What `dump` writes, and where.

use super::support::{Store, mode, numbered};
use crate::inspect::support::run;
use std::io::Read;
use std::process::Stdio;
use testkit::manual::Page;
use testkit::{Cluster, Process, command};

pub async fn round_trip(store: &Store) {
    store.put(b"/from/\xff\0", (0..=255).collect::<Vec<u8>>()).await;
    for (key, value) in [("empty", ""), ("lines", "a\n  b\n"), ("crlf", "a\r\n"), ("word", "no"), ("a: #", " 010")] {
        store.put(format!("/from/{key}"), value).await;
    }
    store.put("/from0", "outside").await;

    for (flags, copy) in [("", "/yaml/"), (" -w json", "/json/")] {
        let dump = store.run(&format!("dump /from/{flags}")).await;
        dump.expect(0, &["Dumped 6 keys of revision"]);
        store.load(&format!("--yes --dest-prefix {copy}"), &dump.stdout).expect(0, &["Loaded 6 keys"]);
        assert_eq!(store.contents(copy).await, store.contents("/from/").await);
        assert_eq!(store.run(&format!("dump /from/{flags}")).await.stdout, dump.stdout, "the revision is not in it");
    }
}

#[tokio::test]
async fn any_bytes_survive_a_dump_and_a_load() {
    round_trip(&Store::start("dump-bytes").await).await;
}

#[tokio::test]
async fn an_earlier_revision_and_a_snapshot_are_dumped() {
    let store = Store::start("dump-past").await;
    let revision = store.put("/a/b", "old").await;
    store.run("snapshot save backup.db").await.expect(0, &[]);
    let newer = store.put("/a/b", "new").await;

    let old = "prefix: /a/\nkeys:\n  /a/b: old\ncomplete: true\n";
    assert_eq!(store.run(&format!("dump /a/ --rev {revision}")).await.stdout, old);
    store.run(&format!("compaction {newer}")).await.expect(0, &[]);
    store.run(&format!("dump /a/ --rev {revision}")).await.expect(1, &["has been compacted", "--archive"]);
    assert_eq!(store.run("dump /a/ --archive backup.db").await.stdout, old);
    assert_eq!(store.run("grep old --archive backup.db").await.stdout, "/a/b:1:old\n");
}

#[tokio::test]
async fn a_file_is_private_and_is_replaced_only_by_a_whole_dump() {
    let store = Store::start("dump-file").await;
    store.put("/a/b", "x".repeat(5000)).await;
    std::fs::create_dir(store.path("out")).unwrap();
    let file = store.path("out/keys.json");
    std::fs::write(&file, "earlier").unwrap();

    let limited = store.shell("trap '' XFSZ; ulimit -f 1; etcdctl dump /a/ -o out/keys.json");
    run(limited).await.expect(6, &["cannot write", "keys.json"]);
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "earlier");
    assert_eq!(std::fs::read_dir(store.path("out")).unwrap().count(), 1);

    std::os::unix::fs::symlink(&file, store.path("link.json")).unwrap();
    store.run("dump /a/ -o link.json").await.expect(0, &[]);
    assert!(std::fs::read_to_string(&file).unwrap().starts_with("{\n"));
    assert_eq!(mode(&file), 0o600);
    store.run("load link.json").await.expect(0, &["Nothing to change. Unchanged: 1."]);
    store.run("dump /a/ -o out").await.expect(128, &["not a regular file"]);
}

#[tokio::test]
async fn a_dump_that_ends_early_cannot_be_loaded() {
    let store = Store::start("dump-compacted").await;
    store.load("--yes", &numbered("/a/", 40, &"x".repeat(20_000))).expect(0, &[]);
    let closed = command::run_redirected(store.command("dump /a/").stdout(command::closed_pipe()), b"");
    assert_eq!(closed.status.code(), Some(141));

    // The first page does not fit into the pipe, so the dump waits before it reads the second.
    let mut dump = Process::spawn(store.command("dump /a/").stdout(Stdio::piped()).stderr(Stdio::piped())).unwrap();
    let errors = command::read_all(dump.child.stderr.take());
    let mut pipe = dump.child.stdout.take().unwrap();
    let mut text = String::new();
    pipe.by_ref().take(1).read_to_string(&mut text).unwrap();
    store.run(&format!("compaction {}", store.put("/b", "").await)).await.expect(0, &[]);
    pipe.read_to_string(&mut text).unwrap();

    assert_eq!(dump.wait().unwrap().code(), Some(1));
    assert!(String::from_utf8(errors.recv().unwrap()).unwrap().contains("compacted while it was read"));
    store.load("--yes", &text).expect(1, &["may be cut off"]);
}

#[tokio::test]
async fn the_commands_of_the_guide_print_what_it_shows() {
    let cluster = Cluster::start("dump-guide", 1, &[]).await;
    let mut page = Page::named("dump.md", &cluster);
    page.environment.push(("ETCDCTL_ENDPOINTS".to_owned(), cluster.members[0].client_url()));
    for title in ["Dump a prefix", "Load a file", "Delete keys that are not in the file", "Search"] {
        let output = page.run(&page.commands(title).join("\n")).await;
        for shown in [page.blocks(title, "yaml"), page.blocks(title, "text")].concat() {
            assert!(output.contains(shown.trim()), "{title}: {output}");
        }
    }
    assert!(cluster.client().kv().get("/staging/port").await.unwrap().is_some_and(|kv| kv.value == "9090"));
}

#[tokio::test]
async fn a_dump_replaces_no_backup_and_an_empty_one_no_keys() {
    let store = Store::start("dump-replaces").await;
    store.put("/a/b", "1").await;
    store.run("snapshot save backup.db").await.expect(0, &[]);
    store.run("dump /a/ --archive backup.db -o ./backup.db").await.expect(128, &["would replace"]);

    store.run("dump /a/ --archive backup.db -o keys.yaml").await.expect(0, &["Dumped 1 key"]);
    store.run("dump /mistyped/ -o keys.yaml").await.expect(1, &["no key to dump"]);
    assert!(std::fs::read_to_string(store.path("keys.yaml")).unwrap().contains("/a/b"));
}
