//! `archive prune`

use std::sync::Arc;

use crate::archive_flags::{self, CLOUD_CREDENTIALS, RETAIN, TIMELINE, given};
use crate::failure;
use archive::Location;
use archive::prune::{History, Plan};
use clap::ArgMatches;
use cmdline::confirm::{DRY_RUN, YES, ask};
use cmdline::fail::Result;
use cmdline::flag::Flag;
use cmdline::format::Format;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use cmdline::table::{Names, Table, listing};
use inspect::words::count;
use serde_json::{Value, json};
use syntax::go::size::si;

pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Shows each history with its retention, and asks before it removes what has expired. A history that has not been written
for longer than its retention is abandoned, and is removed with its newest state. The most recent history never is.

Only this command shortens a recorded retention. With --retain, the states that the archive has now keep the shorter
period for good. An archiver may run meanwhile, and applies its own setting to later states.

Examples:
  etcdutl archive prune /backup/etcd
  etcdutl archive prune /backup/etcd --retain 1d
",
    ..CommandSpec::new("prune <location> [options]", "Removes expired objects and abandoned histories").flags(&[
        Flag { help: "Shorten the recorded retention to this period", ..RETAIN },
        Flag { help: "Prune only the history or the cluster whose id begins with this", ..TIMELINE },
        DRY_RUN,
        YES,
        CLOUD_CREDENTIALS,
    ])
};

pub async fn run(location: &str, matches: &ArgMatches, format: Format) -> Result<()> {
    let (retain, progress) = (archive_flags::retain(matches)?, Progress::new("listing the archive"));
    let location = Location::open(location, archive_flags::credentials(matches)).map_err(failure::of_archive)?;
    location.wait_out_failures(Arc::new(|text| out::warning(&text)));
    let plan = Plan::new(&location, given(&TIMELINE, matches).as_deref(), retain).await.map_err(failure::of_archive)?;
    drop(progress);
    let (objects, is_text) = (plan.objects(), format != Format::Json);
    let shortens = plan.histories.iter().any(|history| history.is_shortened);
    if is_text {
        let titles = vec!["last written", "revision", "retention", "to remove", "cluster", "timeline"];
        let table = listing(format, Table { titles, rows: plan.histories.iter().map(row).collect() }, Names::Last);
        out::write((table + if objects == 0 { "Nothing has expired.\n" } else { "" }).as_bytes())?;
        if let Some(retain) = retain
            && shortens
        {
            out::line(&format!("This shortens the retention of the present states to {retain} for good."))?;
        }
    } else {
        out::line(
            &json!({ "histories": plan.histories.iter().map(object).collect::<Value>(), "objects": objects })
                .to_string(),
        )?;
    }
    if (objects == 0 && !shortens) || DRY_RUN.is_on(matches) {
        return Ok(());
    }

    let question = if shortens { "Continue?".to_owned() } else { format!("Remove {}?", count(objects, "object")) };
    ask(matches, is_text.then_some(&format!("{question} This cannot be undone.")))?;

    let _progress = Progress::new("removing objects");
    let removed = plan.apply(&location).await.map_err(failure::of_archive)?;
    let shortened = if shortens { ", and shortened the retention" } else { "" };
    if is_text { out::line(&format!("Removed {}{shortened}.", count(removed, "object"))) } else { Ok(()) }
}

fn row(History { cluster, timeline, revision, end, retain, is_abandoned, bytes, .. }: &History) -> Vec<String> {
    let removed = match bytes {
        0 => "nothing".to_owned(),
        _ => format!("{}, {}", if *is_abandoned { "EVERYTHING" } else { "older states" }, si(*bytes)),
    };
    vec![
        end.floor().to_string(),
        revision.to_string(),
        retain.to_string(),
        removed,
        format!("{cluster:x}"),
        timeline.clone(),
    ]
}

fn object(History { cluster, timeline, revision, end, retain, is_shortened, is_abandoned, bytes }: &History) -> Value {
    json!({
        "cluster": format!("{cluster:x}"), "timeline": timeline, "lastRevision": revision, "lastWritten": end.rfc_3339(),
        "retain": retain.to_string(), "shortened": is_shortened, "abandoned": is_abandoned, "bytes": bytes,
    })
}
