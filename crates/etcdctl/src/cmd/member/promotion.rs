//! Sends a promotion to a member that can perform it.
//!
//! Only the leader promotes. A follower forwards the request with the caller's token, but cannot forward a certificate:
//! Quorate then refuses, and etcd times out.

use client::{Client, Error};
use futures_util::future::select_ok;
use proto::etcdserverpb::{MemberListRequest, MemberPromoteResponse};

use crate::global::{Session, is_tls_url};

/// The refusal of a follower.
pub const NOT_LEADER: &str = "etcdserver: not leader";
/// Its cause and remedy.
pub const NEEDS_LEADER: &str = "with a certificate as the user, only the leader can promote, and it does not answer at \
                                its client URLs; name it with --endpoints, or give --user";

/// Promotes a learner through `client`, or at the leader if the user is a certificate.
pub async fn promote(session: &Session, client: &Client, id: u64) -> client::Result<MemberPromoteResponse> {
    let needs_leader = session.uses_tls && session.credentials.is_none() && has_users(client).await?;
    let leader = if needs_leader { leader(client).await } else { None };
    leader.as_ref().unwrap_or(client).member_promote(id).await
}

async fn has_users(client: &Client) -> client::Result<bool> {
    match client.auth_status().await {
        // The promotion reports a refusal in its own words.
        Err(Error::Status(_)) => Ok(false),
        status => Ok(status?.enabled),
    }
}

/// A client of the leader, at a given endpoint or at one of its client URLs with TLS.
async fn leader(client: &Client) -> Option<Client> {
    let id = client.status().await.ok()?.leader;
    let members = client.member_list(MemberListRequest::default()).await.ok()?.members;
    let advertised = members.iter().filter(|member| member.id == id).flat_map(|member| &member.client_urls);
    let ask = async |url: &String| {
        let client = client.at(url).map_err(drop)?;
        let header = client.status().await.map_err(drop)?.header.unwrap_or_default();
        if header.member_id == id { Ok(client) } else { Err(()) }
    };
    let urls = client.endpoints().iter().chain(advertised.filter(|url| is_tls_url(url)));
    select_ok(urls.map(|url| Box::pin(ask(url)))).await.ok().map(|(leader, _)| leader)
}
