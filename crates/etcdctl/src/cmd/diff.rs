//! `diff`: the changes below a prefix between two revisions.

use std::cmp::Ordering;

use bytes::Bytes;
use clap::ArgMatches;
use client::range::range_of;
use client::{Client, Listing};
use inspect::words::count;
use proto::etcdserverpb::RangeRequest;
use serde_json::json;

use super::past::{history_command, readable};
use crate::fail::{Failure, Result, while_listing};
use crate::flag::Flag;
use crate::global::{Session, record_connection};
use crate::out;
use crate::print::keys::Change;
use crate::print::{Format, unsupported};
use crate::progress::Progress;
use crate::spec::{CommandSpec, arguments};

const FROM: Flag = Flag::int("from", "The earlier revision (required)");
const TO: Flag = Flag::int("to", "The later revision (default: the current one)");
const PREFIX: Flag = Flag::switch("prefix", "Has no effect, because the argument is always a prefix");
const KEYS_ONLY: Flag = Flag::switch("keys-only", "List the keys without their values");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Lists the keys that were created, deleted or changed, with the lines of their values that differ. A key with the same
value and lease at both revisions is not listed. The whole prefix is read twice.
",
    ..CommandSpec::new("diff [options] <prefix> --from <revision>", "Shows the changes between two revisions")
        .flags(&[FROM, TO, KEYS_ONLY, PREFIX])
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let Ok([prefix]) = <[Vec<u8>; 1]>::try_from(arguments(matches)) else {
        return Err(Failure::arguments("diff command needs 1 argument, the prefix; \"\" means all keys"));
    };
    let (from, to) = (FROM.number(matches), TO.number(matches));
    if to < 0 {
        return Err(Failure::arguments("--to must not be negative"));
    }
    if from < 1 {
        record_connection(matches);
        let history = history_command(&prefix, true);
        return Err(Failure::arguments(format!("give --from a revision, 1 or more; {history} lists them")));
    }
    let session = Session::open(matches).await?;
    let is_json = is_json(&session)?;
    let _progress = Progress::new("comparing the revisions");
    for (flag, revision) in [(FROM, from), (TO, to)] {
        readable(&session.timed(), &prefix, true, &flag, revision).await?;
    }
    let mut changes = Changes::open(&session.timed(), range_of(&prefix, true), from, to).await?;
    let (mut found, mut listed) = (0, Vec::new());
    while let Some(mut change) = changes.next().await? {
        found += 1;
        if !is_json {
            out::write(change.text(KEYS_ONLY.is_on(matches)).as_bytes())?;
            continue;
        }
        if KEYS_ONLY.is_on(matches) {
            change.before.iter_mut().chain(&mut change.after).for_each(|kv| kv.value = Bytes::new());
        }
        listed.push(change.json());
    }
    let to = changes.after.revision();
    out::line(&match is_json {
        true => json!({ "from": from, "to": to, "changes": listed }).to_string(),
        false => format!("{} from revision {from} to {to}.", count(found, "change")),
    })
}

/// Whether the format is JSON. The only other one is `simple`.
pub fn is_json(session: &Session) -> Result<bool> {
    session.style.format.require_text_or_json()?;
    if session.style.format == Format::Table {
        Err(unsupported("table"))
    } else {
        Ok(session.style.format == Format::Json)
    }
}

/// The keys of a range that differ between two revisions, in order.
pub struct Changes {
    pub before: Listing,
    pub after: Listing,
}

impl Changes {
    /// A revision of 0 is the current one.
    pub async fn open(client: &Client, range: (Bytes, Bytes), before: i64, after: i64) -> Result<Changes> {
        let (key, range_end) = range;
        let range = RangeRequest { key, range_end, ..RangeRequest::default() };
        let list = |revision| client.list(RangeRequest { revision, ..range.clone() });
        Ok(Changes {
            before: list(before).await.map_err(while_listing(before))?,
            after: list(after).await.map_err(while_listing(after))?,
        })
    }

    pub async fn next(&mut self) -> Result<Option<Change>> {
        let (in_before, in_after) = (while_listing(self.before.revision()), while_listing(self.after.revision()));
        loop {
            let before = self.before.peek().await.map_err(in_before)?;
            let order = match (before, self.after.peek().await.map_err(in_after)?) {
                (None, None) => return Ok(None),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(before), Some(after)) => before.key.cmp(&after.key),
            };
            let mut change = Change { before: None, after: None };
            if order.is_le() {
                change.before = self.before.next().await?;
            }
            if order.is_ge() {
                change.after = self.after.next().await?;
            }
            if !matches!((&change.before, &change.after), (Some(a), Some(b)) if (&a.value, a.lease) == (&b.value, b.lease))
            {
                // A slice would keep its whole page in memory.
                for kv in change.before.iter_mut().chain(&mut change.after) {
                    (kv.key, kv.value) = (Bytes::copy_from_slice(&kv.key), Bytes::copy_from_slice(&kv.value));
                }
                return Ok(Some(change));
            }
        }
    }
}
