//! The console writes the same files, and plans with the same code.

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
async fn files_are_written_and_planned_as_the_caller() {
    let store = Store::of("dump-console", our_program(), &["--enable-console"]).await;
    store.put("/own/a", "010").await;
    store.put_leased("/own/b", "x").await;
    let yaml = store.run("dump /own/ --leased").await.stdout;
    let json = store.run("dump /own/ --leased -w json").await.stdout;

    enable_auth(store.member()).await;
    let post = async |path: &str, token: &str, body: String| {
        let headers = [("x-quorate-console", "1"), ("authorization", token)];
        let headers = &headers[..1 + usize::from(!token.is_empty())];
        let path = format!("/console/api/{path}");
        http1::ask(store.member().client_port, request("POST", &path, headers, body)).await
    };
    let login = post("v3/auth/authenticate", "", json!({ "name": "friend", "password": "f" }).to_string()).await.json();
    let token = login["token"].as_str().expect("a token");
    let own = base64("/own/");

    let a = json!({ "key": base64("/own/a"), "value": base64("010") });
    let b = json!({ "key": base64("/own/b"), "value": base64("x"), "leased": true });
    let download = |format: &str, entries: Value| {
        json!({ "key": own, "prefix": own, "format": format, "entries": entries }).to_string()
    };
    assert_eq!(post("write-file", token, download("yaml", json!([b, a]))).await.json()["text"], yaml);
    assert_eq!(post("write-file", token, download("json", json!([a, b]))).await.json()["text"], json);
    for invalid in [json!([a, a]), json!([{ "key": base64("/other") }])] {
        assert_eq!(post("write-file", token, download("yaml", invalid)).await.status, 400);
    }

    let escapes = json!([{ "key": base64("/own/a"), "value": base64(&"\x1b".repeat(2_000_000)) }]);
    assert_eq!(post("write-file", token, download("json", escapes)).await.status, 400);

    let load =
        async |key: &str, text: &str| post("load", token, format!("{}{text}", json!({ "key": key }))).await.json();
    let plan = load(&own, &yaml.replace("010", "011")).await;
    assert_eq!((&plan["prefix"], &plan["unchanged"]), (&json!(own), &json!(1)), "{plan}");
    assert_eq!(load(&base64("/other"), &yaml).await["message"], "etcdserver: permission denied");
    let owned =
        "keys:\n  /own/pod: '{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"metadata\":{\"ownerReferences\":[{}]}}'\n";
    for (file, refusal) in [
        ("keys:\n  a: 1\n  a: 2\n", "line 3"),
        ("keys:\n  /secret/a: 1\n", "permission denied"),
        (owned, "gets the owner"),
    ] {
        let refused = load(&own, file).await;
        assert!(refused["refusal"].as_str().unwrap().contains(refusal), "{refused}");
    }

    let options = json!({ "key": own, "destination": base64(&format!("/own/{}/", "x".repeat(10_000))) });
    let widened = post("load", token, format!("{options}{}", super::support::numbered("/a/", 4000, "x"))).await.json();
    assert!(widened["refusal"].as_str().unwrap().contains("too large for the console"), "{widened}");

    // The record is in the format of etcdctl.
    let txn = &plan["txns"][0];
    let written = post("v3/kv/txn", token, txn["request"].to_string()).await.json();
    let lines = [&plan["record"], &txn["sent"], &written["header"]["revision"]].map(|text| text.as_str().unwrap());
    let record = format!("{}{}applied {}\n", lines[0], lines[1], lines[2]);
    let undo = async |record: &str| post("undo", token, format!("{}{record}", json!({ "key": own }))).await.json();
    assert_eq!(undo(&record).await["txns"][0]["request"]["success"][0]["request_put"]["value"], base64("010"));
    let wider = undo(&record.replace("key L293bi9h", "prefix Lw==")).await;
    assert_eq!(wider["refusal"], "etcdserver: permission denied");

    std::fs::write(store.path("record"), record).unwrap();
    store.run("--user=friend:f revert --yes --record record").await.expect(0, &["  + 010"]);
}
