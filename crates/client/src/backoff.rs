//! Exponential backoff with jitter, for retries and redials.

use std::time::Duration;

use tokio::time::sleep;

/// The pause after the first round over all endpoints, and the longest one; also
/// between dials of one endpoint. Go's gRPC dials again after 1 s and at last
/// every 120 s; a member that comes back is found sooner here.
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_millis(400);

/// Waits after this many failures in a row, or rounds of them.
pub(crate) async fn rest(failures: usize) {
    if failures > 0 {
        sleep(pause(failures)).await;
    }
}

/// Waits after this many attempts whose connections were lost: not at all
/// before each endpoint's turn has come once.
pub(crate) async fn rest_lost(lost: usize, endpoints: usize) {
    if lost.is_multiple_of(endpoints) {
        rest(lost / endpoints - 1).await;
    }
}

/// The pause after this many rounds, half of it by chance so that clients that
/// failed together do not come back together.
pub(crate) fn pause(rounds: usize) -> Duration {
    let doublings = rounds.saturating_sub(1).min(8) as u32;
    let full = (PAUSE_MIN * 2u32.pow(doublings)).min(PAUSE_MAX);
    full.mul_f64(0.5 + fastrand::f64())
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
    async fn no_endpoint_waits_for_its_first_turn() {
        let is_at_once = async |lost, endpoints| {
            tokio::select! {
                biased;
                () = rest_lost(lost, endpoints) => true,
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
