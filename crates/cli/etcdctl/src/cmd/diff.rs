//! `diff`: the changes below a prefix between two revisions.

use archive::read::Target;
use bytes::Bytes;
use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::flag::Flag;
use cmdline::format::{Format, unsupported};
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use etcdutl::archive_flags::{ARCHIVE, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE};
use etcdutl::failure;
use inspect::words::count;
use past::{Changes, Keys, Scope, describe};
use serde_json::json;

use super::decoding::{self, SHOW_MANAGED_FIELDS, SHOW_SECRETS};
use super::past_flags::{self, history_command, unreadable, warn};
use crate::global::{Session, record_connection};
use crate::print::keys::{change_json, change_text};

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
    let (from, to) = (past_flags::target(&FROM, matches)?, past_flags::target(&TO, matches)?);
    if matches!(to, Some(Target::Revision(..0))) {
        return Err(Failure::arguments("--to must not be negative"));
    }
    let to = to.filter(|to| *to != Target::Revision(0));
    if matches!(from, Some(Target::Revision(..1))) || (from.is_none() && !past_flags::is_file(matches)) {
        record_connection(matches);
        etcdutl::archive_flags::record(matches);
        let history = history_command(&prefix, Scope::Prefix);
        let or_time = if ARCHIVE.is_given(matches) { ", or a time" } else { "" };
        return Err(Failure::arguments(format!("give --from a revision, 1 or more{or_time}; {history} lists them")));
    }
    let needs_cluster = to.is_none() || !ARCHIVE.is_given(matches);
    let session =
        if needs_cluster { Session::open(matches).await? } else { Session::without_login(matches, &[]).await? };
    let (is_json, client, range) = (is_json(&session)?, session.timed(), Scope::Prefix.range(&prefix));
    let progress = Progress::new("comparing the revisions");
    let mut source = past_flags::source(matches, &progress).await?;
    let mut open = async |flag: &Flag, target: Option<Target>| {
        let keys = match (&mut source, target) {
            (Some(source), Some(target)) => Keys::archived(source, &range, target, &warn).await,
            (None, Some(Target::Revision(revision))) => {
                let checked = past::readable(&client, &prefix, Scope::Prefix, revision).await;
                checked.map_err(|error| unreadable(error, &prefix, Scope::Prefix, flag))?;
                Keys::list(&client, &range, revision).await
            }
            _ => Keys::list(&client, &range, 0).await,
        };
        keys.map_err(failure::of_past)
    };
    let mut changes =
        Changes { before: open(&FROM, from.or(Some(Target::Newest))).await?, after: open(&TO, to).await? };
    let (mut found, mut listed) = (0, Vec::new());
    while let Some(mut change) = changes.next().await.map_err(failure::of_past)? {
        found += 1;
        if !is_json {
            out::write(change_text(&change, (!KEYS_ONLY.is_on(matches)).then(|| decoding::view(matches))).as_bytes())?;
            continue;
        }
        if KEYS_ONLY.is_on(matches) {
            change.before.iter_mut().chain(&mut change.after).for_each(|kv| kv.value = Bytes::new());
        }
        listed.push(change_json(&change));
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
