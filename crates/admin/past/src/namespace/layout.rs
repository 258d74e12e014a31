//! Which keys belong to a namespace.
//!
//! Below the prefix, a key is `RESOURCE/NAMESPACE/NAME`, or `RESOURCE/NAME` for a cluster-scoped object. `RESOURCE` has
//! two segments if it begins with an API group, which has a dot, or with `services`. No name has a slash.

use crate::{Keys, Scope};
use bytes::Bytes;
use proto::etcdserverpb::RangeRequest;
use proto::mvccpb::KeyValue;
use quorate_client::Client;
use quorate_client::range::prefix_end;

use crate::namespace::error::{Error, NAME_BYTES_MAX, Result};

pub const NAMESPACES: &str = "namespaces";
pub const SERVICES: &str = "services/specs";
pub const ENDPOINTS: &str = "services/endpoints";

/// The keys of one namespace.
#[derive(Clone)]
pub struct Layout {
    /// Begins and ends with a slash.
    prefix: String,
    /// The name of the namespace.
    pub namespace: String,
}

impl Layout {
    /// `prefix` is the `--etcd-prefix` of the API server, which adds missing slashes in the same way.
    pub fn new(prefix: &str, namespace: &[u8]) -> Result<Layout> {
        let is_allowed = |byte: &u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        if !(1..=NAME_BYTES_MAX).contains(&namespace.len()) || !namespace.iter().all(is_allowed) {
            return Err(Error::Name(namespace.to_vec()));
        }
        let segments = prefix.split('/').filter(|segment| !segment.is_empty());
        let prefix = segments.fold("/".to_owned(), |path, segment| path + segment + "/");
        Ok(Layout { prefix, namespace: String::from_utf8_lossy(namespace).into_owned() })
    }

    /// The key of a cluster-scoped object. Without a name it is the prefix of the resource.
    pub(super) fn key(&self, resource: &str, name: &str) -> Bytes {
        format!("{}{resource}/{name}", self.prefix).into()
    }

    /// The key of the Namespace itself.
    pub fn namespace_key(&self) -> Bytes {
        self.key(NAMESPACES, &self.namespace)
    }

    /// The keys of all namespaces.
    pub(super) fn range(&self) -> (Bytes, Bytes) {
        Scope::Prefix.range(self.prefix.as_bytes())
    }

    /// The resource of a key, and what follows it.
    pub(super) fn split<'a>(&self, key: &'a [u8]) -> Option<(&'a str, &'a str)> {
        let path = str::from_utf8(key).ok()?.strip_prefix(&self.prefix)?;
        let (first, rest) = path.split_once('/')?;
        if first != "services" && !first.contains('.') {
            return Some((first, rest));
        }
        let (second, rest) = rest.split_once('/')?;
        Some((&path[..first.len() + 1 + second.len()], rest))
    }

    /// The resource and the name, if the key is the Namespace or an object in it.
    pub(super) fn locate<'a>(&self, key: &'a [u8]) -> Option<(&'a str, &'a str)> {
        let (resource, rest) = self.split(key)?;
        if resource == NAMESPACES {
            return (rest == self.namespace).then_some((resource, rest));
        }
        let (namespace, name) = rest.split_once('/')?;
        (namespace == self.namespace && !name.is_empty() && !name.contains('/')).then_some((resource, name))
    }

    /// The keys of the namespace at a revision, or now for 0. Of other namespaces it reads one key for each resource.
    pub(super) async fn list(&self, client: &Client, revision: i64) -> Result<Vec<KeyValue>> {
        let (key, range_end) = self.range();
        let mut next = RangeRequest { key, range_end, revision, limit: 1, keys_only: true, ..RangeRequest::default() };
        let mut found = Vec::new();
        loop {
            let response = client.range(next.clone()).await.map_err(crate::Error::while_listing(next.revision))?;
            if next.revision == 0 {
                next.revision = response.header.unwrap_or_default().revision;
            }
            let Some(first) = response.kvs.first() else { return Ok(found) };
            let Some((resource, _)) = self.split(&first.key) else {
                next.key = [&first.key[..], &[0]].concat().into();
                continue;
            };
            let range = match resource {
                NAMESPACES => Scope::Key.range(&self.namespace_key()),
                _ => Scope::Prefix.range(&self.key(resource, &format!("{}/", self.namespace))),
            };
            let mut keys = Keys::list(client, &range, next.revision).await?;
            while keys.peek().await?.is_some() {
                found.extend(keys.next().await?.filter(|kv| self.locate(&kv.key).is_some()));
            }
            next.key = prefix_end(&self.key(resource, ""));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_namespace_and_its_objects_are_located() {
        let located = |namespace: &str, key: &'static str| {
            Layout::new("registry/", namespace.as_bytes()).unwrap().locate(key.as_bytes())
        };
        assert_eq!(located("a", "/registry/namespaces/a"), Some((NAMESPACES, "a")));
        assert_eq!(located("a", "/registry/pods/a/web"), Some(("pods", "web")));
        assert_eq!(located("a", "/registry/services/specs/a/web"), Some((SERVICES, "web")));
        assert_eq!(located("a", "/registry/example.com/widgets/a/w"), Some(("example.com/widgets", "w")));
        for (namespace, key) in [
            ("a", "/registry/namespaces/a-b"),
            ("a", "/registry/pods/a-b/a"),
            ("a", "/registry/pods/b/a"),
            ("a", "/registry/pods/a/"),
            ("a", "/registry/minions/a"),
            ("a", "/registry/example.com/gadgets/a"),
            ("a", "/registry2/pods/a/web"),
            ("specs", "/registry/services/specs/b/web"),
            ("gadgets", "/registry/example.com/gadgets/g"),
            ("pods", "/registry/other-cluster/pods/b/web"),
        ] {
            assert_eq!(located(namespace, key), None, "{key}");
        }
    }
}
