//! The output formats `simple`, `extended` and `json`.

use cmdline::fail::Result;
use cmdline::out;
use syntax::go::json::string;

use super::reply::{Node, Reply};
use crate::print::object::Object;

/// Prints a reply. As in etcdctl, an unknown format is reported, but is no failure.
pub fn reply(reply: &Reply, format: &str) -> Result<()> {
    let (node, is_delete) = (reply.node(), reply.action == "delete");
    let previous = reply.previous.first().map(|node| format!("PrevNode.Value: {}\n", node.value)).unwrap_or_default();
    let text = match format {
        "simple" if is_delete => previous,
        "simple" => format!("{}\n", node.value),
        "extended" => {
            let Node { key, created, modified, ttl, value, .. } = node;
            let value = if is_delete { String::new() } else { format!("\n{value}\n") };
            format!(
                "Key: {key}\nCreated-Index: {created}\nModified-Index: {modified}\n{previous}\
                 TTL: {ttl}\nIndex: {}\n{value}",
                reply.index
            )
        }
        "json" => {
            let object = Object::new().raw("action", string(&reply.action)).raw("node", json(&reply.nodes));
            object.raw("prevNode", json(&reply.previous)).finish() + "\n"
        }
        _ => unreachable!("the format was checked"),
    };
    out::write(text.as_bytes())
}

/// Nests a tree again, with the fields of Go's client.
fn json(nodes: &[Node]) -> String {
    let mut out = String::from(if nodes.is_empty() { "null" } else { "" });
    // The fields that follow the children of each open directory.
    let mut tails: Vec<String> = Vec::new();
    for (at, node) in nodes.iter().enumerate() {
        let head = Object::new().raw("key", string(&node.key)).boolean("dir", node.is_dir);
        let head = head.raw("value", string(&node.value)).finish();
        let tail = Object::new().raw("createdIndex", node.created).raw("modifiedIndex", node.modified);
        let tail = tail.text("expiration", &node.expiration).number("ttl", node.ttl).finish();
        out.extend([&head[..head.len() - 1], ",\"nodes\":"]);
        let next = nodes.get(at + 1).map_or(0, |next| next.depth);
        if next > node.depth {
            out.push('[');
            tails.push(format!("],{}", &tail[1..]));
        } else {
            out.extend(["null,", &tail[1..]]);
            out.extend(tails.drain(next..).rev());
            out.extend((next > 0).then_some(','));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flat_tree_is_nested_again() {
        let nodes = [0, 1, 2, 1, 2].map(|depth| Node { depth, key: depth.to_string(), ..Node::default() });
        let short = json(&nodes).replace(r#","createdIndex":0,"modifiedIndex":0"#, "").replace(r#""value":"","#, "");
        let branch = r#"{"key":"1","nodes":[{"key":"2","nodes":null}]}"#;
        assert_eq!(short, format!(r#"{{"key":"0","nodes":[{branch},{branch}]}}"#));
        assert_eq!(json(&[]), "null");
    }
}
