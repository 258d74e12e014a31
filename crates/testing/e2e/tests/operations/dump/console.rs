//! The console reads and writes the same files.

use super::support::Store;
use crate::inspect::support::enable_auth;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use testkit::http1::{self, request};
use testkit::our_program;

fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

#[tokio::test]
async fn files_are_converted_for_those_who_may_read_a_key() {
    let store = Store::of("dump-console", our_program(), &["--enable-console"]).await;
    store.put("/own/a", "010").await;
    store.put_leased("/own/b", "x").await;
    let yaml = store.run("dump /own/ --leased").await.stdout;
    let json = store.run("dump /own/ --leased -w json").await.stdout;

    enable_auth(store.member()).await;
    let post = async |path: &str, token: &str, body: Value| {
        let headers = [("x-quorate-console", "1"), ("authorization", token)];
        let headers = &headers[..1 + usize::from(!token.is_empty())];
        let path = format!("/console/api/{path}");
        http1::ask(store.member().client_port, request("POST", &path, headers, body.to_string())).await
    };
    let login = post("v3/auth/authenticate", "", json!({ "name": "friend", "password": "f" })).await.json();
    let token = login["token"].as_str().expect("a token");
    let own = base64("/own/");

    let a = json!({ "key": base64("/own/a"), "value": base64("010") });
    let b = json!({ "key": base64("/own/b"), "value": base64("x"), "leased": true });
    let download =
        |format: &str, entries: Value| json!({ "key": own, "prefix": own, "format": format, "entries": entries });
    assert_eq!(post("write-file", token, download("yaml", json!([b, a]))).await.json()["text"], yaml);
    assert_eq!(post("write-file", token, download("json", json!([a, b]))).await.json()["text"], json);
    for invalid in [json!([a, a]), json!([{ "key": base64("/other") }])] {
        assert_eq!(post("write-file", token, download("yaml", invalid)).await.status, 400);
    }

    let upload =
        async |key: &str, text: &str| post("read-file", token, json!({ "key": key, "file": base64(text) })).await;
    let entries = json!([
        { "key": base64("/own/a"), "value": base64("010"), "leased": false, "line": 3 },
        { "key": base64("/own/b"), "value": base64("x"), "leased": true, "line": 5 },
    ]);
    let expected = json!({ "prefix": own, "covered_prefix": own, "incomplete": null, "entries": entries });
    assert_eq!(upload(&own, &yaml).await.json(), expected);
    assert!(upload(&own, "keys:\n  a: 1\n").await.json()["incomplete"].as_str().unwrap().contains("complete: true"));
    assert_eq!(upload(&own, "keys:\n  a: 1\n  a: 2\n").await.json()["error"]["line"], 3);
    assert_eq!(upload(&base64("/other"), &yaml).await.json()["message"], "etcdserver: permission denied");
}
