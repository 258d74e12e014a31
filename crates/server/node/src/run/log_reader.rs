//! The thread that reads entries from the write-ahead log for members that catch up.

use super::inbox::Inbox;
use member::core::Input;
use member::log::LogReader;
use raft::Fetch;
use std::sync::mpsc::Receiver;

/// Executes fetches until Core is dropped. Raft has at most one fetch outstanding for each peer.
pub fn drive(mut reader: LogReader, fetches: &Receiver<Fetch>, inbox: &Inbox) {
    for fetch in fetches {
        let read = reader.read(&fetch);
        if !read.as_ref().is_ok_and(|entries| !entries.is_empty()) {
            let reason = "the entries that it needs exceeded the limit on disk space for members that catch up";
            tracing::warn!(
                "remote-peer-id" = %fetch.to.hex(),
                index = fetch.first.0,
                reason = read.as_ref().err().map_or(reason.to_owned(), ToString::to_string),
                "a member cannot catch up from the write-ahead log, and needs a snapshot"
            );
        }
        inbox.report(Input::Fetched(fetch, read.unwrap_or_default()));
    }
}
