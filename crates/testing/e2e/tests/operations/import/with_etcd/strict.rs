//! With `--strict-import`, etcd's files stay as they are until the converted member could run in its cluster.

use crate::import::{files, refused};
use testkit::Cluster;

#[tokio::test]
async fn data_is_converted_only_with_the_right_list() {
    let mut cluster = Cluster::plan_of("strict-import", vec![testkit::etcd_3_5("etcd"); 3], &testkit::ELECTIONS);
    cluster.start_first(3).await;
    cluster.client_of(&[0]).kv().put("name", "joe").await.expect("a write");

    let absent = cluster.members[2].peer_url();
    let shorter = format!("--initial-cluster={},{}", cluster.members[0].pair(), cluster.members[1].pair());
    cluster.terminate_all().await;
    for member in &mut cluster.members {
        member.program = testkit::our_program();
        member.flags(&["--strict-import"]);
    }

    let member = &mut cluster.members[0];
    let before = files(&member.data);
    member.flags(&[&shorter]);
    let output = refused(member).await;
    assert!(output.contains(&format!("a member at {absent}, which --initial-cluster lacks")), "{output}");
    assert_eq!(files(&member.data), before);

    member.arguments.pop();
    cluster.start_first(3).await;
    let stored = cluster.client_of(&[0]).kv().get("name").await.expect("a read");
    assert_eq!(stored.expect("the key").value, "joe");
}
