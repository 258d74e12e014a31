//! Registers the proxy below `--resolver-prefix`, and lists the registered proxies in place of the members.
//!
//! A key is `PREFIX/ADDRESS`. Its value has the format of the package `naming/endpoints` of etcd's Go client.

use crate::namespace::Namespace;
use crate::upstream::Upstream;
use proto::etcdserverpb::{LeaseGrantRequest, Member, MemberListResponse, PutRequest, RangeRequest};
use quorate_client::range::prefix_end;
use serde_json::{Value, json};
use std::time::Duration;

/// The pause before another attempt to register.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The timeout for reading the registered proxies, and for removing this one.
const TIMEOUT: Duration = Duration::from_secs(1);

/// How the proxy appears in the member list.
pub struct Registration {
    /// Its name: that of its host.
    pub name: String,
    /// Its address for clients. If it is empty, the member list is that of the cluster.
    pub address: String,
    /// The prefix below which it registers, and the TTL of the registration in seconds.
    pub resolver: Option<(String, i64)>,
}

impl Registration {
    /// Keeps the key until `stopped` resolves, and then deletes it.
    pub(crate) async fn keep(&self, upstream: &Upstream, namespace: &Namespace, stopped: impl Future<Output = ()>) {
        let Some((prefix, ttl)) = &self.resolver else { return stopped.await };
        let mut lease = None;
        let keep = async {
            loop {
                match self.register(upstream, namespace, (prefix, *ttl), &mut lease).await {
                    Ok(()) => tracing::warn!("session expired; possible network partition or server restart"),
                    Err(error) if error.has_message("etcdserver: user name is empty") => {
                        tracing::warn!(%error, "failed to create a session; with authentication, omit --resolver-prefix");
                    }
                    Err(error) => tracing::warn!(%error, "failed to create a session"),
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        };
        tokio::select! {
            () = keep => {}
            () = stopped => {}
        }
        if let Some(lease) = lease
            && let Err(error) = upstream.own_client().with_timeout(Some(TIMEOUT)).lease_revoke(lease).await
        {
            tracing::warn!(%error, "cannot remove the registration; it expires after --resolver-ttl");
        }
    }

    /// Writes the key, and renews its lease until that expires.
    async fn register(
        &self,
        upstream: &Upstream,
        namespace: &Namespace,
        (prefix, ttl): (&str, i64),
        granted: &mut Option<i64>,
    ) -> quorate_client::Result<()> {
        let client = upstream.own_client();
        let lease = *granted.insert(client.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await?.id);
        let key = namespace.key(format!("{prefix}/{}", self.address).as_bytes());
        let (address, metadata) = (json!(self.address), json!(json!({ "name": self.name }).to_string()));
        let value = format!(r#"{{"Op":0,"Addr":{address},"Metadata":{metadata}}}"#).into();
        client.put(PutRequest { key, value, lease, ..PutRequest::default() }).await?;
        tracing::info!(addr = self.address, "lease-ttl" = ttl, "registered session with lease");
        let mut renewals = client.lease_keep_alive(lease);
        let mut endpoints = client.endpoints().to_vec();
        while renewals.recv().await?.is_some() {
            let current = upstream.own_client();
            if current.endpoints() != endpoints {
                (renewals, endpoints) = (current.lease_keep_alive(lease), current.endpoints().to_vec());
            }
        }
        Ok(())
    }

    /// The registered proxies, or else this one alone.
    pub(crate) async fn members(&self, upstream: &Upstream, namespace: &Namespace) -> MemberListResponse {
        let mut members = Vec::new();
        if let Some((prefix, _)) = &self.resolver {
            let key = namespace.key(format!("{prefix}/").as_bytes());
            let request =
                RangeRequest { range_end: prefix_end(&key), key, serializable: true, ..RangeRequest::default() };
            let found = upstream.own_client().with_timeout(Some(TIMEOUT)).range(request).await;
            members.extend(found.unwrap_or_default().kvs.iter().filter_map(|kv| parse(&kv.value)));
        }
        if members.is_empty() {
            members.push(member(&self.name, &self.address));
        }
        MemberListResponse { header: None, members }
    }
}

fn parse(value: &[u8]) -> Option<Member> {
    let value: Value = serde_json::from_slice(value).ok()?;
    let metadata: Value = serde_json::from_str(value["Metadata"].as_str().unwrap_or_default()).unwrap_or_default();
    Some(member(metadata["name"].as_str().unwrap_or_default(), value["Addr"].as_str()?))
}

fn member(name: &str, address: &str) -> Member {
    Member { name: name.to_owned(), client_urls: vec![address.to_owned()], ..Member::default() }
}
