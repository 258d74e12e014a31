//! Collects the state and the activity of all members, for the service `Inspect`.
//!
//! A member asks the others on their peer ports, so this needs no quorum and no credentials of a client.

mod activity;
mod observation;
mod record;
pub(crate) mod samples;

pub(crate) use observation::LatestCompaction;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use member::ids::MemberId;
use net::blocking;
use node::Handle;
use prost::Message;
use proto::quoratepb::{ActivityRequest, ActivityResponse, MemberSurvey, Observation, PeerRequest};
use std::time::{Duration, SystemTime};

/// How long another member may take to answer. The console asks once a second.
const PEER_TIMEOUT: Duration = Duration::from_millis(800);
/// The number of requests of other members that may wait.
const QUEUE_MAX: usize = 64;

/// Answers the other members, and keeps earlier readings of the counters. Runs until shutdown.
pub fn serve_inspection(handle: Handle) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        tokio::join!(answer_members(handle.clone()), record::keep_samples(handle, observation::read));
    })
}

/// Answers one request at a time.
async fn answer_members(handle: Handle) {
    let (queue, mut requests) = tokio::sync::mpsc::channel(QUEUE_MAX);
    handle.peers().set_inspection_queue(queue);
    let first = tokio::time::Instant::now() + observation::READING_INTERVAL;
    let mut readings = tokio::time::interval_at(first, observation::READING_INTERVAL);
    readings.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let handle = handle.clone();
        tokio::select! {
            _ = readings.tick() => blocking(move || observation::keep_reading(&handle)).await,
            Some((request, sender)) = requests.recv() => {
                // The other member may have given up.
                let _ = sender.send(answer(handle, request).await);
            }
        }
    }
}

async fn answer(handle: Handle, request: PeerRequest) -> Vec<u8> {
    match request.activity {
        Some(activity) => blocking(move || activity::of_member(&handle, activity, &request.user).encode_to_vec()).await,
        None => observation::observe(handle, request).await.encode_to_vec(),
    }
}

/// All members, with the observation of this one, and unless `is_local` with those of the others.
pub(crate) async fn survey(handle: &Handle, is_local: bool, request: &PeerRequest) -> Vec<MemberSurvey> {
    let observe = async |mut member: MemberSurvey| {
        let sent = inspect::seconds(SystemTime::now());
        if MemberId(member.id) == handle.settings().member_id {
            member.observation = Some(observation::observe(handle.clone(), request.clone()).await);
        } else if !is_local {
            match ask::<Observation>(handle, MemberId(member.id), request).await {
                Ok(Some(other)) if other.id != member.id => member.error = "another member has its peer URL".to_owned(),
                Ok(observation) => member.observation = observation,
                Err(error) => member.error = error,
            }
        }
        if let Some(observation) = &mut member.observation {
            let time = observation.counters.as_ref().map(|counters| counters.time);
            inspect::measure_clock(observation, time, [sent, inspect::seconds(SystemTime::now())], 0.0);
        }
        member
    };
    join_all(members(handle).into_iter().map(observe)).await
}

/// The activity of all members, as far as `user` may see it.
pub(crate) async fn activity(handle: &Handle, request: ActivityRequest, user: &str) -> ActivityResponse {
    let of_member = async |member: MemberSurvey| {
        let user = user.to_owned();
        if MemberId(member.id) == handle.settings().member_id {
            let handle = handle.clone();
            return blocking(move || activity::of_member(&handle, request, &user)).await;
        }
        let request = PeerRequest { activity: Some(request), user, ..PeerRequest::default() };
        let answer = ask(handle, MemberId(member.id), &request).await;
        answer.ok().flatten().unwrap_or(ActivityResponse { missing: vec![member.name], ..Default::default() })
    };
    activity::merge(join_all(members(handle).into_iter().map(of_member)).await)
}

/// Whether another member answers, and runs an archiver when it is its turn.
pub async fn can_archive(handle: &Handle, id: MemberId) -> bool {
    let observation = ask::<Observation>(handle, id, &PeerRequest::default()).await.ok().flatten();
    observation.is_some_and(|it| it.archiver.is_some_and(|it| it.is_configured && it.failure.is_empty()))
}

fn members(handle: &Handle) -> Vec<MemberSurvey> {
    inspect::members_of(handle.view().roster().to_wire())
}

async fn ask<M: Message + Default>(handle: &Handle, id: MemberId, request: &PeerRequest) -> Result<Option<M>, String> {
    let answer = tokio::time::timeout(PEER_TIMEOUT, handle.peers().inspect(id, request)).await;
    let answer = answer.map_err(|_| format!("no answer within {} ms", PEER_TIMEOUT.as_millis()))?;
    let answer: Option<Bytes> = answer.map_err(|error| error.to_string())?;
    answer.map(M::decode).transpose().map_err(|error| error.to_string())
}
