//! What the files of a host allow, before and after `remove-member`.

use super::members::{join, start};
use super::{Setup, expect_logged, mint, probe};
use rcgen::{BasicConstraints, CertificateParams, IsCa, SanType};
use socket::Socket;
use std::fs;
use testkit::{TIMEOUT, http1, until};
use tls::{ClientSettings, Pair, Protocol, ServerSettings, Trust};
use tokio::net::TcpListener;

/// Copies all files of a host to a folder in `stolen`. That fails if its member renames one meanwhile.
pub(super) async fn copy_host(setup: &Setup, host: &str, folder: &str) {
    let copy = format!("mkdir -p stolen; cp -rT hosts/{host} stolen/{folder}");
    until("the files are copied", async || setup.page.try_run(&copy).await.ok()).await;
}

/// Each key in the folder `stolen` with its certificate, and what it signs for these subjects: with its chain, without
/// it, and through a further authority.
pub(super) async fn credentials(setup: &Setup, subjects: &[CertificateParams]) -> Vec<Pair> {
    let mut all = Vec::new();
    for file in setup.page.run("grep -rl 'PRIVATE KEY' stolen").await.lines() {
        let signer = Pair { certificate: setup.path(&file.replace("-key", "")), key: setup.path(file) };
        for (number, subject) in subjects.iter().enumerate() {
            let [chained, bare, authority, nested] = ["chained", "bare", "authority", "nested"].map(|kind| {
                let path = |end: &str| setup.path(&format!("{file}.{number}.{kind}.{end}"));
                Pair { certificate: path("crt"), key: path("key") }
            });
            mint::sign(&signer, subject, &chained);
            mint::sign(&signer, subject, &bare);
            let chain = fs::read_to_string(&bare.certificate).expect("it can be read");
            fs::write(&bare.certificate, mint::certificates(&chain)[0]).expect("it can be written");
            let mut further = subject.clone();
            further.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            mint::sign(&signer, &further, &authority);
            mint::sign(&authority, &mint::named("root"), &nested);
            all.extend([chained, bare, nested]);
        }
        all.push(signer);
    }
    all
}

pub(super) async fn expect_all_refused(port: u16, pairs: &[Pair]) {
    for pair in pairs {
        assert!(probe::open(port, pair).await.is_err(), "port {port} accepts {}", pair.certificate.display());
    }
}

#[tokio::test]
async fn the_files_of_a_host_give_no_access_as_a_client_and_none_at_all_after_its_removal() {
    let setup = start("setup-stolen", 3).await;
    setup.cluster.make_leader(0).await;
    setup.admin("etcdutl cluster add-client app --prefix /app/").await;
    copy_host(&setup, "m3", "m3").await;
    let (members, minted) = (&setup.cluster.members[..2], setup.pair("."));
    let other_host = mint::like(&mint::issuer(&setup.path("hosts/m2"), "peer"));
    let [root, app] = ["cluster/admin", "cluster/app"].map(|folder| mint::like(&setup.pair(folder)));
    let mut without_usage = mint::named("root");
    without_usage.extended_key_usages.clear();
    let subjects = [root, app, mint::named("root"), without_usage, other_host.clone()];
    // With the operator's key, the same subjects are accepted.
    for subject in &subjects[..4] {
        mint::sign(&mint::issuer(&setup.path("cluster/admin"), "client"), subject, &minted);
        probe::open(members[0].client_port, &minted).await.expect("a connection");
    }
    let stolen = credentials(&setup, &subjects).await;
    expect_all_refused(members[0].client_port, &stolen).await;

    // The host is a peer until it is revoked, whichever subject it claims.
    members[0].client().member_remove(setup.cluster.id(2).await).await.expect("a removal");
    setup.page.run(&format!("echo {} >cluster/admin/endpoints", members[0].client_url())).await;
    let finding = setup.expect_finding("", "unrevoked-host").await;
    assert!(finding.contains("etcdutl cluster remove-member m3"), "{finding}");
    mint::sign(&mint::issuer(&setup.path("stolen/m3"), "peer"), &other_host, &minted);
    let mut open = Vec::new();
    for member in members {
        open.push(probe::open(member.peer_port, &minted).await.expect("a connection"));
    }

    setup.admin("etcdutl cluster remove-member m3; etcdutl cluster remove-member m3").await;
    for (member, stream) in members.iter().zip(open) {
        probe::expect_closed(stream).await;
        probe::expect_refused(member.peer_port, &minted, "revoked").await;
        expect_logged(member, &["m3", "is revoked"]).await;
    }
    for port in [members[1].client_port, members[1].peer_port] {
        expect_all_refused(port, &stolen).await;
    }
    setup.expect_resolved("unrevoked-host").await;
    setup.expect_access("app").await;

    setup.admin("etcdctl user delete app").await;
    let read = "cksum cluster/m3/authority/*.pem cluster/app/*.pem";
    let before = setup.admin(read).await;
    for command in ["renew", "rotate"] {
        let output = setup.admin(&format!("etcdutl cluster {command}")).await;
        assert!(["m3", "app"].iter().all(|it| output.contains(&format!("{it} is skipped, because"))), "{output}");
    }
    assert_eq!(setup.admin(read).await, before);
}

/// Whether a client with this trust accepts a server with this certificate as `name`.
async fn can_serve(pair: &Pair, name: &str, trust: Trust) -> bool {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let dialled = http1::connect(listener.local_addr().expect("an address").port()).await.expect("a connection");
    let (accepted, _) = listener.accept().await.expect("a connection");
    let settings =
        ServerSettings { pair: pair.clone(), clients: None, protocol: Protocol::default(), alpn_protocols: Vec::new() };
    let server = tls::Server::new(settings).expect("the files are valid");
    let client = tls::Client::new(ClientSettings { servers: Some(trust), ..Default::default() }).expect("a client");
    let (_accepted, connected) = tokio::join!(
        server.accept(Socket::Tcp(accepted), TIMEOUT),
        client.connect(Socket::Tcp(dialled), name, TIMEOUT)
    );
    connected.is_ok()
}

#[tokio::test]
async fn a_host_cannot_serve_under_the_name_of_another() {
    expect_only_own_names("", &["peer"]).await;
    expect_only_own_names("--cert-lifetime 1y", &["peer", "client"]).await;
}

/// With these flags of `init`, a host can sign for these ports.
async fn expect_only_own_names(flags: &str, signs_for: &[&str]) {
    // No member starts, and these names are only compared.
    let names = ["192.0.2.1", "m2.example.test", "192.0.2.3", "m4.example.test"];
    let setup = Setup::plan("setup-impostor", &names, flags).await;
    let minted = setup.pair(".");
    for (host, own) in [("hosts/m1", names[0]), ("hosts/m2", names[1])] {
        for (side, name) in ["client", "peer"].into_iter().flat_map(|side| names.map(|name| (side, name))) {
            let mut subject = mint::named("member");
            let dns = |_| SanType::DnsName(name.try_into().expect("a name"));
            subject.subject_alt_names = vec![name.parse().map_or_else(dns, SanType::IpAddress)];
            mint::sign(&mint::issuer(&setup.path(host), side), &subject, &minted);
            let authorities = Some(setup.path(&format!("hosts/m3/authority/{side}-ca.pem")));
            let is_accepted = can_serve(&minted, name, Trust { authorities, ..Trust::default() }).await;
            assert_eq!(is_accepted, name == own && signs_for.contains(&side), "{host} as {name} on the {side} port");
        }
    }
}

#[tokio::test]
async fn a_new_host_revokes_an_earlier_one_of_its_name_and_is_removed_with_one_command() {
    let mut setup = start("setup-same-host", 2).await;
    setup.cluster.make_leader(0).await;
    let (port, earlier) = (setup.cluster.members[0].peer_port, setup.pair("."));
    setup.page.run("cp hosts/m2/tls/peer.pem cert.pem; cp hosts/m2/tls/peer-key.pem key.pem").await;
    setup.cluster.members[0].client().member_remove(setup.cluster.id(1).await).await.expect("a removal");
    setup.cluster.members[1].crash();
    let address = setup.cluster.members[1].endpoint();
    setup.admin(&format!("rm -r cluster/m2 hosts/m2; etcdutl cluster add-member m2={address}")).await;
    setup.install(1);
    join(&mut setup, 1).await;
    probe::expect_refused(port, &earlier, "revoked").await;

    setup.admin("etcdutl cluster remove-member m2").await;
    assert_eq!(setup.admin("etcdctl member list").await.lines().count(), 1);
    probe::expect_refused(port, &super::pair_of(setup.peer_tls(1)), "revoked").await;
}

#[tokio::test]
async fn a_removal_with_etcdctl_names_the_command_that_revokes_the_host() {
    let setup = Setup::start("revoke-advice", 3, "").await;
    setup.cluster.make_leader(0).await;

    // A member refuses a removal until it has been connected for some seconds.
    let remove = async || setup.page.try_run(". cluster/admin/env; etcdctl member remove m3").await.ok();
    let output = testkit::until("the removal", remove).await;
    let advised = output.split('`').nth(1).expect("a command");
    assert_eq!(advised, "etcdutl cluster remove-member m3");

    setup.admin(advised).await;
    assert!(setup.admin("etcdctl role list").await.contains("quorate/revoked/"));
}
