//! etcd's own programs with the issued certificates.

use super::clients::expect_json_access;
use super::{Setup, expect_logged, mint, probe};
use rustix::process::Signal;
use testkit::{etcd_3_5, etcd_3_7};

#[tokio::test]
async fn etcdctl_accepts_the_certificates_throughout_a_rotation() {
    let setup = Setup::start("setup-real-etcdctl", 1, "").await;
    setup
        .throughout_a_rotation(async |folder| {
            for etcdctl in [etcd_3_5("etcdctl"), etcd_3_7("etcdctl")] {
                let put = setup.try_as(folder, &format!("{} put /app/key value", etcdctl.display())).await;
                assert_eq!(put.as_deref(), Ok("OK\n"), "{folder}");
            }
        })
        .await;
}

#[tokio::test]
async fn etcd_takes_over_the_folders_one_by_one() {
    take_over("", "unknown authority").await;
    // Go applies the usage of a host's authority to the certificates below it.
    take_over("--cert-lifetime 1y", "incompatible key usage").await;
}

/// `flags` are those of `init`. etcd logs `refusal_of_host` for a client's certificate that a host has signed.
async fn take_over(flags: &str, refusal_of_host: &str) {
    let mut setup = Setup::start("setup-way-back", 3, flags).await;
    let prepare = "etcdutl cluster add-client app --prefix /app/ --gateway
        etcdutl cluster add-client gone --prefix /gone/; etcdutl cluster remove-client gone
        etcdutl cluster renew --for-etcd";
    setup.admin(prepare).await;
    for number in 0..3 {
        let member = &mut setup.cluster.members[number];
        member.signal(Signal::TERM);
        member.ended().await;
        setup
            .page
            .run(&format!("etcdutl export --data-dir hosts/{0}/data; cp -r cluster/{0}/tls hosts/{0}", member.name))
            .await;
        member.program = etcd_3_7("etcd");
        member.arguments[1] = "etcd.yaml".to_owned();
        member.working_directory = member.data.parent().map(Into::into);
        setup.start_all().await;
        let put = setup.try_as("app", &format!("etcdctl put /app/{number} value")).await;
        assert_eq!(put.as_deref(), Ok("OK\n"));
    }
    assert_eq!(setup.cluster.client().kv().get_prefix("/app/").await.expect("a range").len(), 3);
    let refusal = setup.try_as("app", "etcdctl put other value").await.expect_err("authentication is enabled");
    assert!(refusal.contains("permission denied"), "{refusal}");
    expect_json_access(&setup).await;
    assert!(setup.admin("etcdctl role list").await.contains("quorate/revoked/client/gone/"));

    let (member, minted) = (&setup.cluster.members[0], setup.pair("."));
    mint::client(&setup.path("hosts/m1"), "root", &minted);
    assert!(probe::open(member.client_port, &minted).await.is_err());
    expect_logged(member, &[refusal_of_host]).await;
}
