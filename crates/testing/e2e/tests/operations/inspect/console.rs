//! The files and the API of the console, as a browser requests them. `console/tests` drives its pages.

use super::support::{PATIENT, enable_auth, etcdctl, start};
use quorate_client::internal::Connector;
use testkit::certificates::{Certificates, client_tls};
use testkit::http1::{self, request};
use testkit::{Cluster, Member, Ports, TIMEOUT, new_directory, our_program};

const MARKER: (&str, &str) = ("x-quorate-console", "1");
/// A put of the key `/own/a`, and of `/a`.
const OWN: &str = r#"{"key":"L293bi9h"}"#;
const OTHER: &str = r#"{"key":"L2E="}"#;
const PUT: &str = "/console/api/v3/kv/put";

#[tokio::test]
async fn the_console_needs_its_flag_and_serves_only_its_own_pages() {
    let mut cluster = start("console", vec![our_program()], &[]).await;
    let port = cluster.members[0].client_port;
    for answer in [http1::get(port, "/console/").await, http1::ask(port, request("POST", PUT, &[MARKER], OWN)).await] {
        assert!(answer.status == 404 && answer.text().contains("--enable-console"), "{answer:?}");
    }
    cluster.members[0].crash();
    cluster.members[0].flags(&["--enable-console", "--enable-grpc-gateway=false"]);
    cluster.start_all();
    cluster.leader().await;

    assert_eq!(http1::get(port, "/console").await.header("location"), "/console/");
    let page = http1::get(port, "/console/").await;
    assert!(page.text().contains("<title>") && page.header("content-type").starts_with("text/html"));
    assert!(page.header("content-security-policy").starts_with("default-src 'none'; script-src 'self';"));
    assert_eq!(http1::get(port, "/console/../Cargo.toml").await.status, 404);
    for (method, headers, status) in [
        ("POST", &[MARKER][..], 200),
        ("POST", &[MARKER, ("origin", "http://localhost")], 200),
        // A proxy has changed the host.
        ("POST", &[MARKER, ("origin", "https://proxy"), ("sec-fetch-site", "same-origin")], 200),
        ("POST", &[], 403),
        ("POST", &[MARKER, ("origin", "http://localhost:8080")], 403),
        ("POST", &[MARKER, ("origin", "null")], 403),
        ("POST", &[MARKER, ("sec-fetch-site", "same-site")], 403),
        ("OPTIONS", &[("origin", "http://other"), ("access-control-request-headers", MARKER.0)], 403),
    ] {
        let answer = http1::ask(port, request(method, PUT, headers, OWN)).await;
        assert_eq!((answer.status.as_u16(), answer.header("access-control-allow-origin")), (status, ""), "{headers:?}");
    }
    assert_eq!(testkit::appears(&cluster.client(), "/own/a").await.version, 3);
}

#[tokio::test]
async fn a_certificate_names_the_user_and_no_other_site_can_use_it() {
    let (directory, ports) = (new_directory("console-tls"), Ports::reserve());
    let files = Certificates::make(&directory);
    // Its common name is `friend`.
    let tls = client_tls(&files.authority, &files.good);
    let members = Member::initial_members(vec![our_program()], &directory, &ports, Some(&tls));
    let mut cluster = Cluster { directory, members, ports };
    cluster.members[0].disable_syncs();
    cluster.members[0].add_mutual_tls_flags(&files.authority, &files.member);
    cluster.members[0].flags(&["--enable-console", "--enable-v2", "--bcrypt-cost=4"]);
    cluster.start_all();
    cluster.leader().await;
    let member = &cluster.members[0];
    let connector = Connector::new(&member.client_url(), Some(&tls), TIMEOUT).expect("the files are valid");
    let ask = async |method, path, headers: &[(&str, &str)], body| {
        let stream = connector.connect().await.expect("a connection");
        http1::send(stream, request(method, path, headers, body)).await.expect("a response")
    };

    let foreign = [("origin", "https://other")];
    for (method, path) in
        [("POST", "/v3/kv/put"), ("POST", "/v3beta/kv/put"), ("POST", "/v2/keys/a"), ("GET", "/v3/watch")]
    {
        assert_eq!(ask(method, path, &foreign, OTHER).await.status, 403, "{path}");
    }
    assert_eq!(ask("GET", "/v2/keys/", &[("sec-fetch-site", "cross-site")], "").await.status, 403);
    assert_eq!(ask("GET", "/console/", &[("sec-fetch-site", "cross-site")], "").await.status, 200, "a link works");
    assert_eq!(ask("POST", "/v3/kv/put", &[], OWN).await.status, 200, "programs send no origin");
    assert_eq!(etcdctl(member, &format!("get /a {PATIENT}")).await.expect(0, &[]).stdout, "");

    enable_auth(member).await;
    let browser = [MARKER, ("sec-fetch-site", "same-origin")];
    for path in [PUT, "/console/api/v3/kv/range", "/console/api/v3/inspect/survey", "/console/api/decode"] {
        let answer = ask("POST", path, &browser, if path.ends_with("/survey") { "{}" } else { OWN }).await;
        assert!(answer.text().contains("user name is empty"), "a proxy can send this to {path}: {answer:?}");
    }

    for line in ["role add quorate-console", "user grant-role friend quorate-console"] {
        etcdctl(member, &format!("{line} --user=root:r {PATIENT}")).await.expect(0, &[]);
    }
    assert_eq!(ask("POST", "/console/api/v3/inspect/survey", &[MARKER], "{}").await.json()["user"], "friend");
    assert_eq!(ask("POST", PUT, &[MARKER], OWN).await.status, 200);
    let proxied = ask("POST", PUT, &[MARKER, ("x-forwarded-for", "127.0.0.9")], OWN).await;
    assert_eq!(proxied.json()["message"], "etcdserver: user name is empty");
    assert_eq!(ask("POST", PUT, &[MARKER], OTHER).await.json()["message"], "etcdserver: permission denied");
    assert_eq!(ask("POST", "/v3/kv/put", &[], OWN).await.status, 400, "etcd's gateway still ignores the name");
}

#[tokio::test]
async fn another_site_cannot_use_a_certificate_at_a_member_without_the_console() {
    for (flags, listed) in [(&[][..], 403), (&["--cors=https://listed:443"], 200)] {
        let (cluster, files) = super::operator::secured("site-tls", vec![our_program()], flags).await;
        let tls = client_tls(&files.authority, &files.good);
        let connector = Connector::new(&cluster.members[0].client_url(), Some(&tls), TIMEOUT).expect("valid files");
        let status = async |method, path, origin| {
            let stream = connector.connect().await.expect("a connection");
            http1::send(stream, request(method, path, &[("origin", origin)], OWN)).await.expect("a response").status
        };

        assert_eq!(status("POST", "/v3/kv/put", "https://other").await, 403);
        assert_eq!(status("GET", "/version", "https://other").await, 403);
        assert_eq!(status("GET", "/version", "https://listed").await, listed);
    }
}
