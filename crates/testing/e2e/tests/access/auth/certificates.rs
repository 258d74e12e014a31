//! With `--client-cert-auth`, the common name of a client's certificate is its user name.

use super::fixture::{Fixture, ours};
use super::session::{Refusal, put, range};
use proto::authpb::UserAddOptions;
use proto::authpb::permission::Type;
use proto::etcdserverpb::AuthUserAddRequest;
use proto::methods::path;
use quorate_client::{Client, Config, Credentials, Tls};
use socket::Socket;
use testkit::certificates::client_tls;
use testkit::{TIMEOUT, http1, v2};
use tls::{Authority, ClientSettings};

const MEMBER_LIST: &str = "/v3/cluster/member/list";

/// One member whose client port accepts both plain text and TLS.
struct Secured {
    fixture: Fixture,
    authority: Authority,
    url: String,
}

impl Secured {
    async fn start(title: &str, flags: &[&str]) -> Secured {
        let mut fixture = Fixture::plan(title, ours(1), flags);
        let authority = Authority::new(&fixture.cluster.directory, "test authority").expect("an authority");
        // No client may inherit the permissions of the member's own name.
        let pair = authority.sign("root", &["127.0.0.1".to_owned()]).expect("a certificate");
        let member = &mut fixture.cluster.members[0];
        let url = format!("https://127.0.0.1:{}", member.client_port);
        member.flags(&[
            &format!("--listen-client-urls={},{url}", member.client_url()),
            &format!("--cert-file={}", pair.certificate.display()),
            &format!("--key-file={}", pair.key.display()),
            &format!("--trusted-ca-file={}", authority.certificate().display()),
        ]);
        fixture.start_all().await;
        fixture.set_up().await;
        Secured { fixture, authority, url }
    }

    /// Writes and reads a key with a certificate for this common name. Both must have the same result.
    async fn access(&self, common_name: &str, token: Option<&str>, name: &str) -> Result<(), Refusal> {
        let pair = Some(self.authority.sign(common_name, &[]).expect("a certificate"));
        let mut config = Config::to([&self.url]);
        config.timeout = Some(TIMEOUT);
        config.tls = Some(match pair {
            Some(pair) => client_tls(self.authority.certificate(), &pair),
            None => Tls::default().with_authorities(self.authority.certificate()),
        });
        config.credentials = token.map(|token| Credentials::Token(token.into()));
        let client = Client::new(config).expect("a client");
        let written = client.put(put(name)).await.map(drop);
        assert_eq!(client.range(range(name)).await.map(drop), written);
        written.map_err(|error| Refusal::of(error.code().expect("a status"), &error.to_string()))
    }

    /// Posts to the gateway with a certificate for this common name.
    async fn post(&self, common_name: &str, path: &str, headers: &[(&str, &str)]) -> http1::Answer {
        self.send(common_name, http1::request("POST", path, headers, r#"{"key":"YQ==","linearizable":true}"#)).await
    }

    async fn send(&self, common_name: &str, request: http::Request<bytes::Bytes>) -> http1::Answer {
        let pair = Some(self.authority.sign(common_name, &[]).expect("a certificate"));
        let client = tls::Client::new(ClientSettings { pair, ..ClientSettings::default() }).expect("readable files");
        let socket = http1::connect(self.fixture.cluster.members[0].client_port).await.expect("the member listens");
        let stream = client.connect(Socket::Tcp(socket), "127.0.0.1", TIMEOUT).await.expect("a handshake");
        http1::send(stream, request).await.expect("a response")
    }
}

#[tokio::test]
async fn the_common_name_is_the_user_unless_there_is_a_token() {
    let secured = Secured::start("common-name", &["--client-cert-auth"]).await;
    let root = secured.fixture.log_in(0, "root").await;
    assert_eq!(secured.access("alice", None, "alice/key").await, Ok(()));
    assert_eq!(secured.access("alice", None, "other/key").await, Err(Refusal::Denied));
    assert_eq!(secured.access("alice", Some(root.token()), "other/key").await, Ok(()));
    assert_eq!(secured.access("alice", Some("unknown.1"), "alice/key").await, Err(Refusal::InvalidToken));

    assert_eq!(secured.access("service", None, "alice/key").await, Err(Refusal::Denied));
    let options = Some(UserAddOptions { no_password: true });
    root.change(path::USER_ADD, AuthUserAddRequest { name: "service".into(), options, ..Default::default() }).await;
    root.grant_role("service", "alice").await;
    assert_eq!(secured.access("service", None, "alice/key").await, Ok(()));
    root.delete_user("service").await;
    assert_eq!(secured.access("service", None, "alice/key").await, Err(Refusal::Denied));
    secured.fixture.finish().await;
}

#[tokio::test]
async fn the_common_name_is_ignored_without_client_cert_auth() {
    let secured = Secured::start("no-common-name", &[]).await;
    assert_eq!(secured.access("alice", None, "alice/key").await, Err(Refusal::NoUser));
    assert_eq!(secured.post("", MEMBER_LIST, &[]).await.status, 400);
    secured.fixture.finish().await;
}

#[tokio::test]
async fn the_gateway_refuses_a_common_name() {
    let secured = Secured::start("gateway-common-name", &["--client-cert-auth"]).await;
    let answer = secured.post("alice", "/v3/maintenance/status", &[]).await;
    let expected = "CommonName of client sending a request against gateway will be ignored and not used as expected";
    assert_eq!((answer.status.as_u16(), answer.text().trim_end()), (400, expected));
    secured.fixture.finish().await;
}

/// Patroni asks for the list before it logs in.
#[tokio::test]
async fn at_the_gateway_a_certificate_allows_only_the_member_list() {
    let secured = Secured::start("gateway-member-list", &["--client-cert-auth"]).await;
    assert_eq!(secured.post("", MEMBER_LIST, &[]).await.json()["members"][0]["name"], "m1");
    assert_eq!(secured.post("", MEMBER_LIST, &[("authorization", "unknown.1")]).await.status, 401);
    for path in ["/v3/kv/range", "/v3/kv/put", "/v3/maintenance/alarm", "/v3/lease/grant", "/v3/auth/user/list"] {
        let answer = secured.post("", path, &[]).await;
        assert_eq!(answer.json()["message"], "etcdserver: user name is empty", "{path}");
    }
    let without_tls = http1::post(secured.fixture.cluster.members[0].client_port, MEMBER_LIST, "").await;
    assert_eq!(without_tls.status, 400);
    secured.fixture.finish().await;
}

#[tokio::test]
async fn the_common_name_is_the_user_of_api_version_2() {
    let secured = Secured::start("v2-common-name", &["--client-cert-auth", v2::ENABLE]).await;
    super::v2::grant(&secured.fixture.log_in(0, "root").await, Type::Readwrite, "/own/").await;
    assert_eq!(secured.send("alice", v2::request("PUT /own/a", &[])).await.status, 201);
    assert_eq!(secured.send("alice", v2::request("PUT /other", &[])).await.status, 401);
    assert_eq!(secured.send("alice", v2::request("PUT /own/a", &[("authorization", "Basic ?")])).await.status, 401);
    secured.fixture.finish().await;
}
