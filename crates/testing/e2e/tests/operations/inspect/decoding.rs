//! Kubernetes objects in `get --decode`, `history`, `diff`, `revert` and the API of the console. The program `install`
//! compares them with a real API server.

use super::support::{command, enable_auth, etcdctl, start};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::json;
use testkit::http1::{self, request};
use testkit::{our_program, put};

const POD: &[u8] = include_bytes!("../../../../../base/k8s/testdata/pod.pb");
const SECRET: &[u8] = include_bytes!("../../../../../base/k8s/testdata/secret.pb");

/// Replaces the last occurrence by a text of the same length.
fn replaced(value: &[u8], old: &str, new: &str) -> Vec<u8> {
    let at = value.windows(old.len()).rposition(|window| window == old.as_bytes()).expect("the value has the text");
    [&value[..at], new.as_bytes(), &value[at + old.len()..]].concat()
}

#[tokio::test]
async fn objects_are_shown_as_yaml_and_scripts_get_their_bytes() {
    let cluster = start("decoding", vec![our_program()], &[]).await;
    let (member, client) = (&cluster.members[0], cluster.client());
    let stdout = async |line: &str| etcdctl(member, line).await.expect(0, &[]).stdout.clone();
    let newer = replaced(POD, "postgres", "pgsql:18");
    put(&client, "/pod", POD).await;
    put(&client, "/pod", &newer).await;
    put(&client, "/pod", replaced(&newer, "kube-controller-manager", "some-controller-manager")).await;

    let changed = "  @ .spec.containers[0]\n  -   - image: postgres\n  +   - image: pgsql:18\n";
    assert_eq!(stdout("diff / --from 2").await, format!("changed /pod\n{changed}1 change from revision 2 to 4.\n"));
    let history = stdout("history /pod").await;
    let versions = format!(
        "Pod shop/database-0\n\nrevision 4\n  (only managedFields or the encoding differ)\n\n\
         revision 3\n{changed}\nrevision 2\n  + apiVersion: v1\n  + kind: Pod\n"
    );
    assert!(history.contains(&versions), "{history}");
    assert!(stdout("diff / --from 3 --show-managed-fields").await.contains("+     manager: some-controller-manager\n"));

    assert!(stdout("get /pod --decode").await.starts_with("/pod\napiVersion: v1\nkind: Pod\nmetadata:\n"));
    let plain = testkit::command::run(&mut command(member, "get /pod --rev 2 --print-value-only"), b"");
    assert_eq!(plain.stdout, [POD, b"\n"].concat());
    let json = etcdctl(member, "diff / --from 2 --to 3 -w json").await.json();
    assert_eq!(json["changes"][0]["after"]["value"], BASE64_STANDARD.encode(&newer));
    let json = etcdctl(member, "history /pod -w json").await.json();
    assert_eq!(json["versions"][2]["kv"]["value"], BASE64_STANDARD.encode(POD));
    etcdctl(member, "get /pod --decode -w json").await.expect(128, &["--decode is only for `--write-out=simple`"]);
    etcdctl(member, "get /pod --show-secrets").await.expect(128, &["--show-secrets needs --decode"]);

    put(&client, "/other/a", "k8s:enc:aesgcm:v1:key1:one").await;
    put(&client, "/other/a", "k8s:enc:aesgcm:v1:key1:two").await;
    put(&client, "/other/b", "k8s\0damaged").await;
    let named = "# encrypted by Kubernetes with the provider aesgcm and the key key1\n";
    assert_eq!(stdout("get /other/ --prefix --decode").await, format!("/other/a\n{named}/other/b\nk8s\0damaged\n"));
    assert_eq!(stdout("get /other/ --prefix --decode --print-value-only").await, format!("{named}---\nk8s\0damaged\n"));
    assert!(stdout("diff /other/a --from 5").await.starts_with(&format!("changed /other/a\n    {named}")));
}

#[tokio::test]
async fn secrets_are_masked_until_asked_for() {
    let cluster = start("decoding-secrets", vec![our_program()], &[]).await;
    let (member, client) = (&cluster.members[0], cluster.client());
    put(&client, "/secret", SECRET).await;
    put(&client, "/secret", replaced(SECRET, "hunter2", "hunter3")).await;
    let changed = "  @ .data\n  -   password: (masked)\n  +   password: (masked, changed)\n";
    for (line, expected) in [
        ("get /secret --decode", "  password: (masked)\n"),
        ("history /secret", changed),
        ("diff / --from 2", changed),
        ("revert /secret --dry-run", changed),
    ] {
        let masked = etcdctl(member, line).await.stdout;
        assert!(masked.contains(expected) && !masked.contains("hunter") && !masked.contains("aHVudGVy"), "{masked}");
        etcdctl(member, &format!("{line} --show-secrets")).await.expect(0, &["password: aHVudGVyMw=="]);
    }
}

#[tokio::test]
async fn the_console_decodes_only_for_those_who_may_read_the_key() {
    let cluster = start("decoding-console", vec![our_program()], &["--enable-console", "--bcrypt-cost=4"]).await;
    let member = &cluster.members[0];
    let post = async |path, token: &str, body: &str| {
        let headers = [("x-quorate-console", "1"), ("authorization", token)];
        http1::ask(member.client_port, request("POST", path, &headers[..1 + usize::from(!token.is_empty())], body))
            .await
    };
    let path = "/console/api/decode";
    let body =
        |key: &str| json!({"key": BASE64_STANDARD.encode(key), "value": BASE64_STANDARD.encode(SECRET)}).to_string();
    assert_eq!(http1::ask(member.client_port, request("POST", path, &[], body("/a"))).await.status, 403);
    for invalid in ["", "{}", r#"{"key":"YQ==","value":"?"}"#, r#"{"key":"YQ==","show_secret":true}"#] {
        assert_eq!(post(path, "", invalid).await.status, 400, "{invalid}");
    }

    enable_auth(member).await;
    let login = post("/console/api/v3/auth/authenticate", "", r#"{"name":"friend","password":"f"}"#).await.json();
    let token = login["token"].as_str().expect("a token");
    assert_eq!(post(path, "", &body("/own/a")).await.json()["message"], "etcdserver: user name is empty");
    assert_eq!(post(path, token, &body("/a")).await.json()["message"], "etcdserver: permission denied");
    let answer = post(path, token, &body("/own/a")).await;
    assert!(answer.text().contains("password: (masked)") && !answer.text().contains("hunter"), "{answer:?}");
}
