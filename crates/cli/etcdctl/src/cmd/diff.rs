//! `diff`: the changes below a prefix between two revisions.

use std::cmp::Ordering;

use archive::read::Target;
use bytes::Bytes;
use clap::ArgMatches;
use client::range::range_of;
use inspect::words::count;
use serde_json::json;

use super::decoding::{self, SHOW_MANAGED_FIELDS, SHOW_SECRETS};
use super::past::{self, Keys, history_command, readable};
use crate::archive_flags::{ARCHIVE, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE, describe};
use crate::fail::{Failure, Result};
use crate::flag::Flag;
use crate::global::{Session, record_connection};
use crate::out;
use crate::print::keys::Change;
use crate::print::{Format, unsupported};
use crate::progress::Progress;
use crate::spec::{CommandSpec, arguments};

const FROM: Flag = Flag::text("from", "", "The earlier revision (required); with --archive, also a time");
const TO: Flag = Flag::text("to", "", "The later revision (default: the current one); with --archive, also a time");
const PREFIX: Flag = Flag::switch("prefix", "Has no effect, because the argument is always a prefix");
const KEYS_ONLY: Flag = Flag::switch("keys-only", "List the keys without their values");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Lists the keys that were created, deleted or changed, with the lines of their values that differ. A key with the same
value and lease at both revisions is not listed. The whole prefix is read twice. Kubernetes objects are compared as
YAML, except with -w json.

With --archive, the given revisions or times are read from there. The cluster is then needed only without --to. For a
snapshot file, --from defaults to its revision.
",
    ..CommandSpec::new("diff [options] <prefix> --from <revision>", "Shows the changes between two revisions").flags(&[
        FROM,
        TO,
        KEYS_ONLY,
        PREFIX,
        SHOW_SECRETS,
        SHOW_MANAGED_FIELDS,
        ARCHIVE,
        IDENTITY,
        TIMELINE,
        TEMP_DIR,
        CLOUD_CREDENTIALS,
    ])
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let Ok([prefix]) = <[Vec<u8>; 1]>::try_from(arguments(matches)) else {
        return Err(Failure::arguments("diff command needs 1 argument, the prefix; \"\" means all keys"));
    };
    let (from, to) = (past::target(&FROM, matches)?, past::target(&TO, matches)?);
    if matches!(to, Some(Target::Revision(..0))) {
        return Err(Failure::arguments("--to must not be negative"));
    }
    let to = to.filter(|to| *to != Target::Revision(0));
    if matches!(from, Some(Target::Revision(..1))) || (from.is_none() && !past::is_file(matches)) {
        record_connection(matches);
        crate::archive_flags::record(matches);
        let history = history_command(&prefix, true);
        let or_time = if ARCHIVE.is_given(matches) { ", or a time" } else { "" };
        return Err(Failure::arguments(format!("give --from a revision, 1 or more{or_time}; {history} lists them")));
    }
    let needs_cluster = to.is_none() || !ARCHIVE.is_given(matches);
    let session =
        if needs_cluster { Session::open(matches).await? } else { Session::without_login(matches, &[]).await? };
    let (is_json, client, range) = (is_json(&session)?, session.timed(), range_of(&prefix, true));
    let progress = Progress::new("comparing the revisions");
    let mut source = past::source(matches, &progress).await?;
    let mut open = async |flag: &Flag, target: Option<Target>| match (&mut source, target) {
        (Some(source), Some(target)) => Keys::archived(source, &range, target).await,
        (None, Some(Target::Revision(revision))) => {
            readable(&client, &prefix, true, flag, revision).await?;
            Keys::list(&client, &range, revision).await
        }
        _ => Keys::list(&client, &range, 0).await,
    };
    let mut changes =
        Changes { before: open(&FROM, from.or(Some(Target::Newest))).await?, after: open(&TO, to).await? };
    let (mut found, mut listed) = (0, Vec::new());
    while let Some(mut change) = changes.next().await? {
        found += 1;
        if !is_json {
            out::write(change.text((!KEYS_ONLY.is_on(matches)).then(|| decoding::view(matches))).as_bytes())?;
            continue;
        }
        if KEYS_ONLY.is_on(matches) {
            change.before.iter_mut().chain(&mut change.after).for_each(|kv| kv.value = Bytes::new());
        }
        listed.push(change.json());
    }
    let [from, to] = [&changes.before, &changes.after].map(Keys::point);
    out::line(&match is_json {
        true => json!({ "from": from.revision, "to": to.revision, "changes": listed }).to_string(),
        false => format!("{} from revision {} to {}.", count(found, "change"), describe(&from), describe(&to)),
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
    pub before: Keys,
    pub after: Keys,
}

impl Changes {
    pub async fn next(&mut self) -> Result<Option<Change>> {
        loop {
            let order = match (self.before.peek().await?, self.after.peek().await?) {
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
