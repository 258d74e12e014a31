//! Checks the expected spans against the real etcd.

#[tokio::test]
async fn the_expected_spans_are_those_of_etcd() {
    let spans = super::spans_of_all_operations(testkit::etcd_3_7("etcd")).await;
    assert!(spans == include_str!("spans.txt"), "the spans differ from spans.txt:\n{spans}");
}
