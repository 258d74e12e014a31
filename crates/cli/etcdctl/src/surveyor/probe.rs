//! Asks one member for its state.

use std::time::{Duration, SystemTime};

use cmdline::fail::troubles;
use inspect::{measure_clock, members_of, observe, seconds};
use proto::etcdserverpb::{MemberListRequest, MemberListResponse, StatusResponse};
use proto::quoratepb::{Certificate, MemberSurvey, Observation, SurveyRequest};
use quorate_client::{Client, Code, Error, ErrorKind};
use tokio::time::Instant;

/// The client redials until its deadline, and has no event for a failed connection. It is polled at this interval.
const REFUSAL_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What a member has told.
pub struct Answer {
    /// 0 if unknown.
    pub cluster_id: u64,
    /// Its member list, without observations. Empty if it refuses that.
    pub members: Vec<MemberSurvey>,
    pub observation: Observation,
    /// False for a port that has only the metrics.
    pub serves_clients: bool,
}

/// Why there is no [`Answer`].
pub enum Silence {
    /// The member's start waits, for this reason.
    Waiting(String),
    Failed(Error),
}

impl Silence {
    /// The cause at one endpoint.
    pub fn reason(&self) -> String {
        match self {
            Silence::Waiting(reason) => reason.clone(),
            Silence::Failed(error) => reason(error),
        }
    }

    pub fn is_wait(&self) -> bool {
        matches!(self, Silence::Waiting(_))
    }
}

impl From<Error> for Silence {
    fn from(error: Error) -> Silence {
        Silence::Failed(error)
    }
}

/// Asks the only endpoint of `client`. Fails at once if there is no connection.
pub async fn probe(client: &Client, request: &SurveyRequest, timeout: Duration) -> Result<Answer, Silence> {
    let refused = async {
        while client.troubles().iter().all(|trouble| trouble.answered) {
            tokio::time::sleep(REFUSAL_POLL_INTERVAL).await;
        }
        Error::timed_out(client.troubles())
    };
    let deadline = Instant::now() + timeout;
    let until = |deadline: Instant| client.clone().with_timeout(Some(deadline - Instant::now()));
    let sent = now();
    let response = tokio::select! {
        response = client.survey(request.clone()) => response,
        // A metrics port has no gRPC.
        error = refused => {
            let answer = with_etcds_api(&until(deadline), async { Err(error) }).await?;
            return Ok(Answer { serves_clients: false, ..answer });
        }
    };
    match response {
        Ok(response) => {
            let mut members = response.members;
            let mut observation = members.iter_mut().find_map(|member| member.observation.take()).unwrap_or_default();
            let time = observation.counters.as_ref().map(|counters| counters.time);
            measure_clock(&mut observation, time, [sent, now()], 0.0);
            Ok(Answer {
                cluster_id: response.header.unwrap_or_default().cluster_id,
                members,
                observation,
                serves_clients: true,
            })
        }
        Err(error) if error.code() == Some(Code::DeadlineExceeded) || is_wrong_password(&error) => Err(error.into()),
        Err(_) => with_etcds_api(&until(deadline), status_and_list(&until(deadline))).await,
    }
}

async fn status_and_list(client: &Client) -> quorate_client::Result<(StatusResponse, Option<MemberListResponse>)> {
    let status = client.status().await?;
    // A learner refuses the list, and the client would retry.
    let list =
        if status.refuses_clients() { None } else { client.member_list(MemberListRequest::default()).await.ok() };
    Ok((status, list))
}

async fn with_etcds_api(
    client: &Client,
    status_and_list: impl Future<Output = quorate_client::Result<(StatusResponse, Option<MemberListResponse>)>>,
) -> Result<Answer, Silence> {
    let sent = now();
    let page = async { (client.metrics_or_wait().await, now()) };
    let ((page, received), status) = tokio::join!(page, status_and_list);
    let (status, list) = match (status, &page) {
        (_, Ok(page)) if page.is_waiting => return Err(Silence::Waiting(page.text.trim().to_owned())),
        (Ok((status, list)), _) => (Some(status), list),
        (Err(_), Ok(page)) if page.text.contains("etcd_server_id") => (None, None),
        (Err(error), _) => return Err(error.into()),
    };
    let id = status.as_ref().and_then(|status| status.header).map(|header| header.member_id);
    let page = page.map_err(|error| reason(&error)).and_then(|page| match id {
        Some(id) if !page.text.contains(&format!("etcd_server_id{{server_id=\"{id:x}\"}}")) => {
            Err("the metrics are not those of this member. Name the members, and no load balancer".to_owned())
        }
        _ => Ok(page),
    });
    let mut observation = observe(page.as_ref().map_or("", |page| &page.text), status.as_ref(), received);
    match page {
        Ok(page) => {
            // The counters keep the local time, because rates need more than whole seconds.
            measure_clock(&mut observation, page.date.map(seconds), [sent, received], 1.0);
            let source = client.endpoints().concat();
            let presented =
                page.certificate.map(|(subject, not_after)| Certificate { source, subject, not_after, renewal_due: 0 });
            observation.certificates.extend(presented.filter(|_| observation.program == inspect::ETCD));
        }
        Err(error) => observation.metrics_error = error,
    }
    let cluster_id = status.and_then(|status| status.header).unwrap_or_default().cluster_id;
    Ok(Answer { cluster_id, members: members_of(list.unwrap_or_default().members), observation, serves_clients: true })
}

fn now() -> f64 {
    seconds(SystemTime::now())
}

pub fn is_wrong_password(error: &Error) -> bool {
    error.kind() == ErrorKind::AuthFailed || error.is_user_without_password()
}

/// The cause of an error at one endpoint.
fn reason(error: &Error) -> String {
    troubles(error).first().map_or_else(|| error.to_string(), |trouble| trouble.reason.clone())
}
