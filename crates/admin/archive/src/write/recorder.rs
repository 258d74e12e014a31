//! Turns the events of a watch into chunks, and detects a history that is not the recorded one.
//!
//! It uses no clock and no connection. The time up to which the record is complete advances only through linearizable
//! reads, so a member that is cut off cannot make it look current.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use proto::mvccpb::event::EventType;
use proto::mvccpb::{Event, KeyValue};
use store::reply::key_value::KeyValueRef;

use crate::messages::{AuthState, EVENTS_FIELD, Fingerprint, Header, Mark, Summary};
use crate::name::Chunk;
use crate::{Error, Time};

/// Revisions that arrive in the same period of this many milliseconds share a mark.
const MARK_PERIOD: i64 = 100;
/// The most reads that are remembered while the watch lags behind.
const PROBES_MAX: usize = 1000;

/// The result of a linearizable read.
#[derive(Clone, Copy, Debug)]
pub struct Probe {
    /// When it was sent. All writes acknowledged before have at most its revision.
    pub sent: Time,
    pub revision: i64,
    pub cluster: u64,
    pub term: u64,
}

/// Why the timeline cannot be continued.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Broken {
    #[error("the connection broke before the first snapshot or change")]
    NoFingerprint,
    #[error("the id of the cluster has changed from {was:x} to {is:x}")]
    ClusterId { was: u64, is: u64 },
    #[error("the cluster has gone back from revision {from} to {to}")]
    RevisionWentBack { from: i64, to: i64 },
    #[error("the cluster has gone back from term {from} to {to}")]
    TermWentBack { from: u64, to: u64 },
    #[error("the clock has jumped from {from} to {to}")]
    ClockJumped { from: Time, to: Time },
    #[error("the cluster has another history than the recorded one")]
    OtherHistory,
    #[error("the cluster's revision {0} is not the recorded one")]
    OtherRevision(i64),
    #[error("the watch has not repeated the recorded revision {0}")]
    NotRepeated(i64),
    #[error("the watch has sent an event without a key")]
    NoKey,
    #[error("the watch has sent revision {sent} after {last}")]
    OutOfOrder { sent: i64, last: i64 },
    #[error("revision {compacted} was compacted while the archiver was at {last}")]
    Compacted { compacted: i64, last: i64 },
    #[error("{limit} objects wait for the store, which is the limit")]
    TooManyChunks { limit: i64 },
    #[error(transparent)]
    Spool(Arc<Error>),
}

pub struct Recorder {
    /// The revision after which the timeline began.
    first_revision: i64,
    /// The last probe that was checked.
    last_probe: Probe,
    /// The probes that the watch has not reached.
    probes: VecDeque<Probe>,
    /// The revision of the last event.
    revision: i64,
    /// The fingerprint of the events of `revision` so far. It is unknown for the revision after which the timeline began.
    fingerprint: Option<Fingerprint>,
    /// The events of `revision` that a new watch has repeated, until they match.
    repeated: Option<Fingerprint>,
    /// The next chunk, and the last one.
    chunk: Chunk,
    last_chunk: Chunk,
    /// The auth state in the last chunk or snapshot.
    last_auth: Option<AuthState>,
    /// The revision that the auth state in the last chunk covers.
    last_auth_covers: i64,
    /// The digest in the last chunk.
    last_digest: Option<u64>,
    events: Vec<u8>,
    pub header: Header,
}

impl Recorder {
    /// Begins after the revision of the probe.
    pub fn new(probe: Probe) -> Recorder {
        let chunk = Chunk { sequence: 0, revision: probe.revision, arrived: probe.sent, confirmed: probe.sent };
        Recorder {
            first_revision: probe.revision,
            last_probe: probe,
            probes: VecDeque::new(),
            revision: probe.revision,
            fingerprint: None,
            repeated: None,
            chunk,
            last_chunk: chunk,
            last_auth: None,
            last_auth_covers: probe.revision,
            last_digest: None,
            events: Vec::new(),
            header: Header { after: probe.revision, auth_covers: probe.revision, ..Header::default() },
        }
    }

    /// The label that the next chunk would have now.
    pub fn position(&self) -> Chunk {
        self.chunk
    }

    /// The revision of the last probe.
    pub fn newest_revision(&self) -> i64 {
        self.last_probe.revision
    }

    /// The term of the last probe.
    pub fn term(&self) -> u64 {
        self.last_probe.term
    }

    pub fn event_bytes(&self) -> usize {
        self.events.len()
    }

    /// Whether a new watch has yet to show that it continues this history.
    pub fn is_unchecked(&self) -> bool {
        self.repeated.is_some()
    }

    /// Whether the watch has yet to deliver a revision that is known to exist.
    pub fn is_behind(&self) -> bool {
        !self.probes.is_empty()
    }

    /// Prepares for a new watch, after the first probe of its member. It must begin at [`Recorder::watch_from`].
    pub fn resume(&mut self, probe: Probe) -> Result<(), Broken> {
        let Some(fingerprint) = self.fingerprint else {
            return Err(Broken::NoFingerprint);
        };
        if probe.revision < self.revision {
            return Err(Broken::RevisionWentBack { from: self.revision, to: probe.revision });
        }
        self.repeated = (fingerprint.changes > 0).then(Fingerprint::default);
        self.probe(probe)
    }

    /// A watch repeats the last revision. That is compared, and older etcd would omit a compacted deletion otherwise.
    pub fn watch_from(&self) -> i64 {
        self.revision
    }

    /// Takes the fingerprint of the first revision, and the first auth state, from a snapshot.
    pub fn learn(&mut self, revision: i64, snapshot: Summary) {
        if revision == self.revision && self.fingerprint.is_none() {
            self.fingerprint = Some(snapshot.fingerprint);
        }
        self.last_auth.get_or_insert(snapshot.auth);
    }

    /// Adds a probe that was sent after the previous one had returned.
    pub fn probe(&mut self, probe: Probe) -> Result<(), Broken> {
        let last = self.last_probe;
        if probe.cluster != last.cluster {
            return Err(Broken::ClusterId { was: last.cluster, is: probe.cluster });
        } else if probe.revision < last.revision {
            return Err(Broken::RevisionWentBack { from: last.revision, to: probe.revision });
        } else if probe.term < last.term {
            return Err(Broken::TermWentBack { from: last.term, to: probe.term });
        }
        self.last_probe = probe;
        if self.probes.len() == PROBES_MAX {
            self.probes.pop_back();
        }
        self.probes.push_back(probe);
        self.confirm();
        Ok(())
    }

    fn confirm(&mut self) {
        while self.repeated.is_none()
            && let Some(probe) = self.probes.pop_front_if(|probe| probe.revision <= self.chunk.revision)
        {
            self.chunk.confirmed = self.chunk.confirmed.max(probe.sent);
        }
    }

    /// Adds an event that has arrived at `now`. Returns its KeyValue if it is new.
    pub fn add<'a>(&mut self, event: &'a Event, now: Time) -> Result<Option<&'a KeyValue>, Broken> {
        let kv = event.kv.as_ref().ok_or(Broken::NoKey)?;
        let fields = fields(kv);
        let mod_revision = kv.mod_revision;
        let is_deletion = is_deletion(event);
        let differs = || Err(Broken::OtherRevision(self.revision));
        if let Some(repeated) = &mut self.repeated {
            repeated.add(is_deletion, &fields);
            if mod_revision != self.revision {
                return differs();
            } else if Some(*repeated) == self.fingerprint {
                self.repeated = None;
                self.confirm();
            }
            return Ok(None);
        }
        if mod_revision == self.revision && self.chunk.revision == self.revision {
            return if mod_revision == self.first_revision { Ok(None) } else { differs() };
        } else if mod_revision == self.revision + 1 {
            self.complete(now);
            (self.revision, self.fingerprint) = (mod_revision, None);
        } else if mod_revision != self.revision {
            return Err(Broken::OutOfOrder { sent: mod_revision, last: self.revision });
        }
        self.fingerprint.get_or_insert_default().add(is_deletion, &fields);
        prost::encoding::message::encode(EVENTS_FIELD, event, &mut self.events);
        Ok(Some(kv))
    }

    /// Records that the revision of the last event has no further ones.
    pub fn complete(&mut self, now: Time) {
        if self.chunk.revision == self.revision || self.repeated.is_some() {
            return;
        }
        // Rounded up, so that a restore to a time never has a later write.
        let arrived = Time(now.0 + 1).max(self.chunk.arrived).max(self.chunk.confirmed);
        (self.chunk.revision, self.chunk.arrived) = (self.revision, arrived);
        let mark = Mark { revision: self.revision, confirmed: self.chunk.confirmed.0, arrived: arrived.0 };
        match self.header.marks.last_mut() {
            Some(last) if (last.arrived - 1) / MARK_PERIOD == (arrived.0 - 1) / MARK_PERIOD => {
                *last = Mark { confirmed: last.confirmed, ..mark };
            }
            _ => self.header.marks.push(mark),
        }
        self.confirm();
    }

    /// Whether a chunk would add anything. An idle cluster gets one per `heartbeat`, so that its times are restorable.
    pub fn needs_chunk(&self, heartbeat: Duration) -> bool {
        let (Header { marks, leases, hashes, .. }, last) = (&self.header, self.last_chunk);
        let has_content = !self.events.is_empty() || !marks.is_empty() || !leases.is_empty() || !hashes.is_empty();
        let confirms_last_write = last.confirmed < last.arrived.ceil() && self.chunk.confirmed >= last.arrived.ceil();
        has_content
            || self.header.digest != self.last_digest
            || self.header.auth_covers > self.last_auth_covers
            || self.header.auth.zip(self.last_auth).is_some_and(|(now, last)| now != last)
            || (confirms_last_write && last.revision > self.first_revision)
            || (self.chunk.confirmed > last.confirmed && self.chunk.confirmed.since(last.confirmed) >= heartbeat)
    }

    /// The last known revision of the users and roles, or 0.
    pub fn auth_revision(&self) -> u64 {
        self.header.auth.or(self.last_auth).map_or(0, |auth| auth.revision)
    }

    /// Ends the chunk, possibly within a revision. Returns its label and its content.
    pub fn cut(&mut self) -> (Chunk, Vec<u8>) {
        let (after, auth, auth_covers) = (self.chunk.revision, self.header.auth, self.header.auth_covers);
        let digest = self.header.digest;
        let next =
            Header { after, is_continued: self.revision > after, auth, auth_covers, digest, ..Header::default() };
        let mut content = std::mem::take(&mut self.events);
        content.extend(std::mem::replace(&mut self.header, next).encode_to_vec());
        (self.last_chunk, self.last_auth) = (self.chunk, auth.or(self.last_auth));
        self.last_auth_covers = auth_covers;
        self.last_digest = digest;
        self.chunk.sequence += 1;
        (self.last_chunk, content)
    }
}

pub fn fields(kv: &KeyValue) -> KeyValueRef<'_> {
    let &KeyValue { create_revision, mod_revision, version, lease, .. } = kv;
    KeyValueRef { key: &kv.key, create_revision, mod_revision, version, value: &kv.value, lease }
}

pub fn is_deletion(event: &Event) -> bool {
    event.r#type == i32::from(EventType::Delete)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::Events;

    fn probe(sent: i64, revision: i64) -> Probe {
        Probe { sent: Time(sent), revision, cluster: 1, term: 2 }
    }

    fn add(recorder: &mut Recorder, now: i64, events: &[(i64, &'static str)]) -> Result<(), Broken> {
        events.iter().try_for_each(|&(mod_revision, key)| {
            let kv = Some(KeyValue { key: key.into(), mod_revision, ..KeyValue::default() });
            recorder.add(&Event { kv, ..Event::default() }, Time(now)).map(drop)
        })
    }

    /// Has recorded revision 6, with the keys a and b.
    fn recorder() -> Recorder {
        let mut recorder = Recorder::new(probe(1000, 5));
        add(&mut recorder, 1010, &[(5, "old"), (6, "a"), (6, "b")]).unwrap();
        recorder.complete(Time(1010));
        recorder
    }

    fn cut(recorder: &mut Recorder) -> (Chunk, Header, usize) {
        let (label, content) = recorder.cut();
        (label, Header::decode(&content[..]).unwrap(), Events::decode(&content[..]).unwrap().events.len())
    }

    #[test]
    fn only_a_read_that_the_watch_has_reached_confirms_a_time() {
        let mut recorder = recorder();
        recorder.probe(probe(2000, 7)).unwrap();
        assert_eq!(recorder.position().confirmed, Time(1000));
        add(&mut recorder, 9000, &[(7, "c")]).unwrap();
        recorder.complete(Time(9000));
        let (label, header, events) = cut(&mut recorder);
        assert_eq!((label.revision, label.confirmed, events), (7, Time(2000), 3));
        assert_eq!(header.marks[1], Mark { revision: 7, confirmed: 1000, arrived: 9001 });
    }

    #[test]
    fn a_revision_continues_across_chunks_and_watches() {
        let mut recorder = recorder();
        add(&mut recorder, 1020, &[(7, "c")]).unwrap();
        assert_eq!(cut(&mut recorder).0.revision, 6);
        recorder.resume(probe(2000, 7)).unwrap();
        assert_eq!(recorder.watch_from(), 7);
        add(&mut recorder, 2010, &[(7, "c"), (7, "d")]).unwrap();
        recorder.complete(Time(2010));
        let (label, header, events) = cut(&mut recorder);
        assert_eq!((label.sequence, label.revision, header.after, header.is_continued, events), (1, 7, 6, true, 1));
    }

    #[test]
    fn another_history_is_never_appended_or_confirmed() {
        for events in [&[(6, "a"), (7, "c")][..], &[(6, "a"), (6, "x"), (7, "c")], &[(7, "c")]] {
            let mut recorder = recorder();
            recorder.resume(probe(2000, 6)).unwrap();
            assert!(matches!(add(&mut recorder, 2010, events), Err(Broken::OtherRevision(6))));
            let (label, _, events) = cut(&mut recorder);
            assert_eq!((label.confirmed, events), (Time(1000), 2));
        }
        let good = probe(2000, 6);
        for other in [probe(2000, 5), Probe { cluster: 2, ..good }, Probe { term: 1, ..good }] {
            assert!(recorder().resume(other).is_err(), "{other:?}");
        }
        assert!(matches!(add(&mut recorder(), 1020, &[(8, "c")]), Err(Broken::OutOfOrder { sent: 8, last: 6 })));
    }

    #[test]
    fn an_idle_cluster_gets_one_more_chunk_and_then_only_heartbeats() {
        let (mut recorder, mut cuts) = (recorder(), Vec::new());
        for second in 1..700 {
            if recorder.needs_chunk(Duration::from_secs(300)) {
                cuts.push(recorder.cut().0.confirmed.0 / 1000);
            }
            recorder.probe(probe((second + 1) * 1000, 6)).unwrap();
        }
        assert_eq!(cuts, [1, 2, 302, 602]);
    }
}
