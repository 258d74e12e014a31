//! `du`: sizes by prefix. Quorate adds them up itself. From etcd, all values are read, and no history.

use clap::ArgMatches;
use cmdline::fail::Result;
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use cmdline::usage::{self, DEPTH, LIMIT, LONG, request};
use etcdutl::failure;
use inspect::Usage;
use inspect::words::grouped;
use prost::Message;
use proto::etcdserverpb::{RangeRequest, ResponseHeader};
use proto::quoratepb::{UsageRequest, UsageResponse};
use quorate_client::range::prefix_range;
use quorate_client::{Client, Code};

use super::get::serializable;
use crate::global::Session;

const CONSISTENCY: Flag = Flag::text("consistency", "l", "Linearizable(l) or Serializable(s), which needs no quorum");

/// The progress line is updated after this many keys.
const PROGRESS_KEYS: u64 = 1024;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: LONG,
    ..CommandSpec::new("du [options] [prefix]", "Shows which prefixes fill the database")
        .flags(&[DEPTH, LIMIT, CONSISTENCY])
        .reading(1, "Use one `du` for each prefix")
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let serializable = serializable(&CONSISTENCY.value(matches))?;
    let request = UsageRequest { serializable, ..request(matches, arguments(matches).first())? };
    let session = Session::open(matches).await?;
    session.style.format.require_text_or_json()?;
    let progress = Progress::new("adding up the keys");
    let response = match session.timed().usage(request.clone()).await {
        Err(error) if error.code() == Some(Code::Unimplemented) => {
            by_reading(&session.timed(), request.clone(), &progress).await?
        }
        response => response?,
    };
    progress.set("adding up the history".to_owned());
    let history = history(&session.timed(), request).await;
    drop(progress);
    let history = history.unwrap_or_else(|error| {
        out::warning(&format!("the history is not shown: {error}"));
        None
    });
    out::write(usage::text(&response, history.as_ref(), session.style.format).as_bytes())
}

/// `None` if the server is etcd.
async fn history(client: &Client, request: UsageRequest) -> quorate_client::Result<Option<UsageResponse>> {
    match client.usage(UsageRequest { history: true, ..request }).await {
        Err(error) if error.code() == Some(Code::Unimplemented) => Ok(None),
        response => response.map(Some),
    }
}

async fn by_reading(client: &Client, request: UsageRequest, progress: &Progress) -> Result<UsageResponse> {
    let (key, range_end) = prefix_range(&request.prefix);
    let range = RangeRequest { key, range_end, serializable: request.serializable, ..RangeRequest::default() };
    let mut listing = client.list(range).await?;
    let (mut usage, mut done) = (Usage::new(request), 0);
    while let Some(kv) =
        listing.recv().await.map_err(past::Error::while_listing(listing.revision())).map_err(failure::of_past)?
    {
        usage.add(&kv.key, kv.encoded_len() as u64, kv.version);
        done += 1;
        if done % PROGRESS_KEYS == 1 {
            progress.set(format!("{} of {} keys are read", grouped(done), grouped(listing.key_count())));
        }
    }
    Ok(UsageResponse {
        header: Some(ResponseHeader { revision: listing.revision(), ..Default::default() }),
        ..usage.finish()
    })
}
