//! `make-mirror`: copies keys to another cluster, then replicates their changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest, WatchCreateRequest, WatchResponse};
use proto::mvccpb::event::EventType;
use quorate_client::Client;
use quorate_client::range::{FROM_KEY, prefix_end};
use tokio::task::JoinSet;

use crate::global::Session;
use crate::password;
use crate::secure::TlsFlags;

const PREFIX: Flag = Flag::text("prefix", "", "Key-value prefix to mirror");
const REV: Flag = Flag::int("rev", "Specify the kv revision to start to mirror");
const MAX_TXN_OPS: Flag = Flag::new(
    "max-txn-ops",
    Kind::Uint,
    "128",
    "Maximum number of operations permitted in a transaction during syncing updates.",
);
const DEST_PREFIX: Flag = Flag::text(
    "dest-prefix",
    "",
    "destination prefix to mirror a prefix to a different prefix in the destination cluster",
);
const NO_DEST_PREFIX: Flag = Flag::switch("no-dest-prefix", "mirror key-values to the root of the destination cluster");
const DEST_CERT: Flag =
    Flag::text("dest-cert", "", "Identify secure client using this TLS certificate file for the destination cluster");
const DEST_KEY: Flag = Flag::text("dest-key", "", "Identify secure client using this TLS key file");
const DEST_CACERT: Flag =
    Flag::text("dest-cacert", "", "Verify certificates of TLS enabled secure servers using this CA bundle");
const DEST_INSECURE_TRANSPORT: Flag =
    Flag::new("dest-insecure-transport", Kind::Bool, "true", "Disable transport security for client connections");
const DEST_USER: Flag = Flag::text(
    "dest-user",
    "",
    "Destination username[:password] for authentication (prompt if password is not supplied)",
);
const DEST_PASSWORD: Flag = Flag::text(
    "dest-password",
    "",
    "Destination password for authentication (if this option is used, --dest-user option shouldn't include password)",
);

/// The command.
pub const COMMAND: CommandSpec =
    CommandSpec::new("make-mirror [options] <destination>", "Makes a mirror at the destination etcd cluster").flags(&[
        PREFIX,
        REV,
        MAX_TXN_OPS,
        DEST_PREFIX,
        NO_DEST_PREFIX,
        DEST_CERT,
        DEST_KEY,
        DEST_CACERT,
        DEST_INSECURE_TRANSPORT,
        DEST_USER,
        DEST_PASSWORD,
    ]);

/// The maximum number of puts in flight. Their order does not matter during the initial copy.
const PUTS_MAX: usize = 64;
/// The interval at which the number of copied changes is printed.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// Runs the command until an error occurs.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    let [destination] = arguments.as_slice() else {
        return Err(Failure::arguments("make-mirror takes one destination argument"));
    };
    let credentials =
        password::credentials(&DEST_USER.value(matches), DEST_PASSWORD.value(matches), "Destination Password: ")?;
    let session = Session::open(matches).await?;
    let secure = TlsFlags {
        cert: DEST_CERT.value(matches),
        key: DEST_KEY.value(matches),
        cacert: DEST_CACERT.value(matches),
        insecure_transport: DEST_INSECURE_TRANSPORT.is_on(matches),
        skip_verification: false,
    };
    let endpoints = vec![String::from_utf8_lossy(destination).into_owned()];
    let destination = session.client.elsewhere(endpoints, secure.tls()?, credentials);
    let destination = destination.map_err(|error| Failure::from(error).exiting(Exit::BadConnection))?;
    session.log_in(&destination).await?;
    let keys = Keys::of(matches)?;
    let copied = Arc::new(AtomicU64::new(0));
    tokio::spawn(count(copied.clone()));
    let ops_max = usize::try_from(MAX_TXN_OPS.count(matches)).unwrap_or(0).max(1);
    let mirror = Mirror { source: session.client.clone(), destination, keys, ops_max, copied };
    let next = match REV.number(matches) {
        // Skip the initial copy: an earlier run has done it.
        from @ 2.. => from,
        _ => mirror.copy_all().await? + 1,
    };
    mirror.follow(next).await
}

/// Periodically prints the number of copied changes.
async fn count(copied: Arc<AtomicU64>) -> Result<()> {
    loop {
        tokio::time::sleep(REPORT_INTERVAL).await;
        out::line(&copied.load(Ordering::Relaxed).to_string())?;
    }
}

/// The key prefix at the source and at the destination.
#[derive(Debug, PartialEq, Eq)]
struct Keys {
    prefix: Vec<u8>,
    renamed: Vec<u8>,
}

impl Keys {
    fn of(matches: &ArgMatches) -> Result<Keys> {
        let (prefix, renamed) = (PREFIX.value(matches), DEST_PREFIX.value(matches));
        let renamed = match (NO_DEST_PREFIX.is_on(matches), renamed.as_str()) {
            (true, "") => String::new(),
            (true, _) => {
                let text = "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one";
                return Err(Failure::arguments(text));
            }
            (false, "") => prefix.clone(),
            (false, _) => renamed,
        };
        Ok(Keys { prefix: prefix.into(), renamed: renamed.into() })
    }

    /// The start and end of the source key range.
    fn range(&self) -> (Vec<u8>, Vec<u8>) {
        let first = if self.prefix.is_empty() { FROM_KEY.to_vec() } else { self.prefix.clone() };
        (first, prefix_end(&self.prefix).to_vec())
    }

    fn renamed(&self, key: &[u8]) -> Vec<u8> {
        [&self.renamed, key.strip_prefix(&self.prefix[..]).unwrap_or(key)].concat()
    }
}

struct Mirror {
    source: Client,
    destination: Client,
    keys: Keys,
    /// The maximum number of operations per transaction.
    ops_max: usize,
    copied: Arc<AtomicU64>,
}

impl Mirror {
    /// Copies all keys at one revision, and returns that revision.
    async fn copy_all(&self) -> Result<i64> {
        let mut listing = self.source.kv().list(&self.keys.prefix).await?;
        let mut puts = JoinSet::new();
        while let Some(pair) = listing.recv().await? {
            if puts.len() >= PUTS_MAX {
                self.record_put(puts.join_next().await)?;
            }
            let (destination, key) = (self.destination.kv(), self.keys.renamed(&pair.key));
            puts.spawn(async move { destination.put(key, pair.value).await.map(drop) });
        }
        while let Some(put) = puts.join_next().await {
            self.record_put(Some(put))?;
        }
        Ok(listing.revision())
    }

    fn record_put(
        &self,
        put: Option<std::result::Result<quorate_client::Result<()>, tokio::task::JoinError>>,
    ) -> Result<()> {
        let lost = |error| Failure::new(Exit::Error, error);
        put.transpose().map_err(lost)?.transpose()?;
        self.copied.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Copies every change from this revision on.
    async fn follow(&self, start_revision: i64) -> Result<()> {
        let (key, range_end) = self.keys.range();
        let create = WatchCreateRequest {
            key: key.into(),
            range_end: range_end.into(),
            start_revision,
            ..WatchCreateRequest::default()
        };
        let mut watcher = self.source.watch(create);
        while let Some(response) = watcher.recv().await? {
            if let Some(error) = quorate_client::Watcher::cancellation(&response) {
                return Err(error.into());
            }
            for ops in transactions(&response, &self.keys, self.ops_max) {
                let count = ops.len() as u64;
                self.destination.txn(TxnRequest { success: ops, ..TxnRequest::default() }).await?;
                self.copied.fetch_add(count, Ordering::Relaxed);
            }
        }
        Err(Failure::new(Exit::Error, "the watch of the source has ended"))
    }
}

/// Groups the changes into one transaction per revision. A revision with too many changes is split.
fn transactions(response: &WatchResponse, keys: &Keys, ops_max: usize) -> Vec<Vec<RequestOp>> {
    let revision = |event: &proto::mvccpb::Event| event.kv.as_ref().map_or(0, |pair| pair.mod_revision);
    let op = |event: &proto::mvccpb::Event| {
        let pair = event.kv.clone().unwrap_or_default();
        let key = keys.renamed(&pair.key).into();
        let request = match event.r#type() {
            EventType::Put => Request::RequestPut(PutRequest { key, value: pair.value, ..PutRequest::default() }),
            EventType::Delete => {
                Request::RequestDeleteRange(DeleteRangeRequest { key, ..DeleteRangeRequest::default() })
            }
        };
        RequestOp { request: Some(request) }
    };
    let revisions = response.events.chunk_by(|one, next| revision(one) == revision(next));
    let parts = revisions.flat_map(|events| events.chunks(ops_max));
    parts.map(|events| events.iter().map(op).collect()).collect()
}

#[cfg(test)]
mod tests {
    use proto::mvccpb::{Event, KeyValue};

    use super::*;
    use cmdline::cli::parse_alone;

    fn keys(line: &str) -> Result<Keys> {
        let words: Vec<Vec<u8>> = line.split_whitespace().map(Into::into).collect();
        Keys::of(&parse_alone(&COMMAND, &words).expect("valid arguments"))
    }

    #[test]
    fn keys_keep_or_change_their_prefix() {
        for (line, key, expected) in [
            ("", "a/b", "a/b"),
            ("--prefix a/", "a/b", "a/b"),
            ("--prefix a/ --dest-prefix x/", "a/a/b", "x/a/b"),
            ("--dest-prefix x/", "a/b", "x/a/b"),
            ("--prefix a/ --no-dest-prefix", "a/b", "b"),
        ] {
            assert_eq!(keys(line).unwrap().renamed(key.as_bytes()), expected.as_bytes(), "{line}");
        }
        assert_eq!(keys("--dest-prefix x --no-dest-prefix").unwrap_err().exit, Exit::BadArguments);
    }

    #[test]
    fn a_revision_is_a_transaction_unless_it_is_too_long() {
        let event = |revision| {
            let pair = KeyValue { mod_revision: revision, ..KeyValue::default() };
            Event { kv: Some(pair), ..Event::default() }
        };
        let response = WatchResponse { events: [1, 1, 1, 2, 3].map(event).to_vec(), ..WatchResponse::default() };
        let lengths: Vec<usize> = transactions(&response, &keys("").unwrap(), 2).iter().map(Vec::len).collect();
        assert_eq!(lengths, [2, 1, 1, 1]);
    }
}
