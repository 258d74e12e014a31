//! The member lists of the peers that respond.

use crate::StartError;
use crate::boot::refusals::PEER_TIMEOUT;
use config::Config;
use futures_util::future::join_all;
use member::ids::MemberId;
use member::rejoin::Report;
use net::Dialer;
use peer::Cluster;
use store::roster::Member;

/// The responses of some peer URLs. They may come from several clusters.
pub struct Survey {
    /// Each URL that has responded, with its list.
    pub lists: Vec<(String, Cluster)>,
    /// Each other URL, with the reason.
    pub failures: Vec<String>,
}

impl Survey {
    /// The lists of this cluster in which a member has served.
    pub fn begun(&self, cluster_id: u64) -> impl Iterator<Item = &(String, peer::Cluster)> {
        let lists = self.lists.iter().filter(move |(_, list)| list.id == cluster_id);
        lists.filter(|(_, list)| list.members.iter().any(|member| !member.client_urls.is_empty()))
    }

    /// Asks all `urls` at once.
    pub async fn take(dialer: &Dialer, urls: &[String]) -> Survey {
        let responses = join_all(urls.iter().map(|url| peer::fetch_cluster(dialer, url, PEER_TIMEOUT))).await;
        let mut survey = Survey { lists: Vec::new(), failures: Vec::new() };
        for (url, response) in urls.iter().zip(responses) {
            match response {
                Ok(list) => survey.lists.push((url.clone(), list)),
                Err(reason) => survey.failures.push(format!("{url}: {reason}")),
            }
        }
        survey
    }

    /// Counts the responses of all other clusters as failures.
    pub fn retain(&mut self, cluster_id: u64) {
        let others = self.lists.extract_if(.., |(_, list)| list.id != cluster_id);
        self.failures.extend(others.map(|(url, list)| format!("{url}: it belongs to another cluster, {:x}", list.id)));
    }

    /// Fails if no cluster has begun, and a peer waits with a list that `is_longer` than this member's.
    pub fn refuse_longer_list(&self, is_longer: impl Fn(&[Member]) -> bool) -> Result<(), StartError> {
        match self.lists.iter().find(|(_, it)| self.is_blank() && is_longer(&it.members)) {
            None => Ok(()),
            Some((url, _)) => Err(StartError::Config(format!(
                "the cluster cannot begin, because the member at {url} made its first start with a longer \
                 --initial-cluster: start all members with that list. If no member of that list has data, you can \
                 instead delete the data directory of that member, and start it with the shorter list"
            ))),
        }
    }

    /// Whether no peer that responds has more than a bootstrap.
    pub fn is_blank(&self) -> bool {
        self.lists.iter().all(|(_, list)| is_blank(list))
    }

    /// Why some peer may have data. One that has not loaded its members yet looks blank too.
    pub fn possible_data(self) -> Option<String> {
        let doubtful = self.lists.iter().filter(|(_, list)| list.members.is_empty() || !is_blank(list));
        doubtful.map(|(url, _)| format!("{url}: it may have data")).chain(self.failures).next()
    }

    /// The members in all lists.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.lists.iter().flat_map(|(_, list)| &list.members)
    }

    /// Adds the removed ids to the lists. A peer that lists `own` is not asked, so a first start sends no more requests.
    pub async fn reports(&self, dialer: &Dialer, own: Option<MemberId>) -> Vec<Report> {
        join_all(self.lists.iter().map(|(url, list)| async move {
            let is_listed = list.members.iter().any(|member| Some(member.id) == own);
            let removed = if is_listed { Vec::new() } else { peer::fetch_removed(dialer, url, PEER_TIMEOUT).await };
            Report { members: list.members.clone(), removed }
        }))
        .await
    }

    /// A cluster other than `derived` that has a member at `own_urls` and was created with `token`. Flags or DNS records
    /// that were updated after a change of the members derive a wrong cluster id.
    ///
    /// A strict start ignores a mere bootstrap. Its members would wait forever for the list of one that joins them.
    pub async fn original_cluster(
        &self,
        dialer: &Dialer,
        derived: u64,
        own_urls: &[String],
        config: &Config,
    ) -> Option<u64> {
        let token = &config.initial_cluster_token;
        for (url, list @ Cluster { id, members, .. }) in &self.lists {
            let is_ignored = *id == derived || config.strict_first_start && is_blank(list);
            if !is_ignored && report(dialer, url, members).await.matches(own_urls, token) {
                return Some(*id);
            }
        }
        None
    }

    /// Whether the cluster `derived` has not begun, and one of its initial members serves an
    /// [earlier one](Report::precedes_bootstrap).
    pub async fn has_earlier_cluster(&self, dialer: &Dialer, derived: u64, token: &str) -> bool {
        for (url, Cluster { id, members, .. }) in &self.lists {
            if *id != derived && report(dialer, url, members).await.precedes_bootstrap(url, token) {
                return self.begun(derived).next().is_none();
            }
        }
        false
    }
}

fn is_blank(list: &Cluster) -> bool {
    list.summary.as_ref().is_some_and(|summary| summary.lineage.is_blank())
}

async fn report(dialer: &Dialer, url: &str, members: &[Member]) -> Report {
    Report { members: members.to_vec(), removed: peer::fetch_removed(dialer, url, PEER_TIMEOUT).await }
}
