//! The change of one node, as writers and watchers see it.
//!
//! Each write is one revision. Its first event is that of the node, except that a removal may begin with
//! [`v2keys::REMOVAL`]. The other events belong to the node's ancestors or descendants, and are not reported.

use crate::tree::{self, Node};
use crate::{json, time};
use node::View;
use store::{Event, EventKind, Fault};
use v2keys::{Action, Path};

/// What a revision did to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    pub action: Action,
    pub revision: i64,
    /// The node as it was written, or as it was before its removal.
    pub node: Node,
    pub previous: Option<Node>,
}

impl Change {
    /// The removal of `node`.
    pub fn removal(action: Action, revision: i64, node: Node) -> Change {
        Change { action, revision, previous: Some(node.clone()), node }
    }

    /// Reads the change of the node at `path` from its event. The revision before it must not be compacted. `removal`
    /// is the action if the event is a deletion.
    pub fn read(
        view: &View,
        revision: i64,
        path: Path,
        event: &Event,
        removal: Action,
    ) -> Result<Option<Change>, Fault> {
        let previous = tree::node_at(view, &path, revision - 1)?;
        if event.kind == EventKind::Delete {
            return Ok(previous.map(|node| Change::removal(removal, revision, node)));
        }
        let node = Node::decode(path, &event.kv);
        let change = Change { action: node.record.action, revision, node, previous };
        // A client of version 3 can store any action.
        Ok(Some(if change.is_removal() { Change { action: Action::Set, ..change } } else { change }))
    }

    /// Whether the node no longer exists.
    pub fn is_removal(&self) -> bool {
        matches!(self.action, Action::Delete | Action::CompareAndDelete | Action::Expire)
    }

    /// One line of JSON.
    pub fn to_json(&self) -> String {
        let now = time::now();
        let mut out = format!(r#"{{"action":"{}","node":"#, self.action.name());
        if self.is_removal() {
            json::open(&mut out, &self.node);
        } else {
            json::open_node(&mut out, &self.node, now);
        }
        json::close(&mut out, &self.node, self.revision.cast_unsigned());
        if let Some(previous) = &self.previous {
            out.push_str(r#","prevNode":"#);
            json::open_node(&mut out, previous, now);
            json::close(&mut out, previous, previous.modified());
        }
        out + "}\n"
    }
}
