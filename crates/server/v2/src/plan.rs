//! Turns a write into one transaction, by the nodes in a View.
//!
//! A set compares only the kind of the node, so concurrent sets of a key do not conflict. Writes of different keys
//! conflict only while they create the same directory, or in-order keys in it. A plan whose comparison fails has no
//! effect, and is made again.

use crate::access::{Identified, Kind, Mode};
use crate::error::{Code, Error};
use crate::request::Write;
use crate::tree::{self, Lookup, Node};
use bytes::Bytes;
use node::{Handle, View};
use parking_lot::Mutex;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use store::AlarmKind;
use store::keys::KeyRange;
use v2keys::{Action, Path, Record};

/// The number of directories in [`LastNames`].
const DIRECTORIES_MAX: usize = 1024;
/// After this many conflicts, a write compares no more than its request demands. It would otherwise always lose against
/// a stream of other writes to the key.
const STRICT_CONFLICTS_MAX: u32 = 2;
/// From the second conflict on, the name of an in-order key skips four times as many numbers, up to this many times.
const SKIPS_MAX: u32 = 10;

/// A transaction, and what it does if it succeeds.
pub(crate) struct Plan {
    /// Exactly one operation asks for the previous key-value: that of the node.
    pub txn: TxnRequest,
    pub path: Path,
    /// `None` for a removal.
    pub record: Option<Record>,
}

/// Plans a write that has had this many `conflicts`.
///
/// # Errors
/// If the write is refused in this View.
pub(crate) fn plan(handle: &Handle, who: &Identified, write: &Write, conflicts: u32) -> Result<Plan, Error> {
    let Write { action, path, .. } = write;
    let require = |is_allowed: bool| if is_allowed { Ok(()) } else { Err(Error::unauthorized()) };
    if write.is_in_order {
        require(who.may_access(Mode::Write, path, Kind::Directory))?;
        return in_order(handle, &who.view, write, conflicts);
    }
    let is_new = matches!(action, Action::Set | Action::Create);
    require(if is_new {
        who.may_access(Mode::Write, path, Kind::directory_if(write.is_dir))
    } else {
        who.may_look_up(Mode::Write, path)
    })?;
    if path.is_root() && *action != Action::CompareAndDelete {
        return Err(Error::new(Code::RootReadOnly, "/"));
    }
    let node = match Lookup::new(handle, &who.view, path)? {
        Lookup::Missing { parent, paths } if is_new && !write.is_refresh => return Ok(create(write, &parent, paths)),
        lookup => lookup.found()?,
    };
    require(who.may_access(Mode::Write, path, Kind::directory_if(node.is_dir())))?;
    let refuse = |code| Err(Error::new(code, path.text()));
    match action {
        Action::Create => refuse(Code::NodeExists),
        Action::Update if !node.is_dir() || write.value.is_empty() => Ok(replace(write, node, conflicts)),
        Action::Delete if !node.is_dir() => Ok(remove(&who.view, *action, &node, vec![same_kind(&node)])),
        Action::Delete if write.is_recursive => Ok(remove(&who.view, *action, &node, vec![same_kind(&node)])),
        Action::Delete if write.is_dir => {
            let (key, range_end) = path.descendants();
            if who.view.count(KeyRange::from_wire(&key, &range_end)) > 0 {
                return refuse(Code::DirNotEmpty);
            }
            Ok(remove(&who.view, *action, &node, vec![same_kind(&node), Compare { range_end, ..absent(key) }]))
        }
        _ if node.is_dir() => refuse(Code::NotFile),
        Action::CompareAndDelete => {
            check_previous(write, &node).map(|()| remove(&who.view, *action, &node, guard(write, &node, conflicts)))
        }
        Action::CompareAndSwap => check_previous(write, &node).map(|()| replace(write, node, conflicts)),
        _ => Ok(replace(write, node, conflicts)),
    }
}

/// Removes a node whose TTL has ended, unless it has been written again.
pub(crate) fn expire(view: &View, node: &Node) -> Plan {
    remove(view, Action::Expire, node, vec![unchanged(node)])
}

fn check_previous(write: &Write, node: &Node) -> Result<(), Error> {
    let mut differences = Vec::new();
    if !write.previous_value.is_empty() && write.previous_value != node.record.value {
        differences.push([b"[", &write.previous_value[..], b" != ", &node.record.value, b"]"].concat());
    }
    if write.previous_index != 0 && write.previous_index != node.modified() {
        differences.push(format!("[{} != {}]", write.previous_index, node.modified()).into_bytes());
    }
    if differences.is_empty() { Ok(()) } else { Err(Error::new(Code::CompareFailed, differences.join(&b' '))) }
}

/// Creates the first of `paths`. The others are its missing ancestors, up to the child of `parent`.
fn create(write: &Write, parent: &Node, mut paths: Vec<Path>) -> Plan {
    let mut compare = vec![absent(paths[paths.len() - 1].key().clone())];
    compare.extend((!parent.path.is_root()).then(|| same_kind(parent)));
    let value = if write.is_dir { Bytes::new() } else { write.value.clone() };
    let record = Record { is_dir: write.is_dir, created: 0, action: write.action, expires: write.expires, value };
    let mut plan = store(paths.remove(0), record, compare);
    plan.txn
        .success
        .extend(paths.iter().map(|path| put(path.key().clone(), tree::plain_directory().encode(), Previous::Omitted)));
    plan
}

/// Creates an in-order key. Its name is the next revision, if no other write comes first. The transaction ensures only
/// that names rise in the order in which keys are created.
fn in_order(handle: &Handle, view: &View, write: &Write, conflicts: u32) -> Result<Plan, Error> {
    let (parent, mut paths) = match Lookup::new(handle, view, &write.path)? {
        Lookup::Found(node) if node.is_dir() => (node, Vec::new()),
        Lookup::Found(_) => return Err(Error::new(Code::NotDir, write.path.text())),
        Lookup::Missing { parent, paths } => (parent, paths),
    };
    let order_key = write.path.order_key();
    let number = |key: &[u8]| tree::number(view, key).map_err(|fault| handle.fail(fault));
    let highest = number(&order_key)?;
    let next_index = number(v2keys::OFFSET.as_bytes())?.unwrap_or(0) + view.revision().cast_unsigned() + 1;
    // Without the skip, a follower would always lose against the newer names of a busy leader.
    let lowest = next_index.max(highest.unwrap_or(0) + 4u64.pow(conflicts.saturating_sub(1).min(SKIPS_MAX)));
    let name = format!("{:020}", next_name(handle.extension(), &write.path, lowest));
    paths.insert(0, Path::new(&[write.path.text(), b"/", name.as_bytes()].concat()));
    let mut plan = create(write, &parent, paths);
    plan.txn.compare.push(match highest {
        Some(_) => value(order_key.clone(), CompareResult::Less, name.clone()),
        None => absent(order_key.clone()),
    });
    plan.txn.success.push(put(order_key, name.into(), Previous::Omitted));
    Ok(plan)
}

/// The hashes of directories, each with the highest name of an in-order key that this member has proposed in it.
/// Concurrent requests thus get different names.
struct LastNames([Mutex<(u64, u64)>; DIRECTORIES_MAX]);

impl Default for LastNames {
    fn default() -> LastNames {
        LastNames([const { Mutex::new((0, 0)) }; _])
    }
}

/// Reserves a name from `lowest` on. It does not depend on other directories, which may belong to other users.
fn next_name(names: &LastNames, directory: &Path, lowest: u64) -> u64 {
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(directory);
    let mut last = names.0[hash as usize % DIRECTORIES_MAX].lock();
    *last = (hash, if last.0 == hash { lowest.max(last.1 + 1) } else { lowest });
    last.1
}

/// Writes over an existing node. A set makes a new node, and the other actions keep the created index.
fn replace(write: &Write, node: Node, conflicts: u32) -> Plan {
    let (is_set, compare) = (write.action == Action::Set, guard(write, &node, conflicts));
    let is_dir = if is_set { write.is_dir } else { node.is_dir() };
    let record = Record {
        is_dir,
        created: if is_set { 0 } else { node.created() },
        action: if write.is_refresh { Action::Refresh } else { write.action },
        expires: write.expires,
        value: match (is_dir, write.is_refresh) {
            (true, _) => Bytes::new(),
            (false, true) => node.record.value,
            (false, false) => write.value.clone(),
        },
    };
    store(node.path, record, compare)
}

/// The comparisons of a write to an existing node.
///
/// Those after [`STRICT_CONFLICTS_MAX`] do not notice a set that has made a new node meanwhile. The write then keeps
/// the created index of the older one.
fn guard(write: &Write, node: &Node, conflicts: u32) -> Vec<Compare> {
    let needs_value = write.is_refresh || !write.previous_value.is_empty();
    if node.is_dir() || (write.action == Action::Set && !needs_value) {
        vec![same_kind(node)]
    } else if conflicts < STRICT_CONFLICTS_MAX || write.previous_index != 0 || node.is_foreign {
        vec![unchanged(node)]
    } else if needs_value {
        same_content(node)
    } else {
        vec![same_kind(node)]
    }
}

fn store(path: Path, record: Record, compare: Vec<Compare>) -> Plan {
    let success = vec![put(path.key().clone(), record.encode(), Previous::Returned)];
    Plan { txn: TxnRequest { compare, success, failure: Vec::new() }, path, record: Some(record) }
}

/// Removes a node and its descendants.
fn remove(view: &View, action: Action, node: &Node, compare: Vec<Compare>) -> Plan {
    let delete = |(key, range_end), previous| RequestOp {
        request: Some(Request::RequestDeleteRange(DeleteRangeRequest {
            key,
            range_end,
            prev_kv: previous == Previous::Returned,
        })),
    };
    let mut success = Vec::new();
    // The alarm refuses every put. Watchers then see a plain deletion, but the space is freed.
    if action != Action::Delete && !view.alarms().any(AlarmKind::NO_SPACE) {
        success.push(put(v2keys::REMOVAL.into(), action.name().into(), Previous::Omitted));
    }
    success.push(delete((node.path.key().clone(), Bytes::new()), Previous::Returned));
    if node.is_dir() {
        success.extend(node.path.dependent_keys().map(|range| delete(range, Previous::Omitted)));
    }
    Plan { txn: TxnRequest { compare, success, failure: Vec::new() }, path: node.path.clone(), record: None }
}

/// Whether the response to an operation has what it replaces.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Previous {
    Returned,
    Omitted,
}

fn put(key: Bytes, value: Bytes, previous: Previous) -> RequestOp {
    let prev_kv = previous == Previous::Returned;
    RequestOp { request: Some(Request::RequestPut(PutRequest { key, value, prev_kv, ..PutRequest::default() })) }
}

fn absent(key: Bytes) -> Compare {
    compare(key, CompareTarget::Version, CompareResult::Equal, TargetUnion::Version(0))
}

fn unchanged(node: &Node) -> Compare {
    compare(node.path.key().clone(), CompareTarget::Mod, CompareResult::Equal, TargetUnion::ModRevision(node.written))
}

/// The node is still a key, or still the same directory. A directory must be removed before it can become a key.
fn same_kind(node: &Node) -> Compare {
    let key = node.path.key().clone();
    if node.is_dir() {
        compare(key, CompareTarget::Create, CompareResult::Equal, TargetUnion::CreateRevision(node.key_created))
    } else if node.is_foreign {
        unchanged(node)
    } else {
        // The records of directories sort before those of keys.
        value(key, CompareResult::Greater, Record::FILE.to_owned())
    }
}

/// The record still begins with the same kind and hash. They end with a space, which precedes `!`.
fn same_content(node: &Node) -> Vec<Compare> {
    let (key, content) = (node.path.key(), node.record.content());
    let end = format!("{}!", content.trim_end());
    vec![value(key.clone(), CompareResult::Greater, content), value(key.clone(), CompareResult::Less, end)]
}

/// Compares the value of a key. This fails if the key does not exist.
fn value(key: Bytes, result: CompareResult, other: String) -> Compare {
    compare(key, CompareTarget::Value, result, TargetUnion::Value(other.into()))
}

fn compare(key: Bytes, target: CompareTarget, result: CompareResult, other: TargetUnion) -> Compare {
    Compare { result: result.into(), target: target.into(), key, target_union: Some(other), range_end: Bytes::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn high_names_in_one_directory_do_not_raise_those_of_others() {
        let names = LastNames::default();
        assert_eq!([(); 2].map(|()| next_name(&names, &Path::new(b"high"), 1 << 63)), [1 << 63, (1 << 63) + 1]);
        for number in 0..20 * DIRECTORIES_MAX {
            assert_eq!(next_name(&names, &Path::new(number.to_string().as_bytes()), 5), 5);
        }
    }
}
