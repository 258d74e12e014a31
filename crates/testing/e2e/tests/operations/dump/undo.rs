//! An undo reverts exactly what a command has done.

use super::support::{Store, mode, numbered};
use crate::inspect::support::Ran;
use proto::etcdserverpb::CompactionRequest;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use testkit::terminal::Terminal;

const ORDERS_MAX: usize = 100_000;

/// The file in the first `revert --record` of an output.
fn record(output: &str) -> &str {
    let rest = output.split_once("--record ").expect("a record").1;
    rest.split_once('`').expect("the end of the command").0
}

/// The orders lie between the keys of the file, and the load needs many txns.
pub async fn beside_a_writer(store: &Store) {
    let entries = |prefix: &'static str| (0..1500).map(move |number| format!("  {prefix}{number:04}: new\n"));
    let file: String = entries("/u/config/").chain(entries("/u/seed/")).collect();
    std::fs::write(store.path("both.yaml"), format!("keys:\n{file}")).unwrap();
    store.put("/u/config/0007", "old").await;

    let is_loaded = AtomicBool::new(false);
    let load = async {
        let ran = store.run("load both.yaml --yes").await;
        is_loaded.store(true, Ordering::Relaxed);
        ran
    };
    let order = async {
        let mut orders = 0;
        while !is_loaded.load(Ordering::Relaxed) && orders < ORDERS_MAX {
            store.put(format!("/u/orders/{orders}"), "paid").await;
            orders += 1;
        }
        orders
    };
    let (loaded, orders): (Ran, usize) = tokio::join!(load, order);

    store.undo(&loaded.expect(0, &["Loaded 3,000 keys"]).stdout).await;
    assert_eq!(store.contents("/u/orders/").await.matches("=paid").count(), orders);
    assert_eq!(store.contents("/u/config/").await + &store.contents("/u/seed/").await, "0007=old");
}

#[tokio::test]
async fn the_writes_of_others_during_a_load_stay() {
    beside_a_writer(&Store::start("undo-beside").await).await;
}

/// Loads 200 keys, of which only the first 128 are written. Returns the output.
async fn interrupted_load(store: &Store) -> String {
    std::fs::write(store.path("keys.yaml"), numbered("/a/", 200, "new")).unwrap();
    let mut terminal = Terminal::run(&mut store.shell("etcdctl load keys.yaml --prune /a/; echo exit $?"), 300);
    terminal.wait_for(&["keys? [y/N]"]);

    store.put("/a/0199", "theirs").await;
    terminal.type_keys(b"y\n");
    terminal.wait_for(&["128 of", "exit 1"]);
    terminal.output()
}

#[tokio::test]
async fn the_undo_of_a_repetition_includes_the_first_run_and_nothing_of_others() {
    let store = Store::start("undo-repeated").await;
    for key in ["/a/0000", "/a/0001", "/a/gone", "/a/twice"] {
        store.put(key, "old").await;
    }
    let first = interrupted_load(&store).await;
    store.put("/a/0001", "between").await;

    let second = store.run("load keys.yaml --prune /a/ --yes").await;
    assert_eq!(record(&second.expect(0, &["continues an interrupted run"]).stdout), record(&first));
    assert_eq!(mode(Path::new(record(&first))), 0o600);
    store.put("/a/0002", "later").await;
    store.put("/a/twice", "theirs").await;
    store.run("del /a/twice").await.expect(0, &[]);

    let loaded = store.contents("/a/").await;
    let undone = store.run(&format!("revert --yes --record {}", record(&first))).await;
    undone.expect(0, &["Skipped: 2 keys that changed again"]);
    assert_eq!(store.contents("/a/").await, "0000=old 0001=between 0002=later 0199=theirs gone=old");

    store.undo(&undone.stdout).await;
    assert_eq!(store.contents("/a/").await, loaded);
    store.put("/a/0000", "drifted").await;
    assert!(!store.run("load keys.yaml --prune /a/ --yes").await.expect(0, &[]).stdout.contains("--record"));
}

#[tokio::test]
async fn a_txn_whose_answer_is_not_in_the_record_is_found_in_the_history() {
    let store = Store::start("undo-killed").await;
    let output = interrupted_load(&store).await;

    // This is the record of a process that is killed while it waits for its first answer.
    let text = std::fs::read_to_string(record(&output)).unwrap();
    std::fs::write(store.path("killed"), text.split_once("applied").unwrap().0).unwrap();
    // In this one, only the txn that has failed remains, without its answer.
    let lines: Vec<&str> = text.lines().collect();
    std::fs::write(store.path("unanswered"), [lines[0], lines[1], lines[4], ""].join("\n")).unwrap();

    store.run("revert --yes --record unanswered").await.expect(0, &["Nothing to revert"]);
    store.run("revert --yes --record killed").await.expect(0, &["Reverted 128 keys"]);
    assert_eq!(store.contents("/a/").await, "0199=theirs");
}

#[tokio::test]
async fn a_record_is_refused_without_its_history() {
    let store = Store::start("undo-history").await;
    let output = interrupted_load(&store).await;
    let revert = format!("revert --yes --record {}", record(&output));
    let revision = store.revision().await;

    let text = std::fs::read_to_string(record(&output)).unwrap();
    std::fs::write(
        store.path("other"),
        text.replace(&format!("applied {revision}"), "applied 2").replace(" 2\nprefix", " 1\nprefix"),
    )
    .unwrap();
    store.run("revert --yes --record other").await.expect(1, &["another cluster, or before this one was restored"]);
    store.run("revert --yes --record keys.yaml").await.expect(1, &["keys.yaml, line 1: this is not the record"]);
    store.run(&format!("{revert} /a/")).await.expect(128, &["give neither"]);

    store.member().client().compact(CompactionRequest { revision, physical: true }).await.unwrap();
    for revert in [revert, format!("revert --yes --prefix /a/ --rev {} --until-rev {revision}", revision - 1)] {
        store.run(&revert).await.expect(1, &["no longer has the earlier values"]);
    }
    assert_eq!(store.revision().await, revision);
    assert!(!store.run("load keys.yaml --prune /a/ --yes").await.expect(0, &[]).stderr.contains("continues"));
}

#[tokio::test]
async fn a_key_that_another_client_has_created_and_deleted_since_stays_deleted() {
    let store = Store::start("undo-deleted").await;
    store.put("/a/gone", "old").await;
    let loaded = store.load("--yes --prune /a/", &numbered("/a/", 1, "x"));
    store.put("/a/gone", "theirs").await;
    store.run("del /a/gone").await.expect(0, &[]);

    store.undo(&loaded.stdout).await;
    assert_eq!(store.contents("/a/").await, "");
}

#[tokio::test]
async fn only_an_atomic_change_works_without_a_place_for_its_record() {
    let store = Store::start("undo-nowhere").await;
    std::fs::write(store.path("many.yaml"), numbered("/a/", 200, "new")).unwrap();
    std::fs::write(store.path("few.yaml"), numbered("/a/", 2, "new")).unwrap();
    let run = async |line: &str| {
        let mut command = store.command(line);
        command.env("XDG_STATE_HOME", store.path("few.yaml"));
        crate::inspect::support::run(command).await
    };
    let refusal = ["nothing was changed: cannot write the record", "XDG_STATE_HOME"];

    run("load many.yaml --dry-run").await.expect(1, &refusal);
    run("load many.yaml --yes").await.expect(1, &refusal);
    store.undo(&run("load few.yaml --yes").await.expect(0, &[]).stdout).await;
    assert_eq!(store.contents("/a/").await, "");

    store.run("load many.yaml --yes").await.expect(0, &[]);
    let loaded = store.revision().await;
    run("revert /a/ --prefix --rev 1 --delete-new --yes").await.expect(1, &refusal);
    assert_eq!(store.revision().await, loaded);
}

#[tokio::test]
async fn a_load_stops_when_its_record_cannot_grow_and_its_repetition_continues_that() {
    let store = Store::start("undo-full").await;
    std::fs::write(store.path("keys.yaml"), numbered("/a/", 9000, "new")).unwrap();

    let limited = store.shell("trap '' XFSZ; ulimit -f 1; etcdctl load keys.yaml --yes 2>&1");
    let output = crate::inspect::support::run(limited).await;
    output.expect(1, &["cannot write the record", "of 9,000 keys were loaded"]);

    let repeated = store.run("load keys.yaml --yes").await;
    store.undo(&repeated.expect(0, &["continues an interrupted run"]).stdout).await;
    assert_eq!(store.contents("/a/").await, "");
}

#[tokio::test]
async fn a_run_that_was_completed_in_another_way_joins_no_later_one() {
    let store = Store::start("undo-completed").await;
    let first = interrupted_load(&store).await;
    for number in 128..200 {
        store.put(format!("/a/{number:04}"), "new").await;
    }
    let repeated = store.run("load keys.yaml --prune /a/ --yes").await;
    assert_eq!(record(&repeated.expect(0, &["Nothing to change"]).stdout), record(&first));

    store.put("/a/0000", "drifted").await;
    store.undo(&store.run("load keys.yaml --prune /a/ --yes").await.stdout).await;
    assert_eq!(store.contents("/a/").await.matches("=new").count(), 199);
}

#[tokio::test]
async fn a_load_that_has_missed_a_key_is_undone_with_its_repetition() {
    let store = Store::start("undo-missed").await;
    std::fs::write(store.path("keys.yaml"), numbered("/missed/", 2, &"x".repeat(200_000))).unwrap();

    // The preview does not fit the pipe, so the load waits for the put.
    let script = "set -o pipefail; etcdctl load keys.yaml --prune /missed/ --yes | \
                  { read -r; etcdctl put /missed/extra theirs; tail -n 2; }";
    let first = crate::inspect::support::run(store.shell(script)).await;
    first.expect(1, &["Loaded 2 keys", "has written /missed/extra", "All changes of the preview were made"]);

    store.undo(&store.run("load keys.yaml --prune /missed/ --yes").await.stdout).await;
    assert_eq!(store.contents("/missed/").await, "extra=theirs");
}
