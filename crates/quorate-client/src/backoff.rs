//! Exponential backoff with jitter, for retries and redials.

use std::time::Duration;

use socket::backoff::Backoff;
use tokio::time::sleep;

/// The first and the longest pause between rounds over all endpoints, and between dials of one endpoint. Go's gRPC
/// backs off from 1 s to 120 s; shorter pauses find a restarted member sooner.
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(25), max: Duration::from_millis(400) };

/// Sleeps after this many consecutive failures, or rounds of failures.
pub(crate) async fn back_off(failures: usize) {
    if failures > 0 {
        sleep(pause(failures)).await;
    }
}

/// Sleeps after this many attempts lost their connection. There is no pause during or after the first round over the
/// endpoints.
pub(crate) async fn back_off_after_loss(lost: usize, endpoints: usize) {
    if lost.is_multiple_of(endpoints) {
        back_off(lost / endpoints - 1).await;
    }
}

/// The pause after this many rounds, with ±50% jitter so that clients that failed together do not retry together.
pub(crate) fn pause(rounds: usize) -> Duration {
    BACKOFF.nth(rounds.saturating_sub(1)).mul_f64(0.5 + fastrand::f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_a_bound() {
        for (round, full) in [(1, 25), (2, 50), (3, 100), (5, 400), (1000, 400)] {
            let full = Duration::from_millis(full);
            let pause = pause(round);
            assert!(pause >= full / 2 && pause <= full * 3 / 2, "{pause:?}");
        }
    }

    #[tokio::test]
    async fn the_first_round_has_no_backoff() {
        let is_at_once = async |lost, endpoints| {
            tokio::select! {
                biased;
                () = back_off_after_loss(lost, endpoints) => true,
                () = std::future::ready(()) => false,
            }
        };
        for (lost, endpoints, expected) in
            [(1, 1, true), (2, 1, false), (2, 3, true), (3, 3, true), (5, 3, true), (6, 3, false)]
        {
            assert_eq!(is_at_once(lost, endpoints).await, expected, "{lost} of {endpoints}");
        }
    }
}
