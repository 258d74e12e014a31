//! Valid histories pass the checks. Each deliberate corruption is reported with a specific message.

mod activity;
mod fixture;
mod leases;
mod lost;
mod order;
mod watches;
mod writes;

use super::check;
use fixture::{Fixture, get, put, valid};

#[test]
fn a_valid_history_passes() {
    let fixture = valid();
    fixture.assert_valid();
    let verdict = check(&fixture.history);
    assert_eq!((verdict.revisions, verdict.reads), (9, 4));
}

#[test]
fn a_long_history_is_checked_completely() {
    let mut fixture = Fixture::new();
    for number in 0..20_000 {
        fixture.request(put(&format!("r/{}", number % 10), &format!("{number}")));
        fixture.request(get(&format!("r/{}", number % 10)));
    }
    let verdict = check(&fixture.history);
    assert_eq!((verdict.violations.len(), verdict.revisions, verdict.reads), (0, 20_001, 20_000));
}
