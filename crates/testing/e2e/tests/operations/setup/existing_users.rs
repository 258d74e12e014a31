//! `add-client` for a user that exists.

use super::clients::expect_json_access;
use super::{Setup, probe};
use proto::etcdserverpb::WatchCreateRequest;
use quorate_client::{Client, Config, Credentials};

#[tokio::test]
async fn a_user_with_further_roles_gets_a_certificate_and_can_have_it_replaced() {
    let setup = Setup::start("existing-roles", 1, "").await;
    setup.admin("etcdctl role add shop; etcdctl role grant-permission shop readwrite /a --prefix").await;
    setup.admin("etcdctl user add app:leaked; etcdctl user grant-role app shop").await;
    for (arguments, text) in [
        ("app --prefix /app/", "--keep-roles"),
        ("app --prefix /other/ --keep-roles", "do not give that access"),
        ("app --root --replace", "do not give that access"),
        ("app --prefix /app/ --read-only --keep-roles", "cannot limit"),
        ("typo --replace", "there is no user"),
        ("root --replace", "rotate"),
    ] {
        setup.refused(&format!("etcdutl cluster add-client {arguments}"), text).await;
    }

    let output = setup.admin("etcdutl cluster add-client app --prefix /app/ --keep-roles").await;
    assert!(output.contains(r#"shop: read and write the keys that begin with "/a""#), "{output}");
    setup.expect_access("app").await;
    let config = Config::to([setup.cluster.members[0].client_url()]).with_tls(setup.tls("cluster/admin"));
    let thief = Client::new(config.with_credentials(Credentials::user("app", "leaked"))).expect("a client");
    let create = WatchCreateRequest { key: "/app/key".into(), ..Default::default() };
    let mut watch = thief.watch_stream(create).await.expect("a stream");
    assert!(watch.recv().await.expect("a response").is_some_and(|it| it.created && !it.canceled));

    setup.admin("mv cluster/app old; etcdutl cluster add-client app --replace").await;
    setup.expect_access("app").await;
    probe::expect_refused(setup.cluster.members[0].client_port, &setup.pair("old"), "revoked").await;
    setup.refused("etcdctl --user app:leaked get /app/key", "authentication failed").await;
    assert!(watch.recv().await.ok().flatten().is_none_or(|it| it.canceled && it.events.is_empty()));

    setup.admin("rm -r cluster/app; etcdutl cluster add-client app --replace --gateway").await;
    expect_json_access(&setup).await;
}

#[tokio::test]
async fn a_user_without_a_password_is_replaced_but_gets_none() {
    let setup = Setup::start("existing-no-password", 1, "").await;
    setup.admin("etcdutl cluster add-client app --prefix /app/; mv cluster/app old").await;
    setup.refused("etcdutl cluster add-client app --replace --gateway", "cannot have a password").await;
    setup.refused("echo secret | etcdctl user passwd app --interactive=false", "cannot get one").await;
    setup.expect_access("../old").await;

    setup.admin("etcdutl cluster add-client app --replace").await;
    setup.expect_access("app").await;
    probe::expect_refused(setup.cluster.members[0].client_port, &setup.pair("old"), "revoked").await;
}
