//! Replaces a replica. No quorum depends on it, so there is nothing to wait for, and no marker.

use cmdline::fail::Result;
use cmdline::out;
use proto::etcdserverpb::{Member, MemberAddResponse};
use quorate_client::Client;
use syntax::shell_word;

use super::plan::{describe, shared};
use crate::cmd::member::add;

/// Adds the new replica. The old one keeps serving its clients, unless its URLs are needed.
pub async fn replace(client: &Client, old: &Member, urls: &[String]) -> Result<MemberAddResponse> {
    if shared(old, urls).is_none() {
        let added = add::replica(client, urls.to_vec()).await?;
        let advice = format!("When the new one serves, finish with `etcdctl member remove {:x}`", old.id);
        out::line(&format!("The replica {} stays. {advice}.", describe(old)))?;
        return Ok(added);
    }

    client.member_remove(old.id).await?;
    out::line(&format!("Removed the replica {}", describe(old)))?;

    let advice = format!("finish with `etcdctl member add NAME --replica --peer-urls={}`", shell_word(&urls.join(",")));
    add::replica(client, urls.to_vec()).await.map_err(|failure| failure.because(&advice))
}
