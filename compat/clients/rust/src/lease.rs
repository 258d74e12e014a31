//! Leases: grant, renewal, inspection, expiry and revocation.

use crate::{Fixture, watch};
use etcd_client::{LeaseGrantOptions, LeaseTimeToLiveOptions, PutOptions, WatchFilterType, WatchOptions};

pub async fn leases(fixture: Fixture) {
    let mut c = fixture.client;
    let kept = c.lease_grant(20, Some(LeaseGrantOptions::new().with_id(4711))).await.unwrap();
    assert_eq!((kept.id(), kept.ttl()), (4711, 20));
    let short_lease = c.lease_grant(3, None).await.unwrap().id();
    let gone = WatchOptions::new().with_prefix().with_filters([WatchFilterType::NoPut]);
    let mut gone = c.watch("lease/", Some(gone)).await.unwrap();
    for (key, lease) in [("lease/b", short_lease), ("lease/a", short_lease), ("lease/kept", kept.id())] {
        c.put(key, "1", Some(PutOptions::new().with_lease(lease))).await.unwrap();
    }
    let (mut keeper, mut renewals) = c.lease_keep_alive(kept.id()).await.unwrap();
    let mut renew = async || {
        keeper.keep_alive().await.unwrap();
        let renewal = renewals.message().await.unwrap().unwrap();
        assert_eq!((renewal.id(), renewal.ttl()), (4711, 20));
    };
    renew().await;
    // The unrenewed lease expires. Both keys are deleted in one revision, in key order.
    assert_eq!(watch::events(&mut gone, 2).await, "DELETE lease/a=, DELETE lease/b=");
    renew().await;
    assert_eq!(c.lease_time_to_live(short_lease, None).await.unwrap().ttl(), -1);
    let left = c.lease_time_to_live(4711, Some(LeaseTimeToLiveOptions::new().with_keys())).await.unwrap();
    assert_eq!((left.granted_ttl(), left.keys()), (20, &[b"lease/kept".to_vec()][..]));
    assert!(c.leases().await.unwrap().leases().iter().any(|lease| lease.id() == 4711));
    c.lease_revoke(4711).await.unwrap();
    assert_eq!(watch::events(&mut gone, 1).await, "DELETE lease/kept=");
    // Renewing a revoked lease returns TTL 0.
    keeper.keep_alive().await.unwrap();
    assert_eq!(renewals.message().await.unwrap().unwrap().ttl(), 0);
}
