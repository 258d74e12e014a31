//! Warnings about the certificates of clients.

use super::{Setup, expect_logged, probe};
use testkit::{Member, until};

const WARNING: &str = "a client's certificate expires soon";

/// The value of the metric for the user `billing`.
async fn not_after(member: &Member) -> Option<i64> {
    let page = member.client().metrics().await.expect("the metrics");
    let series = "quorate_tls_client_certificate_not_after_seconds{user=\"billing\"} ";
    page.lines().find_map(|line| line.strip_prefix(series)).map(|it| it.parse::<f64>().expect("a number") as i64)
}

/// Connects to a member as `billing`, and waits until its metric has the end of that certificate.
async fn connect_and_expect_metric(setup: &Setup, number: usize) {
    let (member, pair) = (&setup.cluster.members[number], setup.pair("cluster/billing"));
    probe::open(member.client_port, &pair).await.expect("a connection");
    let end = pair.read().expect("a certificate").1.not_after;
    until("the metric has the end", async || not_after(member).await.filter(|&it| it == end)).await;
}

async fn start(title: &str, count: usize) -> Setup {
    let setup = Setup::start(title, count, "").await;
    setup.admin("etcdutl cluster add-client billing --prefix /app/ --cert-lifetime 3d").await;
    connect_and_expect_metric(&setup, 0).await;
    setup
}

#[tokio::test]
async fn an_expiry_is_announced_across_restarts_until_the_client_uses_a_new_certificate() {
    let mut setup = start("setup-expiry", 1).await;
    expect_logged(&setup.cluster.members[0], &[WARNING, "\"user\":\"billing\""]).await;
    until("it is stored", async || setup.page.try_run("grep billing hosts/m1/tls/clients").await.ok()).await;
    setup.restart().await;
    setup.admin("etcdutl cluster renew cluster/billing --cert-lifetime 365d").await;
    let finding = setup.expect_finding("", "client-certificate").await;
    assert!(finding.contains("billing") && finding.contains("etcdutl cluster renew"), "{finding}");

    connect_and_expect_metric(&setup, 0).await;
    setup.expect_resolved("client-certificate").await;
    let member = &setup.cluster.members[0];

    setup.admin("etcdutl cluster remove-client billing").await;
    until("the series has ended", async || not_after(member).await.is_none().then_some(())).await;

    let log = setup.cluster.members[0].terminate().await.log;
    assert!(
        testkit::log::complete_lines(&log).filter(|line| line.contains(WARNING)).all(|line| line.contains("billing"))
    );
}

#[tokio::test]
async fn a_new_certificate_at_another_member_ends_the_warning() {
    let setup = start("setup-expiry-moved", 2).await;
    let first = &setup.cluster.members[0];
    let old = not_after(first).await;
    setup.admin("etcdutl cluster renew cluster/billing --cert-lifetime 365d").await;
    connect_and_expect_metric(&setup, 1).await;
    setup.expect_resolved("client-certificate").await;
    until("m1 has dropped the old certificate", async || (not_after(first).await != old).then_some(())).await;
}
