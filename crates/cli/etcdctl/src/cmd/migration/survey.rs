//! Collects the state of every member. It changes nothing, and uses only requests that etcd 3.5.1 has too.

use std::time::{Duration, Instant};

use cmdline::fail::Result;
use proto::etcdserverpb::{Member, MemberListRequest, StatusResponse};
use quorate_client::Client;
use syntax::Version;
use syntax::member_list::MemberList;

use super::hashes::{self, Hash, on_each};
use crate::cmd::member::replace::liveness::{Liveness, probe};

/// How long a member may take to apply the entries that were committed when the members were first asked.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval at which its status is read meanwhile.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(50);
/// How long a hash may take, unless `--command-timeout` is given. The member reads its whole history.
pub const HASH_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the cluster may take to say whether authentication is enabled.
const AUTH_TIMEOUT: Duration = Duration::from_secs(5);
/// How often lists or hashes are fetched if they differ. A change of the membership or a compaction may be under way.
const ROUNDS_MAX: usize = 5;
/// The pause between these rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(200);

/// The state of a cluster.
pub struct Survey {
    /// All members by name, with their answers or the reason why they are unreachable.
    pub members: Vec<(Member, std::result::Result<Answers, String>)>,
    /// Whether authentication is enabled. It is assumed if the cluster does not tell.
    pub has_auth: bool,
}

/// What a reachable member has answered.
pub struct Answers {
    /// Its latest status.
    pub status: StatusResponse,
    /// Whether it runs Quorate.
    pub is_quorate: bool,
    /// The cluster version that it has applied, if it tells.
    pub cluster_version: Option<Version>,
    /// The committed entries that it has not applied within [`CATCH_UP_TIMEOUT`].
    pub lag: u64,
    /// Its member list. `None` for a learner, which refuses the request, and for a member that lags.
    pub list: Option<quorate_client::Result<MemberList>>,
    /// Its hash. `None` in the same cases.
    pub hash: Option<quorate_client::Result<Hash>>,
    client: Client,
}

impl Survey {
    /// The members that have answered.
    pub fn reachable(&self) -> impl Iterator<Item = (&Member, &Answers)> {
        self.members.iter().filter_map(|(member, answers)| Some((member, answers.as_ref().ok()?)))
    }

    /// The member that reports itself as the leader, in the highest term.
    pub fn leader(&self) -> Option<u64> {
        let leaders = self.reachable().filter(|(member, answers)| answers.status.leader == member.id);
        leaders.max_by_key(|(_, answers)| answers.status.raft_term).map(|(member, _)| member.id)
    }

    /// The cluster version, according to the member that has applied the most entries.
    pub fn cluster_version(&self) -> Option<Version> {
        let versions = self.reachable().filter_map(|(_, it)| Some((it.status.raft_applied_index, it.cluster_version?)));
        versions.max().map(|(_, version)| version)
    }
}

/// Asks all members of the cluster of `client`. `hash_timeout` replaces [`HASH_TIMEOUT`].
pub async fn survey(client: &Client, hash_timeout: Option<Duration>) -> Result<Survey> {
    // The local list is available without a quorum.
    let local = client.member_list(MemberListRequest { linearizable: false }).await?;
    let confirmed = client.member_list(MemberListRequest { linearizable: true }).await;
    let mut members = confirmed.unwrap_or(local).members;
    members.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
    let answers = on_each(members.clone(), |member| first_answers(client.clone(), member)).await;
    let committed = answers.iter().flatten().map(|answers| answers.status.raft_index).max().unwrap_or(0);
    let mut answers = on_each(answers, |answers| async move { Ok(catch_up(answers?, committed).await) }).await;

    let mut voters: Vec<&mut Answers> =
        answers.iter_mut().flatten().filter(|answers| !answers.status.refuses_clients() && answers.lag == 0).collect();
    let timeout = Some(hash_timeout.unwrap_or(HASH_TIMEOUT));
    let clients: Vec<Client> = voters.iter().map(|answers| answers.client.clone()).collect();
    let lists = until_equal(async || on_each(clients.clone(), member_list).await).await;
    let clients: Vec<Client> = clients.into_iter().map(|client| client.with_timeout(timeout)).collect();
    let hashes = until_equal(async || hashes::fetch(&clients).await).await;
    for ((voter, list), hash) in voters.iter_mut().zip(lists).zip(hashes) {
        (voter.list, voter.hash) = (Some(list), Some(hash));
    }

    let has_auth = match clients.first() {
        Some(client) => {
            client.clone().with_timeout(Some(AUTH_TIMEOUT)).auth_status().await.map_or(true, |status| status.enabled)
        }
        None => true,
    };
    Ok(Survey { members: members.into_iter().zip(answers).collect(), has_auth })
}

async fn first_answers(client: Client, member: Member) -> std::result::Result<Answers, String> {
    let (url, status) = match probe(&client, &member).await {
        Liveness::Reachable(url, status) => (url, *status),
        Liveness::Unreachable(reason) => return Err(reason),
    };
    let failed = |error| format!("{url}: {error}");
    // etcd 3.5.1 does not accept the tokens of other versions, and a learner refuses logins.
    let client = if status.refuses_clients() { client.to_members([&url]) } else { client.at(&url) }.map_err(failed)?;
    let is_quorate = client.is_quorate().await.map_err(failed)?;
    // A port may serve only gRPC. Since 3.6, the storage version follows the cluster version.
    let page = client.version_page().await.ok().and_then(|page| serde_json::from_str::<serde_json::Value>(&page).ok());
    let text = page.as_ref().and_then(|page| page["etcdcluster"].as_str()).unwrap_or(&status.storage_version);
    Ok(Answers { cluster_version: Version::parse(text), status, is_quorate, lag: 0, list: None, hash: None, client })
}

async fn catch_up(mut answers: Answers, committed: u64) -> Answers {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    while answers.status.raft_applied_index < committed && Instant::now() < deadline {
        tokio::time::sleep(CATCH_UP_INTERVAL).await;
        let Ok(status) = answers.client.status().await else { break };
        answers.status = status;
    }
    Answers { lag: committed.saturating_sub(answers.status.raft_applied_index), ..answers }
}

async fn member_list(client: Client) -> quorate_client::Result<MemberList> {
    let members = client.member_list(MemberListRequest { linearizable: false }).await?.members;
    Ok(members.into_iter().map(|member| (member.id, member.peer_urls, member.is_learner)).collect())
}

/// Repeats `fetch` until all members give the same answer, one times out, or [`ROUNDS_MAX`] is reached.
async fn until_equal<T: PartialEq>(
    fetch: impl AsyncFn() -> Vec<quorate_client::Result<T>>,
) -> Vec<quorate_client::Result<T>> {
    for _ in 1..ROUNDS_MAX {
        let all = fetch().await;
        let is_like_first =
            |one: &quorate_client::Result<T>| matches!((one, &all[0]), (Ok(one), Ok(first)) if one == first);
        if all.iter().all(is_like_first)
            || all.iter().any(|one| matches!(one, Err(quorate_client::Error::Deadline { .. })))
        {
            return all;
        }
        tokio::time::sleep(ROUND_PAUSE).await;
    }
    fetch().await
}
