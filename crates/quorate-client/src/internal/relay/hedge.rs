//! Hedged requests: a request whose response is overdue is also sent elsewhere, and the first response counts.
//!
//! A timeout alone never cancels the first attempt and releases no connection, because all members may be slow. Only a
//! prompt response to a later attempt shows that a member is at fault.

use parking_lot::{Mutex, MutexGuard};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tokio::time::{Instant, timeout};
use tonic::Code;

use crate::call::refused_by_learner;
use crate::endpoints::slot::{Destination, SILENCE_MIN};
use crate::error::{Error, Result};
use crate::error_kind::NO_LEADER;

/// The time after which a response is overdue.
pub const HEDGE_DELAY: Duration = Duration::from_millis(1250);
/// The delays before further attempts. The last one repeats.
const DELAYS: [Duration; 4] = [HEDGE_DELAY, Duration::from_secs(2), Duration::from_secs(4), Duration::from_secs(8)];
/// At this many concurrent attempts, a further one replaces the second oldest.
const CONCURRENT_MAX: usize = 4;
/// How long a slow member is awaited although another has refused the request. That one may be cut off from the
/// cluster, or may not know the token.
const REFUSAL_DELAY: Duration = Duration::from_secs(5);

/// What an attempt shares with [`first_response`].
pub(super) struct Hedge {
    /// Where the earlier attempts wait.
    pub overdue: Vec<Destination>,
    /// Where earlier attempts have failed.
    pub failed: Vec<Destination>,
    destination: Mutex<Option<Destination>>,
}

impl Hedge {
    /// Where this attempt waits. `None` until it has a connection.
    pub fn destination(&self) -> MutexGuard<'_, Option<Destination>> {
        self.destination.lock()
    }
}

struct Attempt<F> {
    hedge: Arc<Hedge>,
    started_at: Instant,
    response: Pin<Box<F>>,
}

/// Makes attempts until one is answered or all have failed. `overdue` is an earlier attempt that the caller awaits.
pub(super) async fn first_response<T, F: Future<Output = Result<T>>>(
    endpoints: usize,
    overdue: Option<Destination>,
    attempt: impl Fn(Arc<Hedge>) -> F,
) -> Result<T> {
    let destinations = |attempts: &[Attempt<F>]| -> Vec<Destination> {
        let own = attempts.iter().filter_map(|attempt| attempt.hedge.destination().clone());
        overdue.iter().cloned().chain(own).collect()
    };
    let (mut attempts, mut count, since) = (Vec::<Attempt<F>>::new(), 0, Instant::now());
    let (mut failed, mut is_due) = (Vec::new(), true);
    // Each attempt counts as one endpoint, which limits the attempts without a delay.
    let has_untried =
        |attempts: &[Attempt<F>], failed: &[Destination]| destinations(attempts).len() + failed.len() < endpoints;
    loop {
        // A further attempt would otherwise wait for the same connection.
        if attempts.last().is_none_or(|last| last.hedge.destination().is_some()) {
            if attempts.len() == CONCURRENT_MAX {
                attempts.remove(1);
            }
            if !has_untried(&attempts, &failed) {
                failed.clear();
            }
            let hedge = Arc::new(Hedge {
                overdue: destinations(&attempts),
                failed: failed.clone(),
                destination: Mutex::default(),
            });
            attempts.push(Attempt { response: Box::pin(attempt(hedge.clone())), hedge, started_at: Instant::now() });
            count += usize::from(is_due);
        }
        let answered = timeout(DELAYS[count.min(DELAYS.len()) - 1], async {
            loop {
                let (index, outcome) = next_outcome(&mut attempts).await;
                let Attempt { hedge, started_at, .. } = attempts.remove(index);
                let (destination, is_later) = (hedge.destination().take(), overdue.is_some() || index > 0);
                let Some(delay) = outcome.as_ref().err().and_then(|error| counts_after(error, is_later)) else {
                    if let Some(faster) = destination
                        && started_at.elapsed() < SILENCE_MIN
                    {
                        destinations(&attempts[..index]).iter().for_each(|slower| slower.overtaken_by(&faster));
                    }
                    return Some(outcome);
                };
                if since.elapsed() >= delay || (overdue.is_none() && attempts.is_empty()) {
                    return Some(outcome);
                }
                if let Some(destination) = destination {
                    failed.push(destination);
                    if has_untried(&attempts, &failed) {
                        return None;
                    }
                }
            }
        });
        match answered.await {
            Ok(Some(outcome)) => return outcome,
            unanswered => is_due = unanswered.is_err(),
        }
    }
}

async fn next_outcome<F: Future>(attempts: &mut [Attempt<F>]) -> (usize, F::Output) {
    poll_fn(|context| {
        let polls = attempts.iter_mut().map(|attempt| attempt.response.as_mut().poll(context));
        let mut polls = polls.enumerate().map(|(index, poll)| poll.map(|outcome| (index, outcome)));
        polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await
}

/// How long other attempts are awaited in spite of this error. `None` if it is the answer of the cluster.
fn counts_after(error: &Error, is_later: bool) -> Option<Duration> {
    match error.code() {
        _ if error.has_message(NO_LEADER) => Some(REFUSAL_DELAY),
        _ if refused_by_learner(error) => Some(Duration::MAX),
        Some(Code::Unavailable | Code::Cancelled | Code::Internal | Code::ResourceExhausted) => Some(Duration::MAX),
        Some(Code::Unauthenticated | Code::Unknown) if is_later => Some(REFUSAL_DELAY),
        _ => None,
    }
}
