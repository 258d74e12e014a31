//! Replaces a replica. No quorum depends on it, so there is nothing to wait for, and no marker.

use cmdline::fail::Result;
use cmdline::out;
use proto::etcdserverpb::{Member, MemberAddResponse};
use quorate_client::Client;
use syntax::shell_word;

use super::plan::{describe, shared};
use crate::cmd::member::add;

/// Returns the new replica, and the members after both changes.
pub async fn replace(client: &Client, old: &Member, urls: &[String]) -> Result<MemberAddResponse> {
    let remove = async || -> Result<Vec<Member>> {
        let members = client.member_remove(old.id).await?.members;
        out::line(&format!("Removed the replica {}", describe(old))).map(|()| members)
    };

    if shared(old, urls).is_none() {
        let added = add::replica(client, urls.to_vec()).await?;
        let advice = format!("the new replica is added; finish with `etcdctl member remove {:x}`", old.id);
        let members = remove().await.map_err(|failure| failure.because(&advice))?;
        return Ok(MemberAddResponse { members, ..added });
    }

    remove().await?;
    let advice = format!("finish with `etcdctl member add NAME --replica --peer-urls={}`", shell_word(&urls.join(",")));
    add::replica(client, urls.to_vec()).await.map_err(|failure| failure.because(&advice))
}
