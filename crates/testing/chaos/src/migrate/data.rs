//! The steps that change keys, leases, users and roles.

use super::cluster::Cluster;
use super::node::PASSWORD;
use anyhow::Result;
use bytes::Bytes;
use fastrand::Rng;
use proto::authpb::Permission;
use proto::etcdserverpb::{CompactionRequest, LeaseGrantRequest, PutRequest};
use quorate_client::Client;

/// The size of a value of [`fill`].
const VALUE_BYTES: usize = 128 << 10;
/// No lease expires during a run.
const TTL_MIN: i64 = 3600;

/// Writes 2 to 5 MiB.
pub async fn fill(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    for number in 0..rng.u32(16..=40) {
        let mut value = vec![0; rng.usize(VALUE_BYTES..VALUE_BYTES + 4096)];
        rng.fill(&mut value);
        let key = format!("large/{number}").into();
        cluster.put(PutRequest { key, value: value.into(), ..PutRequest::default() }).await?;
    }
    Ok(())
}

/// Compacts at a revision that the watch has delivered.
pub async fn compact(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    // The check after the previous compaction has written a later revision.
    let revision = rng.i64(cluster.compacted.unwrap_or(1) + 1..=cluster.load.shared().ledger.revision());
    let request = CompactionRequest { revision, physical: rng.bool() };
    cluster.change("a compaction", Some("has been compacted"), async |client| client.compact(request).await).await?;
    cluster.compacted = Some(revision);
    Ok(())
}

/// Grants a lease with up to three keys, and sometimes revokes an older one.
pub async fn lease(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    if let Some(&id) = rng.choice(cluster.objects.leases.keys())
        && rng.u8(..3) == 0
    {
        cluster.change("a revocation", Some("lease not found"), async |client| client.lease_revoke(id).await).await?;
        cluster.objects.leases.remove(&id);
    }
    // etcd 3.5.1 forgets leases with a negative or the maximum id.
    let (id, ttl) = (rng.i64(1..i64::MAX), rng.i64(TTL_MIN..2 * TTL_MIN));
    let grant = async |client: &Client| client.lease_grant(LeaseGrantRequest { id, ttl }).await;
    cluster.change("a lease", Some("lease already exists"), grant).await?;
    let keys: Vec<Bytes> = (0..rng.u8(..=3)).map(|number| format!("leased/{id}/{number}").into()).collect();
    for key in &keys {
        cluster.put(PutRequest { key: key.clone(), lease: id, ..PutRequest::default() }).await?;
    }
    cluster.objects.leases.insert(id, (ttl, keys));
    Ok(())
}

/// Adds a user with a role, and sometimes deletes an older user.
pub async fn user(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    let others: Vec<String> = cluster.objects.users.keys().filter(|name| *name != "root").cloned().collect();
    if let Some(name) = rng.choice(others)
        && rng.u8(..3) == 0
    {
        cluster.change("a deletion", Some("name not found"), async |client| client.user_delete(&name).await).await?;
        cluster.objects.users.remove(&name);
    }
    let name = format!("u{}", rng.u32(..));
    add_user_and_role(cluster, &name).await?;
    let permission = Permission { key: name.clone().into(), ..Permission::default() };
    let grant = async |client: &Client| client.role_grant_permission(&name, permission.clone()).await;
    cluster.change("a permission", None, grant).await?;
    cluster.objects.roles.insert(name, vec![permission.key]);
    Ok(())
}

/// Adds the user `root`, and enables authentication.
pub async fn enable_auth(cluster: &mut Cluster) -> Result<()> {
    add_user_and_role(cluster, "root").await?;
    cluster.change("authentication", None, async |client| client.auth_enable().await).await?;
    cluster.objects.is_auth_enabled = true;
    Ok(())
}

async fn add_user_and_role(cluster: &mut Cluster, name: &str) -> Result<()> {
    let exists = Some("name already exists");
    cluster.change("a user", exists, async |client| client.user_add(name, PASSWORD).await).await?;
    cluster.change("a role", exists, async |client| client.role_add(name).await).await?;
    cluster.change("a grant", None, async |client| client.user_grant_role(name, name).await).await?;
    cluster.objects.users.insert(name.to_owned(), vec![name.to_owned()]);
    Ok(())
}
