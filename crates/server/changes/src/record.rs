//! The record of a run: which txns it has sent, and which revisions they got. It has no values.
//!
//! ```text
//! begin 87f4a69189e65bf1 41
//! prefix L2FwcC8=
//! sent 5b0f0a1c9d3e7a42
//! applied 43
//! sent 0c71d2e8aa904b13
//! ```
//!
//! Each [`Line`] is appended before the next step, so the record is right whenever the writer is killed. A repetition
//! appends to the same record.

use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use twox_hash::XxHash3_64;

use crate::change::{Change, Scope};
use crate::region::Region;

/// One line of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line {
    /// A run begins.
    Begin {
        /// The id of the cluster.
        cluster: u64,
        /// A revision before the first txn.
        revision: i64,
    },
    /// The run changes some of these keys.
    Region(Region),
    /// A txn with this digest is about to be sent.
    Sent(u64),
    /// That txn got this revision.
    Applied(i64),
    /// That txn had no effect.
    Failed,
    /// A txn without a digest has written this revision. The console reports a single change in this way.
    Wrote(i64),
    /// Nothing remains to be repeated.
    Complete,
}

impl Line {
    /// The line that precedes the txn of these changes.
    pub fn sent(changes: &[Change]) -> Line {
        let digests = changes.iter().map(|change| digest(change.key(), change.after.as_ref().map(|kv| &kv.value[..])));
        Line::Sent(digests.fold(0, u64::wrapping_add))
    }

    fn parse(line: &str) -> Option<Line> {
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let region =
            |scope, name| Some(Line::Region(Region { name: BASE64_STANDARD.decode(name).ok()?.into(), scope }));
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["begin", cluster, revision] => {
                Some(Line::Begin { cluster: hex(cluster)?, revision: revision.parse().ok()? })
            }
            ["prefix", name] => region(Scope::Prefix, name),
            ["key", name] => region(Scope::Key, name),
            ["sent", digest] => hex(digest).map(Line::Sent),
            ["applied", revision] => revision.parse().ok().map(Line::Applied),
            ["wrote", revision] => revision.parse().ok().map(Line::Wrote),
            ["failed"] => Some(Line::Failed),
            ["complete"] => Some(Line::Complete),
            _ => None,
        }
    }
}

/// With the line break.
impl fmt::Display for Line {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Line::Begin { cluster, revision } => writeln!(out, "begin {cluster:x} {revision}"),
            Line::Region(Region { name, scope }) => {
                let word = if *scope == Scope::Key { "key" } else { "prefix" };
                writeln!(out, "{word} {}", BASE64_STANDARD.encode(name))
            }
            Line::Sent(digest) => writeln!(out, "sent {digest:016x}"),
            Line::Applied(revision) => writeln!(out, "applied {revision}"),
            Line::Wrote(revision) => writeln!(out, "wrote {revision}"),
            Line::Failed => writeln!(out, "failed"),
            Line::Complete => writeln!(out, "complete"),
        }
    }
}

/// The digest of a txn is the wrapping sum of those of its writes, so their order does not matter. A deletion has no
/// value.
pub(crate) fn digest(key: &[u8], value: Option<&[u8]>) -> u64 {
    let of_key = XxHash3_64::oneshot(key);
    value.map_or(of_key, |value| XxHash3_64::oneshot_with_seed(of_key, value))
}

/// What the lines of a record say.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Record {
    pub(crate) cluster: u64,
    pub(crate) regions: Vec<Region>,
    /// Those that have or may have had an effect.
    pub(crate) txns: Vec<Txn>,
    /// Whether nothing remains to be repeated.
    pub is_complete: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Txn {
    pub digest: Option<u64>,
    /// A revision before its own.
    pub after: i64,
    /// Unknown if no answer has arrived.
    pub revision: Option<i64>,
}

impl Record {
    /// Fails with the number of an invalid line. A last line without its line break was not written completely.
    pub fn parse(text: &str) -> Result<Record, usize> {
        let mut record = Record::default();
        let mut latest = None;
        for (number, line) in (1..).zip(text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'))) {
            let open = record.txns.last_mut().filter(|txn| txn.revision.is_none());
            match (Line::parse(line.trim_end_matches('\r')).ok_or(number)?, latest, open) {
                (Line::Begin { cluster, revision }, ..) if revision > 0 => {
                    record.cluster = cluster;
                    latest = Some(revision);
                }
                (Line::Region(region), Some(_), _) => record.regions.push(region),
                (Line::Sent(digest), Some(after), _) => {
                    record.txns.push(Txn { digest: Some(digest), after, revision: None })
                }
                (Line::Wrote(revision), Some(after), _) if revision > after => {
                    record.txns.push(Txn { digest: None, after: revision - 1, revision: Some(revision) });
                }
                (Line::Applied(revision), _, Some(txn)) if revision > txn.after => {
                    *txn = Txn { after: revision - 1, revision: Some(revision), ..*txn };
                    latest = Some(revision);
                }
                (Line::Failed, _, Some(_)) => drop(record.txns.pop()),
                (Line::Complete, Some(_), _) => record.is_complete = true,
                _ => return Err(number),
            }
        }

        latest.ok_or(1_usize)?;
        record.regions = Region::outermost(record.regions);
        Ok(record)
    }

    /// The revision before the first txn, if there is one.
    pub fn before(&self) -> Option<i64> {
        self.txns.iter().map(|txn| txn.after).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records outlast the program that has written them.
    const FORMAT_1: &str = "begin 87f4 41\nprefix L2E=\nsent 0000000000000001\napplied 43\nsent 0000000000000002\n\
                            begin 87f4 50\nkey L2Ev\nkey L2I=\nsent 0000000000000003\nfailed\nwrote 52\ncomplete\n";

    #[test]
    fn a_record_has_the_txns_that_may_have_had_an_effect() {
        let lines = FORMAT_1.lines().map(|line| Line::parse(line).unwrap().to_string());
        assert_eq!(lines.collect::<String>(), FORMAT_1);

        let region = |name: &'static str, scope| Region { name: name.into(), scope };
        let expected = Record {
            cluster: 0x87f4,
            regions: vec![region("/a", Scope::Prefix), region("/b", Scope::Key)],
            txns: vec![
                Txn { digest: Some(1), after: 42, revision: Some(43) },
                Txn { digest: Some(2), after: 43, revision: None },
                Txn { digest: None, after: 51, revision: Some(52) },
            ],
            is_complete: true,
        };
        assert_eq!(Record::parse(FORMAT_1), Ok(expected));
    }

    #[test]
    fn a_torn_line_is_ignored_and_other_text_is_refused() {
        assert_eq!(Record::parse("begin 1 41\nsent 1\napplied 4").unwrap().txns[0].revision, None);
        for (text, line) in [("", 1), ("keys:\n", 1), ("sent 1\n", 1), ("begin 1 41\napplied 42\n", 2)] {
            assert_eq!(Record::parse(text), Err(line), "{text}");
        }
    }

    #[test]
    fn the_digest_is_the_same_in_every_release() {
        assert_eq!(digest(b"", None), 0x2d06_8005_38d3_94c2);
        assert_ne!(digest(b"a", None), digest(b"a", Some(b"")));
    }
}
