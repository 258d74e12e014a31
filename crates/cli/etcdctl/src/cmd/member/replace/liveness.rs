//! Probing whether a member is reachable.

use cmdline::fail::troubles;
use proto::etcdserverpb::{Member, StatusResponse};
use quorate_client::Client;

/// The result of a probe.
#[derive(Debug)]
pub enum Liveness {
    /// The member responded at this URL.
    Reachable(String, Box<StatusResponse>),
    /// The member did not respond, for this reason. It may be running but unreachable from this machine.
    Unreachable(String),
}

/// Requests the status at each client URL of a member.
pub async fn probe(client: &Client, member: &Member) -> Liveness {
    let mut liveness = Liveness::Unreachable("it has not published a client URL".to_owned());
    for url in client.preferred_urls(&member.client_urls) {
        let request = async { client.to_members([url])?.status().await };
        match request.await {
            Ok(status) if status.header.is_some_and(|header| header.member_id == member.id) => {
                return Liveness::Reachable(url.clone(), Box::new(status));
            }
            Ok(_) => liveness = Liveness::Unreachable(format!("{url}: another member is there")),
            Err(error) => {
                let reason =
                    troubles(&error).first().map_or_else(|| error.to_string(), |trouble| trouble.reason.clone());
                liveness = Liveness::Unreachable(format!("{url}: {reason}"));
            }
        }
    }
    liveness
}
