//! `edit`, with scripts as editors.

use super::support::{SECRET, Store, mode};
use crate::inspect::support::{Ran, run};
use std::path::PathBuf;
use testkit::terminal::Terminal;

/// The script gets the file as `$1`.
async fn edit(store: &Store, key: &str, script: &str) -> Ran {
    std::fs::write(store.path("my editor"), script).unwrap();
    let mut shell = store.shell(&format!("etcdctl edit {key}"));
    shell.env("TMPDIR", store.path("")).env("EDITOR", "false").env("VISUAL", "sh -e 'my editor'");
    run(shell).await
}

fn kept_file(ran: &Ran) -> PathBuf {
    ran.stderr.split_once("Your edit is in ").expect("a file").1.trim_end().into()
}

pub async fn exact_bytes(store: &Store) {
    let lease = store.put_leased("/e/leased.json", "old").await;
    let script = r#"test "$(stat -c %a "$1" "${1%/*}" | xargs)" = "600 700"; echo "${1##*/}" > "$1""#;
    edit(store, "/e/leased.json", script).await.expect(0, &["Changed /e/leased.json."]);
    assert_eq!(store.get("/e/leased.json").await.map(|kv| (kv.value, kv.lease)), Some(("value.json".into(), lease)));

    let revision = store.put("/e/bytes", b"\xef\xbb\xbfa\r\n\x1b \r\n").await;
    edit(store, "/e/leased.json", r#"echo >> "$1""#).await.expect(0, &["unchanged"]);
    edit(store, "/e/bytes", r#": > "$1""#).await.expect(1, &["the file is empty"]);
    edit(store, "/e/missing", "").await.expect(1, &["does not exist"]);
    assert_eq!(store.revision().await, revision);

    edit(store, "/e/bytes", r#"LC_ALL=C sed -i s/a/b/ "$1""#).await.expect(0, &[]);
    assert_eq!(store.get("/e/bytes").await.unwrap().value, &b"\xef\xbb\xbfb\r\n\x1b \r\n"[..]);
    let mut names = std::fs::read_dir(store.path("")).unwrap().map(|entry| entry.unwrap().file_name());
    assert!(!names.any(|name| name.to_string_lossy().starts_with("etcdctl-edit")));
}

#[tokio::test]
async fn the_lease_and_all_other_bytes_stay() {
    exact_bytes(&Store::start("edit-bytes").await).await;
}

#[tokio::test]
async fn an_edit_that_is_not_written_is_kept() {
    let store = Store::start("edit-kept").await;
    for (meanwhile, message, left) in [
        ("etcdctl put /k theirs", "changed or deleted during the edit", "=theirs"),
        ("etcdctl del /k", "changed or deleted during the edit", ""),
        ("exit 3", "the editor has failed (exit status 3)", "=old"),
    ] {
        store.put("/k", "old").await;
        let ran = edit(&store, "/k", &format!("rm \"$1\"; echo mine > \"$1\"; {meanwhile}")).await;
        let kept = kept_file(ran.expect(1, &[message]));
        assert_eq!(std::fs::read_to_string(&kept).unwrap(), "mine");
        assert_eq!(mode(&kept), 0o600);
        assert_eq!(store.contents("/k").await, left);
    }
}

#[tokio::test]
async fn the_recovery_file_of_a_failed_editor_is_kept() {
    let store = Store::start("edit-recovery").await;
    store.put("/k", "[1]").await;
    let ran = edit(&store, "/k", r#"echo unsaved > "$1.save"; exit 1"#).await;
    let directory = ran.expect(1, &[]).stderr.split_once("has left is in ").expect("a directory").1.trim_end();
    assert_eq!(std::fs::read_to_string(format!("{directory}/value.save")).unwrap(), "unsaved\n");
}

#[tokio::test]
async fn broken_json_is_written_only_after_a_question_and_can_be_undone() {
    let store = Store::start("edit-json").await;
    store.put("/k", "[1]").await;
    let ran = edit(&store, "/k", r#"echo '[1' > "$1""#).await;
    assert_eq!(std::fs::read_to_string(kept_file(ran.expect(1, &["was valid JSON", "--yes"]))).unwrap(), "[1");
    assert_eq!(store.contents("/k").await, "=[1]");

    let mut terminal = Terminal::run(store.shell("etcdctl edit /k").env("VISUAL", "sh 'my editor'"), 300);
    terminal.wait_for(&["Write it? [y/N]"]);
    terminal.type_keys(b"y\n");
    terminal.wait_for(&["Changed /k.", "/k`."]);
    assert_eq!(store.contents("/k").await, "=[1");

    store.undo(&terminal.output()).await;
    assert_eq!(store.contents("/k").await, "=[1]");
}

#[tokio::test]
async fn a_value_that_an_editor_would_damage_is_refused() {
    let store = Store::start("edit-refused").await;
    for (value, remedy) in [(SECRET, "kubectl edit"), (b"\xff\0", "etcdctl dump"), (b"a\r\nb\n", "mixed line ends")] {
        let revision = store.put("/k", value).await;
        edit(&store, "/k", r#"echo x >> "$1""#).await.expect(1, &[remedy]);
        assert_eq!(store.revision().await, revision);
    }
}
