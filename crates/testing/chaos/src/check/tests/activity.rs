//! The minimum activity of a round.

use super::fixture::{Fixture, get, put};
use crate::check::activity;
use crate::history::{Outcome, Request};
use std::time::Duration;

/// The history is valid but proves nothing.
#[test]
fn a_round_in_which_nothing_was_acknowledged() {
    let mut fixture = Fixture::new();
    for number in 0..50 {
        fixture.record(put("r/1", &format!("{number}")), Outcome::Refused("no space".to_owned()));
    }
    fixture.request(get("r/1"));
    fixture.progress();
    fixture.assert_valid();
    let minute = Duration::from_secs(60);
    let violations = activity::check(&fixture.history, minute);
    for message in [
        "0 acknowledged writes",
        "1 answered linearizable reads",
        "0 events received",
        "0 answered renewals",
        "0 renewals sent to isolated leaders",
    ] {
        assert!(violations.iter().any(|one| one.contains(message)), "{message:?} is not in {violations:#?}");
    }
    for number in 0..200 {
        fixture.request(put("r/1", &format!("more {number}")));
        fixture.request(get("r/1"));
        fixture.request(Request::Renew(77));
    }
    assert_eq!(activity::check(&fixture.history, minute).len(), 1, "no leader was isolated");
    fixture.history.isolated_renewals = 20;
    assert_eq!(activity::check(&fixture.history, minute), Vec::<String>::new());
    assert_eq!(activity::check(&fixture.history, 5 * minute).len(), 4, "longer rounds have more");
}
