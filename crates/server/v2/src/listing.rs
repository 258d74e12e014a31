//! The response to a read: a key, or a directory with its children.
//!
//! It is produced in pieces, so its memory does not depend on the number of nodes. Children are always sorted.

use crate::tree::{self, Node};
use crate::{json, response, time};
use bytes::Bytes;
use fair::Flow;
use futures_util::stream;
use http::{Response, StatusCode};
use net::page::Body;
use node::shares::Length;
use node::{Handle, View};
use proto::etcdserverpb::RangeRequest;
use std::io;
use std::time::Duration;
use store::Fault;
use tokio::sync::mpsc;
use v2keys::Path;

/// A piece ends when it has this size, or after this many look-ups. The first piece is made on an edge thread.
const PIECE_BYTES: usize = 64 * 1024;
const PIECE_STEPS: usize = 250;
/// A response is aborted if its client does not read a piece for this long, because it keeps old files on disk.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(60);

/// The response for `node`. Children of directories below it are listed only if `is_recursive`.
pub(crate) fn respond(
    handle: &Handle,
    flow: Flow,
    view: View,
    node: Node,
    is_recursive: bool,
) -> Result<Response<Body>, node::Error> {
    let mut listing = Listing { view, is_recursive, now: time::now(), open: Vec::new() };
    let mut first = r#"{"action":"get","node":"#.to_owned();
    listing.begin(&mut first, node, Children::Listed);
    if listing.fill(&mut first).map_err(|fault| handle.fail(fault))? {
        return Ok(response::json(StatusCode::OK, first));
    }
    let (sender, pieces) = mpsc::channel(1);
    let handle = handle.clone();
    tokio::spawn(async move {
        let _panics = os::threads::ConnectionGuard;
        let mut piece = (first, false);
        while sender.send_timeout(piece, UNREAD_TIMEOUT).await.is_ok() && !listing.open.is_empty() {
            let fill = move || {
                let mut text = String::new();
                listing.fill(&mut text).map(|is_last| (listing, (text, is_last)))
            };
            (listing, piece) = match handle.shares().read(&flow, Length::Long, fill).await {
                Ok(filled) => filled,
                Err(fault) => return drop(handle.fail(fault)),
            };
        }
    });
    Ok(response::streamed(stream::try_unfold(Some(pieces), async |pieces| {
        let Some(mut pieces) = pieces else { return Ok(None) };
        let (text, is_last) = pieces.recv().await.ok_or(io::ErrorKind::TimedOut)?;
        Ok(Some((text, (!is_last).then_some(pieces))))
    })))
}

struct Listing {
    view: View,
    is_recursive: bool,
    now: u64,
    /// The directories whose children are being listed, outermost first.
    open: Vec<Directory>,
}

struct Directory {
    node: Node,
    /// The keys of its descendants. The range begins after the children that were listed.
    rest: RangeRequest,
    has_listed: bool,
}

/// Whether a listing descends into a directory.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Children {
    Listed,
    Omitted,
}

impl Listing {
    /// Appends the next piece. Returns whether the response is complete.
    fn fill(&mut self, out: &mut String) -> Result<bool, Fault> {
        for _ in 0..PIECE_STEPS {
            if self.open.is_empty() || out.len() >= PIECE_BYTES {
                break;
            }
            self.step(out)?;
        }
        if self.open.is_empty() {
            out.push_str("}\n");
        }
        Ok(self.open.is_empty())
    }

    fn begin(&mut self, out: &mut String, node: Node, children: Children) {
        json::open_node(out, &node, self.now);
        if node.is_dir() && children == Children::Listed {
            let (key, range_end) = node.path.descendants();
            let rest = RangeRequest { key, range_end, keys_only: true, ..RangeRequest::default() };
            self.open.push(Directory { node, rest, has_listed: false });
        } else {
            json::close(out, &node, node.modified());
        }
    }

    /// Handles the next key of the innermost directory, or closes it.
    fn step(&mut self, out: &mut String) -> Result<(), Fault> {
        let Some(mut directory) = self.open.pop() else { return Ok(()) };
        let (found, _) = tree::scan(&self.view, &directory.rest, &directory.rest.key, 1)?;
        let Some(key) = found.first().map(|encoded| tree::fields(encoded).key) else {
            out.extend(directory.has_listed.then_some(']'));
            json::close(out, &directory.node, directory.node.modified());
            return Ok(());
        };
        let start = directory.node.path.key().len() + 1;
        let slash = key[start..].iter().position(|byte| *byte == b'/');
        directory.rest.key = Bytes::from(match slash {
            // Skip the descendants of a child. `0` follows `/`.
            Some(length) => [&key[..start + length], b"0"].concat(),
            None => [key, b"\0"].concat(),
        });
        let path = Path::of_key(key).filter(|_| slash.is_none() && !key[start..].starts_with(b"_"));
        let child = path.map_or(Ok(None), |path| tree::node_at(&self.view, &path, self.view.revision()))?;
        if child.is_some() {
            out.push_str(if directory.has_listed { "," } else { r#","nodes":["# });
            directory.has_listed = true;
        }
        self.open.push(directory);
        if let Some(child) = child {
            self.begin(out, child, if self.is_recursive { Children::Listed } else { Children::Omitted });
        }
        Ok(())
    }
}
