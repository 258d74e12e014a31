//! What `load` refuses to delete or to change.

use super::support::Store;
use testkit::command;

#[tokio::test]
async fn pruning_needs_a_whole_file_that_covers_the_prefix() {
    let store = Store::start("prune-refusals").await;
    for key in ["/a/b/1", "/a/c/1", "/ab", "/n/b/2"] {
        store.put(key, "x").await;
    }
    let revision = store.revision().await;
    let whole = "prefix: /a/\nkeys:\n  /a/b/1: x\ncomplete: true\n";
    let typed = "keys:\n  /a/b/1: x\ncomplete: true\n";

    for (flags, file, message) in [
        ("--prune /a/", "", "the file is empty"),
        ("--prune /a/", "prefix: /a/\nkeys: {}\ncomplete: true\n", "has no keys"),
        ("--prune /a/", "keys:\n  /a/b/1: x\n", "add `complete: true`"),
        ("--prune /a", whole, "covers only the prefix \"/a/\""),
        ("--prune=", whole, "an empty prefix means all keys"),
        ("--prune= --dest-prefix=", whole, "an empty prefix means all keys"),
        ("--prune / --source-prefix /", whole, "covers only"),
        ("--prune /a/ --source-prefix /a/b/", whole, "covers only the prefix \"/a/b/\""),
        ("--prune /a/ --dest-prefix /n/", whole, "covers only the prefix \"/n/\""),
        ("--prune /a/", typed, "add --source-prefix=/a/"),
        ("--prune /a", typed, "give --prune=/a/ --source-prefix=/a/"),
        ("--prune /a --source-prefix /a", typed, "/a ends inside a name, so it also reaches /ab"),
        ("--source-prefix /a --dest-prefix /n", "keys:\n  /ab: y\n", "/n ends inside a name, so it also reaches /nb"),
        ("--source-prefix /n/", typed, "line 2: the key /a/b/1 does not begin with"),
    ] {
        store.load(&format!("--yes {flags}"), file).expect(1, &[message]);
    }
    store.load("--yes --prune --dry-run", whole).expect(128, &["--prune needs a prefix"]);
    store.load("--yes --dest-prefix --dry-run=true", whole).expect(128, &["--dest-prefix needs a prefix"]);
    store.load("--yes --dest-prefix /n/", typed).expect(128, &["--source-prefix"]);
    assert_eq!(store.revision().await, revision);

    store.load("--yes --prune /n/ --dest-prefix /n/", whole).expect(0, &[]);
    store.load("--yes --prune /a/b/", whole).expect(0, &["Nothing to change"]);
    store.load("--yes --prune /a/c/ --source-prefix /a/", typed).expect(0, &[]);
    assert_eq!(store.contents("/").await, "a/b/1=x ab=x n/b/1=x");

    let before = store.revision().await;
    store.load("--yes --prune /a --source-prefix /a --partial-name", typed).expect(0, &["deleted /ab"]);
    for bound in [String::new(), format!(" --until-rev {}", before + 1)] {
        store.run(&format!("revert --yes --prefix /a --rev {before}{bound}")).await.expect(1, &["also reaches /ab"]);
    }
    store.run(&format!("revert --yes --prefix /a --rev {before} --partial-name")).await.expect(0, &["created /ab"]);
}

pub async fn leases(store: &Store) {
    store.put("/l/plain", "1").await;
    let lease = store.put_leased("/l/lock", "1").await;
    let without = store.run("dump /l/").await;
    assert!(!without.expect(0, &["Dumped 1 key", "Left out: 1 key with a lease"]).stdout.contains("lock"));
    let with = store.run("dump /l/ --leased").await.stdout;

    store.load("--yes --prune /l/", &without.stdout).expect(0, &["Nothing to change", "Skipped: 1 key with a lease"]);
    store.load("--yes", "keys:\n  /l/lock: 2\n").expect(0, &["Nothing to change", "Skipped: 1 key with a lease"]);
    store.load("--yes --leased", "keys:\n  /l/lock: 2\n").expect(0, &["Loaded 1 key"]);
    assert_eq!(store.get("/l/lock").await.map(|kv| (kv.value, kv.lease)), Some(("2".into(), lease)));
    store.load("--yes --prune /l/ --leased", &without.stdout).expect(0, &["deleted /l/lock"]);

    store.load("--yes --leased", &with).expect(0, &["Nothing to change", "Skipped: 1 missing key that had a lease"]);
    store.load("--yes --lease 1234", &with).expect(1, &["the lease 0000000000001234 does not exist"]);
    store.load(&format!("--yes --dest-prefix /m/ --lease {lease:x}"), &with).expect(0, &["Loaded 2 keys"]);
    store.load("--yes --lease 0", &with).expect(0, &["Loaded 1 key"]);
    for (key, expected) in [("/m/lock", lease), ("/m/plain", 0), ("/l/lock", 0)] {
        assert_eq!(store.get(key).await.unwrap().lease, expected, "{key}");
    }
}

#[tokio::test]
async fn keys_with_leases_are_touched_only_on_request() {
    leases(&Store::start("prune-leases").await).await;
}

/// `get` runs a command line of some etcdctl.
pub async fn output_of_get(store: &Store, get: &dyn Fn(&str) -> String) {
    store.put("/a/empty", "").await;
    store.put_leased("/a/lock", "1").await;
    let last = store.put("/a/text", "1").await;
    let output = |flags: &str| get(format!("get /a/ --prefix -w json {flags}").trim_end());

    store.load("--yes", &output("--keys-only")).expect(1, &["--keys-only"]);
    for partial in ["--limit 2".to_owned(), format!("--min-mod-rev {last}")] {
        // etcdctl 3.5 has no filters.
        if partial.starts_with("--limit") || get("get --help").contains("--min-mod-rev") {
            store.load("--yes --prune /a/", &output(&partial)).expect(1, &["lacks keys of its range"]);
        }
    }
    store.load("--yes --prune /b/", &get("get /b/ --prefix -w json")).expect(1, &["has no keys"]);
    store.load("--yes --prune /a/", &get("get /a/ /a/m -w json")).expect(1, &["which keys were requested"]);
    assert_eq!(store.revision().await, last);

    for (flags, copy) in [("", "/b/"), ("--hex", "/c/"), ("--order DESCEND", "/d/")] {
        store.put(format!("{copy}old"), "1").await;
        let moved = format!("--yes --source-prefix /a/ --dest-prefix {copy} --prune {copy}");
        store.load(&moved, &output(flags)).expect(0, &["Skipped: 1 missing key that had a lease"]);
        assert_eq!(store.contents(copy).await, "empty= text=1");
    }
}

#[tokio::test]
async fn the_output_of_get_blanks_no_value_and_prunes_only_if_it_is_whole() {
    let store = Store::start("prune-get").await;
    output_of_get(&store, &|line| command::succeed(&mut store.command(line), b"")).await;
}
