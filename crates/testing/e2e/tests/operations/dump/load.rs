//! The preview, the guarded writes and the undo of `load`.

use super::support::{SECRET, Store, numbered};
use crate::inspect::support::{ROOT, enable_auth};
use testkit::our_program;
use testkit::terminal::Terminal;

pub const LOW_LIMITS: [&str; 2] = ["--max-txn-ops=10", "--max-request-bytes=20000"];

#[tokio::test]
async fn only_what_differs_is_written_after_the_preview_and_can_be_undone() {
    let store = Store::start("load-preview").await;
    for key in ["/a/changed", "/a/gone", "/a/same"] {
        store.put(key, "1").await;
    }
    let revision = store.revision().await;
    let file =
        "\u{feff}prefix: /a/\r\nkeys:\r\n  /a/same: 1\r\n  /a/new: no\r\n  /a/changed: 1.10\r\ncomplete: true\r\n";

    let preview = "changed /a/changed\n  - 1\n  + 1.10\ndeleted /a/gone\n  - 1\ncreated /a/new\n  + no\n\
                   To create: 1. To change: 1. To delete: 1. Unchanged: 1.\n";
    assert_eq!(store.load("--prune /a/ --dry-run --yes", file).expect(0, &[]).stdout, preview);
    store.load("--prune /a/", file).expect(1, &[preview, "add --yes"]);
    store.load("--yes", &file.replace("/a/same", "/a/new")).expect(1, &["standard input, line 4", "also in line 3"]);
    assert_eq!(store.revision().await, revision);

    let report = store.load("--prune /a/ --yes -w json", file).json();
    assert_eq!((&report["applied"], &report["atomic"]), (&3.into(), &true.into()));
    assert_eq!(report["changes"][2], serde_json::json!({ "key": "L2EvZ29uZQ==", "change": "deleted" }));
    assert_eq!(store.contents("/a/").await, "changed=1.10 new=no same=1");
    assert_eq!(store.get("/a/same").await.unwrap().version, 1);
    store.load("--prune /a/", file).expect(0, &["Nothing to change"]);
    assert_eq!(store.revision().await, revision + 1);

    store.undo(report["undo"].as_str().unwrap()).await;
    assert_eq!(store.contents("/a/").await, "changed=1 gone=1 same=1");
}

#[tokio::test]
async fn the_undo_leaves_what_others_have_written() {
    let store = Store::start("load-distant").await;
    store.load("--yes", &numbered("/m/", 1100, "x")).expect(0, &["Loaded 1,100 keys in 9 transactions"]);
    let loaded = store.load("--yes", "keys:\n  /a/1: x\n  /m/0500: x\n  /z/1: x\n  /z/2: x\n");
    loaded.expect(0, &["To create: 3. To change: 0. To delete: 0. Unchanged: 1."]);
    store.put("/m/0001", "theirs").await;
    store.put("/z/2", "theirs").await;
    store.put_leased("/z/lock", "theirs").await;

    store.undo(&loaded.stdout).await;
    assert_eq!(store.contents("/a/").await + &store.contents("/z/").await, "2=theirs lock=theirs");
    assert_eq!(store.get("/m/0001").await.unwrap().value, "theirs");
    store.load("", &numbered("/m/", 1, "x")).expect(0, &["Kept: 1,099 keys that the file lacks. --prune=/m/"]);
    store.run("revert /m/ --prefix --rev 5 --until-rev 5").await.expect(128, &["an earlier revision"]);
}

#[tokio::test]
async fn a_change_during_the_question_is_kept_and_the_load_can_be_undone_or_repeated() {
    let store = Store::start("load-conflict").await;
    std::fs::write(store.path("keys.yaml"), numbered("/a/", 200, "new")).unwrap();
    let mut terminal = Terminal::run(&mut store.shell("cat keys.yaml | etcdctl load -; echo exit $?"), 300);
    terminal.wait_for(&["Not shown: 180 more", "not atomic", "Change 200 keys? [y/N]"]);

    store.put("/a/0199", "theirs").await;
    terminal.type_keys(b"y\n");
    terminal.wait_for(&["a key has changed since the preview; 128 of 200 keys were loaded", "To undo it", "exit 1"]);
    store.undo(&terminal.output()).await;
    assert_eq!(store.contents("/a/").await, "0199=theirs");

    store.load("--yes", &numbered("/a/", 128, "new")).expect(0, &["Loaded 128 keys in 1 transaction."]);
    store.run("load keys.yaml --yes").await.expect(0, &["To create: 71. To change: 1.", "Loaded 72 keys"]);
}

pub async fn low_limits(store: &Store) {
    let loaded = store.load("--yes", &numbered("/low/", 11, "x"));
    loaded.expect(0, &["not atomic", "If this is interrupted", "Loaded 11 keys in 3 transactions"]);
    let loaded = store.load("--yes", &numbered("/low/", 10, "z"));
    assert!(!loaded.expect(0, &["in 1 transaction."]).stdout.contains("not atomic"));

    let revision = store.revision().await;
    for bytes in [30_000, 3_000_000] {
        let file = numbered("/low/", 300, "w").replace("0200: w", &format!("0200: {}", "w".repeat(bytes)));
        for flag in ["--yes", "--dry-run"] {
            store.load(flag, &file).expect(1, &["the key /low/0200", "is too large", "nothing was changed"]);
        }
    }
    assert_eq!(store.revision().await, revision);
}

#[tokio::test]
async fn the_limits_of_the_cluster_are_found_before_the_first_write() {
    low_limits(&Store::of("load-limits", our_program(), &LOW_LIMITS).await).await;
}

#[tokio::test]
async fn a_load_that_would_exceed_the_quota_writes_nothing() {
    let store = Store::of("load-quota", our_program(), &["--quota-backend-bytes=3000000"]).await;
    for flag in ["--dry-run -w json", "--yes -w json"] {
        store.load(flag, &numbered("/q/", 500, &"x".repeat(10_000))).expect(1, &["are free below the quota"]);
    }
    assert_eq!(store.revision().await, 1);
}

pub async fn permissions(store: &Store) {
    enable_auth(store.member()).await;
    for grant in ["readwrite /also/", "read /seen/"] {
        store.run(&format!("{ROOT} role grant-permission own {grant} --prefix")).await.expect(0, &[]);
    }
    let friend = "--user=friend:f --yes";
    let loaded = store.load(friend, "keys:\n  /also/a: 1\n  /own/a: 1\n");
    let record = loaded.expect(0, &["Loaded 2 keys"]).stdout.split('`').nth(1).unwrap().rsplit(' ').next().unwrap();
    let undo = store.run(&format!("--user=friend:f revert --dry-run --record {record}")).await;
    undo.expect(0, &["deleted /also/a", "deleted /own/a"]);
    store.load(&format!("{friend} --prune /own/"), &numbered("/own/", 2, "x")).expect(0, &["To delete: 1."]);

    let many = numbered("/own/", 200, "z").replace("prefix: /own/\n", "");
    for other in ["/secret/a", "/seen/a"] {
        store.load(friend, &many.replace("complete: true", &format!("  {other}: 1"))).expect(1, &["permission denied"]);
    }
    store.run(&format!("{ROOT} role grant-permission own readwrite /zone/ --prefix")).await.expect(0, &[]);
    let within = many.replace("complete: true", "  /seen/a: 1\n  /zone/a: a longer value");
    store.load(friend, &within).expect(1, &["permission denied for a key from", "to /zone/a; nothing was changed"]);
    store.load("--user=friend:f --dry-run", &within).expect(1, &["created /seen/a", "permission denied"]);
    let seen = store.run(&format!("{ROOT} put /seen/a 1 -w json")).await.json()["header"]["revision"].as_i64().unwrap();
    let revert = format!("--user=friend:f revert /seen/a --rev {} --delete-new --dry-run", seen - 1);
    store.run(&revert).await.expect(1, &["deleted /seen/a", "permission denied for the key /seen/a"]);
    assert_eq!(store.run("--user=friend:f dump /own/").await.stdout, numbered("/own/", 2, "x"));
    store.run("--user=friend:f dump /").await.expect(1, &["permission denied"]);
    store.run("--user=friend:f grep x /").await.expect(2, &["permission denied"]);
}

#[tokio::test]
async fn a_user_needs_permission_only_for_the_keys_of_the_file() {
    permissions(&Store::start("load-permissions").await).await;
}

#[tokio::test]
async fn no_revision_has_two_objects_of_one_kubernetes_resource() {
    let store = Store::start("load-resources").await;
    let loaded =
        store.load("--yes", "keys:\n  /registry/pods/a/1: x\n  /registry/pods/b/1: x\n  /registry/roles/a/1: x\n");
    loaded.expect(0, &["Loaded 3 keys in 2 transactions"]);

    let revision = store.revision().await;
    store.undo(&loaded.stdout).await;
    assert_eq!(store.revision().await, revision + 2);
}

#[tokio::test]
async fn the_preview_masks_secrets() {
    let store = Store::start("load-secrets").await;
    store.put("/a/secret", SECRET).await;
    let file = store.run("dump /a/").await.stdout;
    store.load("--dry-run --dest-prefix /b/", &file).expect(0, &["password: (masked)"]);
    assert!(!store.load("--dry-run --dest-prefix /b/ --show-secrets", &file).expect(0, &[]).stdout.contains("masked"));
    store.load("--dry-run --dest-prefix /b", &file).expect(1, &["so /a/secret becomes /bsecret", "--partial-name"]);
    store.load("--dry-run --dest-prefix /b --partial-name", &file).expect(0, &["created /bsecret"]);
}

#[tokio::test]
async fn a_value_that_a_tool_or_a_person_has_damaged_is_not_loaded_in_silence() {
    let store = Store::start("load-damaged").await;
    store.put("/a/bytes", b"\xff\0\x01").await;
    store.put("/a/json", "[1]").await;
    let revision = store.put("/a/secret", SECRET).await;

    let dump = store.run("dump /a/").await.stdout;
    store.load("--yes", &dump.replace("!!binary ", "")).expect(1, &["has lost its tags"]);
    store.load("--yes", "keys:\n  /a/bytes: /wAB\n").expect(1, &["/a/bytes is the base64 of its current one"]);
    store.load("--yes", "keys:\n  /a/secret: x\n").expect(1, &["kubectl edit"]);
    store.load("", "keys:\n  /a/json: '[1'\n").expect(1, &["/a/json is valid JSON, and the new one is not"]);
    assert_eq!(store.revision().await, revision);
}

#[tokio::test]
async fn nothing_is_written_if_another_key_has_come_to_differ_during_the_question() {
    let store = Store::start("load-missed").await;
    std::fs::write(store.path("keys.yaml"), numbered("/a/", 2, "x")).unwrap();
    for (key, exit) in [("/a/0000", "exit 1"), ("/a/added", "exit 1"), ("/b", "exit 0")] {
        store.load("--yes --prune /a/", &numbered("/a/", 1, "x")).expect(0, &[]);
        let mut terminal = Terminal::run(&mut store.shell("etcdctl load keys.yaml --prune /a/; echo exit $?"), 300);
        terminal.wait_for(&["Change 1 key? [y/N]"]);

        store.put(key, "theirs").await;
        terminal.type_keys(b"y\n");
        let screen = terminal.wait_for(&[exit]);
        assert_eq!(screen.contains(&format!("another client has written {key}")), exit == "exit 1", "{screen}");
        assert_eq!(store.get("/a/0001").await.is_some(), exit == "exit 0");
        assert_eq!(store.get(key).await.unwrap().value, "theirs");
    }
}

#[tokio::test]
async fn a_node_of_version_2_whose_ttl_has_ended_is_skipped() {
    let store = Store::start("load-v2").await;
    // The hash is that of an empty value.
    let node = |expires: u64| format!("\"dir 2d06800538d394c2 0 set {expires}\\n\"");
    let file = format!("keys:\n  /quorate/v2/keys/ended: {}\n  /quorate/v2/keys/kept: {}\n", node(1), node(0));
    store.load("--yes", &file).expect(0, &["Skipped: 1 v2 node that would have expired", "Loaded 1 key"]);
    assert!(store.get("/quorate/v2/keys/kept").await.is_some());

    let mut edit = store.command("edit /quorate/v2/keys/kept");
    edit.env("EDITOR", "false");
    crate::inspect::support::run(edit).await.expect(1, &["API version 2", "set /kept"]);
}

#[tokio::test]
async fn no_command_gives_an_object_of_kubernetes_an_owner_unless_that_is_asked_for() {
    let store = Store::start("load-owners").await;
    let pod =
        r#"{"apiVersion":"v1","kind":"Pod","metadata":{"ownerReferences":[{"kind":"Job","name":"j","uid":"1"}]}}"#;
    store.put("/k/pod", pod).await;
    let file = store.run("dump /k/").await.stdout;
    store.run("del /k/pod").await.expect(0, &[]);

    let refusal = ["/k/pod gets the owner Job j", "restore-namespace", "--ignore-controllers"];
    store.load("--dry-run", &file).expect(1, &refusal);
    store.load("--yes", &file).expect(1, &refusal);
    store.run("revert /k/pod --yes").await.expect(1, &refusal);
    assert_eq!(store.get("/k/pod").await, None);

    store.undo(&store.load("--yes --ignore-controllers", &file).expect(0, &[]).stdout).await;
    store.run("revert /k/pod --yes --ignore-controllers").await.expect(0, &["Reverted 1 key"]);
}

#[tokio::test]
async fn no_command_deletes_an_object_of_kubernetes_unless_that_is_asked_for() {
    let store = Store::start("load-dependents").await;
    let before = store.put("/k/text", "kept").await;
    let file = store.run("dump /k/").await.stdout;
    let after = store.put("/k/job", r#"{"apiVersion":"batch/v1","kind":"Job","metadata":{"uid":"1"}}"#).await;

    let refusal = ["/k/job would be deleted", "dependents", "--ignore-controllers"];
    store.load("--prune /k/ --dry-run", &file).expect(1, &refusal);
    store.load("--prune /k/ --yes", &file).expect(1, &refusal);
    store.run(&format!("revert /k/ --prefix --delete-new --rev {before} --yes")).await.expect(1, &refusal);
    store
        .run(&format!("revert /k/job --rev {before} --until-rev {after} --delete-new --yes"))
        .await
        .expect(1, &refusal);
    assert!(store.get("/k/job").await.is_some());

    store.load("--prune /k/ --yes --ignore-controllers", &file).expect(0, &[]);
    assert_eq!(store.get("/k/job").await, None);
}
