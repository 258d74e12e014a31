//! The responses of `/v2/keys`.
//!
//! Directories can be nested deeper than any stack allows. A tree is therefore a flat list, and is read without
//! recursion.

use serde_json::{Deserializer, Value};

use super::error::Error;
use super::http::Response;

/// A key or a directory.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// How many directories of the response contain it.
    pub depth: usize,
    /// The path. It is empty for the root.
    pub key: String,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// The value.
    pub value: String,
    /// The index that created it.
    pub created: u64,
    /// The index that last changed it.
    pub modified: u64,
    /// When it expires, as in RFC 3339. Empty if it does not.
    pub expiration: String,
    /// The seconds until it expires.
    pub ttl: i64,
}

/// A successful response.
#[derive(Debug, Default)]
pub struct Reply {
    /// What the request did.
    pub action: String,
    /// The node, followed by its descendants, each directory before its contents. It is never empty.
    pub nodes: Vec<Node>,
    /// The node before the change, in the same form. It may be empty.
    pub previous: Vec<Node>,
    /// The index of the store.
    pub index: u64,
}

impl Reply {
    /// Parses a response, or the error that it reports.
    pub fn of(response: &Response) -> Result<Reply, Error> {
        if !matches!(response.status, 200 | 201) {
            let json = response.json();
            let message = json["message"].as_str().ok_or_else(Error::invalid_json)?;
            let [code, index] = ["errorCode", "index"].map(|name| json[name].as_u64().unwrap_or(0));
            let cause = json["cause"].as_str().unwrap_or_default();
            return Err(Error::Refused { code, message: message.to_owned(), cause: cause.to_owned(), index });
        }
        if response.body.is_empty() {
            return Err(Error::Other("client: response body is empty".to_owned()));
        }
        let reply = Reader(&response.body).reply().ok_or_else(Error::invalid_json)?;
        Ok(Reply { index: response.index(), ..reply })
    }

    /// The node that the request named.
    pub fn node(&self) -> &Node {
        &self.nodes[0]
    }
}

/// The unread rest of a body. It follows the nesting, and leaves all other values to `serde_json`.
struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn reply(&mut self) -> Option<Reply> {
        let mut reply = Reply::default();
        self.skip(b'{').then_some(())?;
        while !self.skip(b'}') {
            match self.name()?.as_str() {
                "node" if self.skip(b'{') => reply.nodes = self.tree()?,
                "prevNode" if self.skip(b'{') => reply.previous = self.tree()?,
                "action" => reply.action = text(self.value()?)?,
                _ => drop(self.value()?),
            }
            self.skip(b',');
        }
        Some(reply).filter(|reply| !reply.nodes.is_empty())
    }

    /// Reads a node whose opening brace has been read.
    fn tree(&mut self) -> Option<Vec<Node>> {
        let (mut nodes, mut open) = (vec![Node::default()], vec![0]);
        while let Some(&innermost) = open.last() {
            if self.skip(b'{') {
                nodes.push(Node { depth: open.len(), ..Node::default() });
                open.push(nodes.len() - 1);
            } else if self.skip(b'}') {
                open.pop();
            } else if !self.skip(b',') && !self.skip(b']') {
                self.field(&mut nodes[innermost])?;
            }
        }
        Some(nodes)
    }

    fn field(&mut self, node: &mut Node) -> Option<()> {
        let name = self.name()?;
        if name == "nodes" && self.skip(b'[') {
            return Some(());
        }
        match (name.as_str(), self.value()?) {
            (_, Value::Null) => {}
            ("key", value) => node.key = text(value)?,
            ("dir", value) => node.is_dir = value.as_bool()?,
            ("value", value) => node.value = text(value)?,
            ("createdIndex", value) => node.created = value.as_u64()?,
            ("modifiedIndex", value) => node.modified = value.as_u64()?,
            ("expiration", value) => node.expiration = text(value)?,
            ("ttl", value) => node.ttl = value.as_i64()?,
            _ => {}
        }
        Some(())
    }

    fn name(&mut self) -> Option<String> {
        text(self.value()?).filter(|_| self.skip(b':'))
    }

    fn value(&mut self) -> Option<Value> {
        let mut values = Deserializer::from_slice(self.0).into_iter();
        let value = values.next()?.ok()?;
        self.0 = &self.0[values.byte_offset()..];
        Some(value)
    }

    /// Skips this byte if it is next.
    fn skip(&mut self, byte: u8) -> bool {
        self.0.trim_ascii_start().strip_prefix(&[byte]).map(|rest| self.0 = rest).is_some()
    }
}

fn text(value: Value) -> Option<String> {
    if let Value::String(text) = value { Some(text) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &str = r#"{"action":"get", "node":{"dir":true,"nodes":[{"key":"/a","dir":true,"nodes":[
        {"key":"/a/b","value":"}\u003c","ttl":5,"other":[{}]}],"modifiedIndex":3},{"key":"/c"}]},"prevNode":null}"#;

    #[test]
    fn fields_after_the_children_belong_to_the_directory() {
        let reply = Reader(BODY.as_bytes()).reply().unwrap();
        let nodes: Vec<_> = reply.nodes.iter().map(|node| (node.depth, &*node.key, node.modified)).collect();
        assert_eq!(nodes, [(0, "", 0), (1, "/a", 3), (2, "/a/b", 0), (1, "/c", 0)]);
        assert_eq!((&*reply.nodes[2].value, reply.nodes[2].ttl, reply.previous.len()), ("}<", 5, 0));
    }

    #[test]
    fn a_truncated_body_is_refused() {
        assert!((0..BODY.len()).all(|length| Reader(&BODY.as_bytes()[..length]).reply().is_none()));
        assert!(Reader(br#"{"members":[]}"#).reply().is_none());
    }

    #[test]
    fn nesting_needs_no_stack() {
        let body = format!(r#"{{"node":{}{{}}{}}}"#, r#"{"nodes":["#.repeat(100_000), "]}".repeat(100_000));
        assert_eq!(Reader(body.as_bytes()).reply().unwrap().nodes[100_000].depth, 100_000);
    }
}
