//! Reads nodes through API version 2. It must never change the source.

use std::collections::{BTreeMap, BTreeSet};

use cmdline::fail::{Exit, Failure, Result};
use hyper::Method;
use jiff::Timestamp;
use quorate_client::ErrorKind;
use syntax::version::Version;
use v2keys::{Action, Path, Record};

use super::hidden::Files;
use crate::v2::cluster::Cluster;
use crate::v2::error::Error;
use crate::v2::http::{Request, Response, boolean};
use crate::v2::reply::{Node, Reply};

/// etcd has no API version 2 from this version on, so a server that has it is Quorate.
const QUORATE_MIN: (u64, u64) = (3, 6);
/// The number of digits in the name of an in-order key.
const ORDER_DIGITS: usize = 20;
/// The error code of API version 2 for a user who lacks a permission.
const UNAUTHORIZED: u64 = 110;
/// The error codes for a path that does not exist, and for one below a key.
const ABSENT: [u64; 2] = [100, 104];

/// What is copied.
#[derive(Clone, Debug, Default)]
pub struct Contents {
    /// All nodes. The directory of each is among them, unless it is the root.
    pub nodes: BTreeMap<Path, Record>,
    /// The nodes that are included only because a path lies below them.
    pub ancestors: BTreeSet<Path>,
    /// The index of the source at the first read.
    pub index: u64,
    /// No in-order key has a higher name.
    pub offset: u64,
    /// The id of the source cluster, if the source is Quorate.
    pub quorate_cluster: Option<u64>,
}

impl Contents {
    /// Adds a listing.
    fn add(&mut self, reply: Reply) -> Result<()> {
        self.offset = self.offset.max(reply.index);

        let mut listed = BTreeSet::new();
        for node in reply.nodes {
            let path = Path::new(node.key.as_bytes());
            if !listed.insert(path.clone()) {
                let text =
                    format!("several names at the source are not UTF-8 and read as {}; rename them", name(&path));
                return Err(Failure::new(Exit::Error, text));
            }
            self.nodes.insert(path, record(node)?);
        }
        Ok(())
    }

    /// A node that differs in a later reading, unless it has only expired. `now` is in nanoseconds since 1970.
    pub fn first_change<'a>(&'a self, later: &'a Contents, now: u64) -> Option<&'a Path> {
        let is_due = |path: Path| self.nodes.get(&path).and_then(|record| record.expires).is_some_and(|at| at <= now);
        let has_expired = |path: &Path| std::iter::successors(Some(path.clone()), Path::parent).any(is_due);

        let written = later.nodes.iter().find(|(path, record)| self.nodes.get(path) != Some(record));
        let deleted = || self.nodes.keys().find(|path| !later.nodes.contains_key(path) && !has_expired(path));
        written.map(|(path, _)| path).or_else(deleted)
    }
}

/// Whether the source may have replaced bytes that are not UTF-8.
pub fn is_lossy(text: &[u8]) -> bool {
    String::from_utf8_lossy(text).contains(char::REPLACEMENT_CHARACTER)
}

/// The path as a user writes it.
pub fn name(path: &Path) -> String {
    if path.is_root() { "/".to_owned() } else { String::from_utf8_lossy(path.text()).into_owned() }
}

/// Reads the trees at these paths, and the directories above them. The trees have the hidden nodes that `files` name.
pub async fn read(source: &mut Cluster, paths: &[Path], files: Option<&Files>) -> Result<Contents> {
    let mut contents = Contents::default();
    let (mut cluster_id, mut raft_index) = (None, 0);
    for (at, path) in paths.iter().enumerate() {
        let response = get(source, path, Depth::Tree).await.map_err(|error| failed(&name(path), error))?;
        let reply = Reply::of(&response).map_err(|error| failed(&name(path), error))?;
        cluster_id = u64::from_str_radix(response.header("x-etcd-cluster-id"), 16).ok();
        contents.index = if at == 0 { reply.index } else { contents.index };
        raft_index = response.header("x-raft-index").parse().unwrap_or(raft_index);
        contents.add(reply)?;
    }

    let hidden = files.map_or(Ok(Vec::new()), |files| files.hidden_paths(cluster_id, raft_index))?;
    for path in hidden.iter().filter(|hidden| paths.iter().any(|path| hidden.below(path).is_some())) {
        match get(source, path, Depth::Tree).await.and_then(|response| Reply::of(&response)) {
            Ok(reply) => contents.add(reply)?,
            Err(Error::Refused { code, .. }) if ABSENT.contains(&code) => {
                // A snapshot has U+FFFD in place of other bytes, and so does not tell the real name.
                if std::str::from_utf8(path.text()).is_ok() && is_lossy(path.text()) {
                    let text = format!(
                        "the name of the hidden node {} is not UTF-8. Delete or rename it, and wait for etcd's next \
                         snapshot. Or add --skip-hidden, and give the real paths of all hidden nodes",
                        name(path)
                    );
                    return Err(Failure::new(Exit::Error, text));
                }
            }
            Err(error) => return Err(failed(&name(path), error)),
        }
    }

    for ancestor in paths.iter().flat_map(|path| std::iter::successors(path.parent(), Path::parent)) {
        if !ancestor.is_root() && !contents.nodes.contains_key(&ancestor) {
            let reply = get(source, &ancestor, Depth::Children).await.and_then(|response| Reply::of(&response));
            let mut reply = reply.map_err(|error| failed(&name(&ancestor), error))?;
            contents.nodes.insert(ancestor.clone(), record(reply.nodes.swap_remove(0))?);
            contents.ancestors.insert(ancestor);
        }
    }
    contents.nodes.remove(&Path::root());

    let version = source.send(&Request::get("/version")).await.map_err(|error| failed("the version", error))?.json();
    let version = version["etcdserver"].as_str().and_then(Version::parse);
    if version.is_some_and(|version| version.major_minor() >= QUORATE_MIN) {
        contents.quorate_cluster = cluster_id;
        // Quorate's names exceed its index if its own keys were copied.
        contents.offset = contents.nodes.keys().filter_map(order).fold(contents.offset, u64::max);
    }
    Ok(contents)
}

fn failed(what: &str, error: Error) -> Failure {
    let text = match error {
        // The server's advice to replace the last members of etcd would lose the keys.
        Error::MixedCluster(_) => "it is a Quorate member. Name one that still runs etcd".to_owned(),
        Error::Refused { code: UNAUTHORIZED, .. } => {
            format!("{error}. Give a user who may read all keys with --from-user")
        }
        _ => error.to_string(),
    };
    let kind = (error == Error::Deadline).then_some(ErrorKind::Timeout);
    Failure { kind, ..Failure::new(Exit::Error, format!("cannot read {what} from the source: {text}")) }
}

/// The current index of the source.
pub async fn index(source: &mut Cluster) -> std::result::Result<u64, Error> {
    // The error for a missing key has the index too, and is shorter than a listing.
    let response = get(source, &Path::new(b"/_copy-v2"), Depth::Children).await?;
    if response.status == 404 { Ok(response.index()) } else { Reply::of(&response).map(|reply| reply.index) }
}

/// How much of a directory is read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Depth {
    Children,
    Tree,
}

async fn get(source: &mut Cluster, path: &Path, depth: Depth) -> std::result::Result<Response, Error> {
    let parameters = [("quorum", boolean(true)), ("recursive", boolean(depth == Depth::Tree))];
    source.send(&Request::key(Method::GET, if path.is_root() { b"/" } else { path.text() }, &parameters)).await
}

fn record(Node { key, is_dir, value, expiration, .. }: Node) -> Result<Record> {
    let invalid = |error| Failure::new(Exit::Error, format!("{key} has an invalid expiration at the source: {error}"));
    let expires = (!expiration.is_empty()).then(|| expiration.parse::<Timestamp>()).transpose().map_err(invalid)?;
    let expires = expires.map(|time| u64::try_from(time.as_nanosecond().max(1)).unwrap_or(u64::MAX));
    Ok(Record { is_dir, created: 0, action: Action::Create, expires, value: value.into() })
}

/// The number in the name of an in-order key. Real ones begin with zeros.
fn order(path: &Path) -> Option<u64> {
    let name = std::str::from_utf8(path.text().rsplit(|byte| *byte == b'/').next()?).ok()?;
    name.parse().ok().filter(|_| name.len() == ORDER_DIGITS && name.starts_with("00"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expiration_is_absolute() {
        let expires =
            |text: &str| record(Node { expiration: text.into(), ..Node::default() }).map(|found| found.expires);
        assert_eq!(expires(""), Ok(None));
        assert_eq!(expires("1970-01-01T01:00:01.5+01:00"), Ok(Some(1_500_000_000)));
        assert_eq!(expires("1969-01-01T00:00:00Z"), Ok(Some(1)));
        assert!(expires("tomorrow").is_err());
    }

    #[test]
    fn an_expiry_is_no_change() {
        let contents = |nodes: &[(&str, &str, Option<u64>)]| {
            let node = |&(path, value, expires): &(&str, &str, _)| {
                let node = Node { value: value.into(), ..Node::default() };
                (Path::new(path.as_bytes()), Record { expires, ..record(node).unwrap() })
            };
            Contents { nodes: nodes.iter().map(node).collect(), ..Contents::default() }
        };
        let copied = contents(&[("/a", "1", None), ("/d", "", Some(10)), ("/d/b", "1", None)]);
        let change = |later: &[_], now| copied.first_change(&contents(later), now).map(name);

        assert_eq!(change(&[("/a", "1", None)], 10), None);
        assert_eq!(change(&[("/a", "1", None)], 9).unwrap(), "/d");
        assert_eq!(change(&[("/a", "2", None)], 10).unwrap(), "/a");
        assert_eq!(change(&[], 10).unwrap(), "/a");
    }

    #[test]
    fn only_in_order_names_raise_the_offset() {
        let orders = ["/q/00000000000000000017", "/q/17", "/q/18446744073709551615"];
        assert_eq!(orders.map(|path| order(&Path::new(path.as_bytes()))), [Some(17), None, None]);
    }
}
