//! Nodes in JSON, with the order of fields and the omissions of etcd.

use crate::time;
use crate::tree::Node;
use syntax::go::json::push_string;

/// Appends `{` and the fields that precede `nodes`.
pub(crate) fn open_node(out: &mut String, node: &Node, now: u64) {
    open(out, node);
    if !node.is_dir() {
        out.push_str(r#","value":"#);
        push_string(out, &node.record.value);
    }
    if let Some(expires) = node.record.expires {
        out.extend([r#","expiration":""#, &time::format(expires), "\""]);
        if expires > now {
            out.extend([r#","ttl":"#, &(expires - now).div_ceil(time::SECOND).to_string()]);
        }
    }
}

/// Appends `{`, the key, and whether it is a directory.
pub(crate) fn open(out: &mut String, node: &Node) {
    if node.path.is_root() {
        return out.push_str(r#"{"dir":true"#);
    }
    out.push_str(r#"{"key":"#);
    push_string(out, node.path.text());
    if node.is_dir() {
        out.push_str(r#","dir":true"#);
    }
}

/// Appends the indexes and `}`.
pub(crate) fn close(out: &mut String, node: &Node, modified: u64) {
    if !node.path.is_root() {
        out.extend([r#","modifiedIndex":"#, &modified.to_string(), r#","createdIndex":"#, &node.created().to_string()]);
    }
    out.push('}');
}
