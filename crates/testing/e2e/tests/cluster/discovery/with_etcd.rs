//! The discovery service and the members may each be Quorate or etcd.

use super::service::forms_with_tls_and_a_user;
use testkit::{etcd_3_7, our_program};

#[tokio::test]
async fn a_mixed_cluster_forms_through_etcd() {
    forms_with_tls_and_a_user(etcd_3_7("etcd"), vec![our_program(), etcd_3_7("etcd"), our_program()]).await;
}

#[tokio::test]
async fn a_mixed_cluster_forms_through_quorate() {
    forms_with_tls_and_a_user(our_program(), vec![our_program(), etcd_3_7("etcd"), etcd_3_7("etcd")]).await;
}
