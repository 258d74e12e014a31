//! `grep`.

use super::support::{SECRET, Store, numbered};
use serde_json::json;

pub async fn lines(store: &Store) {
    store.put("/g/binary", b"\xffdb.1\0").await;
    store.put("/g/db-1", "").await;
    store.put("/g/text", "a\r\nhost: DB.1\x1b[2J\nport: db.1\r\n").await;
    store.put("/h", "db.1").await;
    let found = async |line: &str| store.run(&format!("grep {line}")).await.expect(0, &[]).stdout.clone();

    assert_eq!(found("db.1 /g/").await, "/g/binary: the binary value matches\n/g/db-1\n/g/text:3:port: db.1\n");
    assert_eq!(found("-i -F db.1 /g/t").await, "/g/text:2:host: DB.1\\x1b[2J\n/g/text:3:port: db.1\n");
    assert_eq!(found(r"-l db\.1$").await, "/g/text\n/h\n");
    assert_eq!(store.run("grep ^db -w json /h").await.json()["lines"], json!([{ "number": 1, "text": "db.1" }]));

    let nothing = store.run("grep absent /g/").await;
    assert_eq!((nothing.code, nothing.stdout + &nothing.stderr), (1, String::new()));
    store.run("grep ( /g/").await.expect(2, &["unclosed group", "--fixed-strings"]);
}

#[tokio::test]
async fn keys_and_lines_are_found_with_the_exit_codes_of_grep() {
    let store = Store::start("grep-lines").await;
    lines(&store).await;
    store.load("--yes", &numbered("/many/", 300, "x")).expect(0, &[]);
    assert_eq!(store.run("grep ^x$ /many/").await.stdout.lines().count(), 300);
}

#[tokio::test]
async fn the_data_of_a_secret_is_searched_only_on_request() {
    let store = Store::start("grep-secrets").await;
    store.put("/secret", SECRET).await;
    store.run("grep password").await.expect(0, &["password: (masked)"]);
    store.run("grep -E password").await.expect(2, &["unknown shorthand flag"]);
    store.run("grep hunter|aHVudGVy").await.expect(1, &[]);
    store.run("grep aHVudGVy --show-secrets").await.expect(0, &["password: aHVudGVy"]);
}
