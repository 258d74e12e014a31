//! The members that `--auto-rejoin` is about to add, in place of lost ones.

use std::time::Duration;

use proto::etcdserverpb::Member;
use proto::quoratepb::SurveyRequest;
use quorate_client::Client;

const TIMEOUT: Duration = Duration::from_secs(1);

/// The successors that are not `listed` yet. etcd does not know the call, so an error counts as none.
pub async fn unlisted(client: &Client, listed: &[Member]) -> Vec<Member> {
    let client = client.clone().with_timeout(Some(TIMEOUT));
    let survey = client.survey(SurveyRequest { local: true, ..SurveyRequest::default() }).await.unwrap_or_default();
    let successors = survey.members.into_iter().filter_map(|member| member.observation).flat_map(|it| it.successors);
    successors
        .filter(|successor| listed.iter().all(|member| member.id != successor.id))
        .map(|it| Member { id: it.id, peer_urls: it.peer_urls, is_learner: true, ..Member::default() })
        .collect()
}
