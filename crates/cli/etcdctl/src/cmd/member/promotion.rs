//! Sends a promotion to a member that can perform it.
//!
//! Only the leader promotes. A follower forwards the request with the caller's token, but cannot forward a certificate:
//! Quorate then refuses, and etcd times out.

use futures_util::future::select_ok;
use proto::etcdserverpb::{MemberListRequest, MemberPromoteResponse};
use quorate_client::{Client, Code, Error};

use crate::global::Session;

/// The refusal of a follower.
pub const NOT_LEADER: &str = "etcdserver: not leader";
/// The cause of [`Failed::needs_leader`], and the remedy.
pub const NEEDS_LEADER: &str = "with a certificate as the user, only the leader can promote, and it does not answer at \
                                its client URLs; name it with --endpoints, or give --user";

/// A promotion that has failed.
pub struct Failed {
    pub error: Error,
    /// Whether the cause is a certificate that a follower cannot forward.
    pub needs_leader: bool,
}

/// Promotes a learner through `client`, or at the leader if the user is a certificate.
pub async fn promote(session: &Session, client: &Client, id: u64) -> Result<MemberPromoteResponse, Failed> {
    let is_certificate = session.uses_tls
        && session.credentials.is_none()
        && has_users(client).await.map_err(|error| Failed { error, needs_leader: false })?;
    let leader = if is_certificate { leader(client).await } else { None };
    leader.as_ref().unwrap_or(client).member_promote(id).await.map_err(|error| {
        let is_unserved = error.has_message(NOT_LEADER)
            || matches!(error.code(), Some(Code::Unavailable | Code::DeadlineExceeded | Code::Unknown));
        Failed { error, needs_leader: is_certificate && leader.is_none() && is_unserved }
    })
}

async fn has_users(client: &Client) -> quorate_client::Result<bool> {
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
    let urls = client.endpoints().iter().chain(advertised.filter(|url| !client.is_downgrade(url)));
    select_ok(urls.map(|url| Box::pin(ask(url)))).await.ok().map(|(leader, _)| leader)
}
