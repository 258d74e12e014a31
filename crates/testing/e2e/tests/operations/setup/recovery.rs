//! The steps of repair.md that continue a cluster with one of its members.

use super::Setup;
use testkit::{damage, until};

const MAJORITY: &str = "The majority is lost";

/// Repeats the operator's commands until they succeed.
async fn eventually(setup: &Setup, commands: &str) -> String {
    until(commands, async || setup.try_as("admin", commands).await.ok()).await
}

/// Steps 2 and 3, with m1 at this client URL.
async fn force(setup: &mut Setup, url: &str) {
    setup.configure(0, &format!("{}\n", setup.page.inline(MAJORITY, "force-new-cluster")[0]));
    setup.cluster.members[0].start();
    assert_eq!(eventually(setup, &format!("etcdctl --endpoints {url} member list")).await.lines().count(), 1);
    setup.page.run("sed -i /^force-new/d hosts/m1/etcd.yaml").await;
    setup.cluster.members[0].terminate().await;
    setup.cluster.members[0].start();
}

/// Step 4 for m3. Returns the keys that it has as a voter.
async fn add_again(setup: &mut Setup, url: &str) -> String {
    setup.page.run("mv hosts/m3/data hosts/m3/old").await;
    eventually(setup, &format!("{} --endpoints {url}", setup.page.commands(MAJORITY)[0].trim_end())).await;
    setup.cluster.members[2].start();
    eventually(setup, "etcdctl --endpoints https://10.0.0.3:2379 get '' --prefix --keys-only 2>/dev/null").await
}

#[tokio::test]
async fn the_survivor_continues_at_a_new_address() {
    let mut setup = Setup::start("recovery-moved", 3, "").await;
    setup.admin("etcdutl cluster add-client app --prefix /app/; etcdctl put kept value").await;
    setup.cluster.wait_until_consistent().await;
    let id = setup.cluster.members[0].status().await.and_then(|status| status.header).expect("a header").member_id;
    setup.cluster.kill_all();

    setup.admin("etcdutl cluster renew cluster/m1 --add-name 127.0.0.2; cp -r cluster/m1/authority hosts/m1").await;
    let ports = [setup.cluster.members[0].client_port, setup.cluster.members[0].peer_port];
    for port in ports {
        setup.page.run(&format!("sed -i s/127.0.0.1:{port}/127.0.0.2:{port}/g {{hosts,cluster}}/m?/etcd.yaml")).await;
    }
    let [url, peer_url] = ports.map(|port| format!("https://127.0.0.2:{port}"));
    force(&mut setup, &url).await;
    let update = setup.page.inline("Recover on another host", "etcdctl member update").remove(0);
    let update = update.replace("ID", &format!("{id:x}")).replace("https://10.0.0.9:2380", &peer_url);
    eventually(&setup, &format!("{update} --endpoints {url}")).await;
    assert_eq!(add_again(&mut setup, &url).await, "kept\n\n");

    assert!(setup.admin("etcdutl cluster renew >/dev/null; cat cluster/app/endpoints").await.contains(&url));
    setup.expect_access("app").await;
}

#[tokio::test]
async fn images_from_different_moments_return_as_one_cluster_with_the_newest_data() {
    let mut setup = Setup::start("recovery-images", 3, "").await;
    for member in setup.cluster.members.iter().rev() {
        setup.admin(&format!("etcdctl put before-{} value", member.name)).await;
        setup.cluster.wait_until_consistent().await;
        member.pause();
        damage::copy(&member.data, &member.data.with_extension("image"));
        member.signal(rustix::process::Signal::CONT);
    }
    setup.admin("etcdctl put later value").await;
    setup.cluster.kill_all();
    setup.cluster.members.iter().for_each(|member| damage::copy(&member.data.with_extension("image"), &member.data));

    let compare = setup.page.inline(MAJORITY, "etcdutl")[0].replace("DIR…", "hosts/m?/data");
    let ranking = setup.page.run(&compare).await;
    assert!(ranking.lines().any(|line| line.contains("hosts/m1/data") && line.contains("true")), "{ranking}");
    let url = setup.cluster.members[0].client_url();
    force(&mut setup, &url).await;
    assert_eq!(add_again(&mut setup, &url).await, "before-m1\n\nbefore-m2\n\nbefore-m3\n\n");
}
