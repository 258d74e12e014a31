//! The monitor thread: records pauses of the process, slow and full disks, lost peers, and changed settings.
//!
//! It takes no lock that is held during I/O. If it wakes late, the whole process has therefore not run.

use crate::events::{Event, Kind};
use crate::handle::Handle;
use member::ids::MemberId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// This much of an id tells the authorities of a cluster apart.
const AUTHORITY_DIGITS: usize = 8;
/// A wait for the disk is recorded when it ends, or else when it reaches this length.
const HUNG: Duration = Duration::from_secs(5);
/// A disk that stays slow is recorded at this interval, unless it gets twice as slow.
const REPEAT_INTERVAL: Duration = Duration::from_secs(600);

/// Runs until the sender of `stop` is dropped.
pub fn drive(handle: &Handle, stop: &Receiver<()>) {
    let tick = handle.settings().heartbeat_interval;
    let threshold = handle.settings().election_timeout / 2;
    let mut disks = [Kind::SlowLog, Kind::SlowStore].map(|kind| (kind, Waits::default()));
    let mut is_full = false;
    let mut lost = BTreeSet::new();
    let mut authorities = None;

    let mut woken = Instant::now();
    while stop.recv_timeout(tick) == Err(RecvTimeoutError::Timeout) {
        let previous = std::mem::replace(&mut woken, Instant::now());
        let pause = (woken - previous).saturating_sub(tick);
        if pause >= threshold {
            handle.events().add(Event { duration: pause, ..Event::new(Kind::Paused) });
        }

        let status = handle.status();
        for ((kind, waits), ticks) in disks.iter_mut().zip([status.log_wait, status.store_wait]) {
            let wait = tick.saturating_mul(ticks.try_into().unwrap_or(u32::MAX));
            if let Some(duration) = waits.sample(wait, threshold, woken) {
                handle.events().add(Event { duration, ..Event::new(*kind) });
            }
        }

        if handle.is_full() != is_full {
            is_full = !is_full;
            handle.events().add(Event::new(if is_full { Kind::DiskFull } else { Kind::DiskFreed }));
        }
        record_links(handle, &mut lost);
        record_state(handle, &mut authorities);
    }
}

/// Only the authorities change while a member runs. `recorded` has those of the last call that had an effect.
fn record_state(handle: &Handle, recorded: &mut Option<Vec<String>>) {
    let authorities = handle.settings().own_identity.lock().client_authorities.clone();
    if recorded.as_ref() == Some(&authorities) {
        return;
    }

    let settings = handle.settings();
    let mut values: BTreeMap<_, _> =
        settings.given.iter().map(|(name, value)| (*name, disclosed(name, value))).collect();
    values.insert("build", settings.build.clone());
    if !authorities.is_empty() {
        let ids = authorities.iter().map(|id| &id[..id.len().min(AUTHORITY_DIGITS)]);
        values.insert("authorities", ids.collect::<Vec<_>>().join(","));
    }

    if handle.events().add_state(&values) {
        *recorded = Some(authorities);
    }
}

/// Every user may read the events, so a value that is no number, period or switch becomes `#` and a checksum.
fn disclosed(name: &str, value: &str) -> String {
    // It may have a password, which a checksum would let others guess.
    if name == "archive-args" {
        return "#".to_owned();
    }

    let is_amount = value.starts_with(|first: char| first.is_ascii_digit() || first == '-')
        && value.chars().all(|letter| letter.is_ascii_digit() || "-.dhmosuwy".contains(letter));
    if is_amount || ["true", "false"].contains(&value) {
        value.to_owned()
    } else {
        format!("#{:08x}", crc32c::crc32c(value.as_bytes()))
    }
}

/// A link that returns within an election timeout is not worth an event.
fn record_links(handle: &Handle, lost: &mut BTreeSet<MemberId>) {
    let peers = handle.peers();
    let members = peers.members();
    lost.retain(|id| members.contains(id));

    for id in members {
        let is_lost = peers.lost_since(id).is_some_and(|since| since.elapsed() >= handle.settings().election_timeout);
        if is_lost && lost.insert(id) {
            handle.events().add(Event::about(Kind::PeerLost, id).with_detail(peers.last_error(id).unwrap_or_default()));
        } else if peers.active_since(id).is_some() && lost.remove(&id) {
            handle.events().add(Event::about(Kind::PeerBack, id));
        }
    }
}

/// The waits for one of the two logs.
#[derive(Default)]
struct Waits {
    current: Duration,
    /// The last one that was recorded, and when.
    recorded: Option<(Duration, Instant)>,
}

impl Waits {
    /// Takes the age of the work in progress. Returns the wait to record, if there is one.
    fn sample(&mut self, wait: Duration, threshold: Duration, now: Instant) -> Option<Duration> {
        let previous = std::mem::replace(&mut self.current, wait);
        let candidate = if wait < previous { previous } else { Some(wait).filter(|wait| *wait >= HUNG)? };
        let is_new = self.recorded.is_none_or(|(last, at)| candidate >= 2 * last || now - at >= REPEAT_INTERVAL);
        if candidate < threshold || !is_new {
            return None;
        }

        self.recorded = Some((candidate, now));
        Some(candidate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_disk_is_recorded_once_until_it_gets_worse() {
        let started = Instant::now();
        let mut waits = Waits::default();
        let mut recorded = |samples: &[u64], after: Duration| -> Vec<u128> {
            let mut sample = |ms| waits.sample(Duration::from_millis(ms), Duration::from_millis(500), started + after);
            samples.iter().filter_map(|ms| sample(*ms)).map(|wait| wait.as_millis()).collect()
        };

        assert_eq!(recorded(&[300, 400, 0], Duration::ZERO), [0; 0]);
        assert_eq!(recorded(&[400, 800, 300, 900, 0], Duration::ZERO), [800]);
        assert_eq!(recorded(&[2000, 4000, 5000, 6000, 10_000, 0], Duration::ZERO), [5000, 10_000]);
        assert_eq!(recorded(&[600, 0], REPEAT_INTERVAL), [600]);
    }
}
