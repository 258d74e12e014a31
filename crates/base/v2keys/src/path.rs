//! The paths of nodes, and their keys.

use bytes::Bytes;
use syntax::go;

/// The key of the root directory. The root has no record.
const ROOT: &str = "/quorate/v2/keys";
/// The prefix of [`Path::order_key`].
const ORDER: &str = "/quorate/v2/order";

/// The clean path of a key or a directory. Paths sort as their keys do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Path(Bytes);

impl Path {
    /// The root directory.
    pub fn root() -> Path {
        Path(Bytes::from_static(ROOT.as_bytes()))
    }

    /// Cleans any path. `..` never leads above the root.
    pub fn new(path: &[u8]) -> Path {
        match go::path::clean(path).as_slice() {
            b"/" => Path::root(),
            clean => Path([ROOT.as_bytes(), clean].concat().into()),
        }
    }

    /// The path that is stored under a key, if there is one.
    pub fn of_key(key: &[u8]) -> Option<Path> {
        let mut names = key.strip_prefix(ROOT.as_bytes())?.strip_prefix(b"/")?.split(|byte| *byte == b'/');
        names.all(|name| !matches!(name, b"" | b"." | b"..")).then(|| Path(Bytes::copy_from_slice(key)))
    }

    /// The key of the node's record.
    pub fn key(&self) -> &Bytes {
        &self.0
    }

    /// The path as clients see it, such as `/a/b`. It is empty for the root.
    pub fn text(&self) -> &[u8] {
        &self.0[ROOT.len()..]
    }

    /// Whether this is the root directory.
    pub fn is_root(&self) -> bool {
        self.text().is_empty()
    }

    /// The number of names in the path.
    pub fn depth(&self) -> usize {
        self.text().iter().filter(|byte| **byte == b'/').count()
    }

    /// The directory that contains the node. The root has none.
    pub fn parent(&self) -> Option<Path> {
        let at = self.text().iter().rposition(|byte| *byte == b'/')?;
        Some(Path(self.0.slice(..ROOT.len() + at)))
    }

    /// The first key and the end of the range of all nodes below this one.
    pub fn descendants(&self) -> (Bytes, Bytes) {
        range_below(&self.0)
    }

    /// The rest of the path after `ancestor`, such as `/b/c`. `None` unless the node is below `ancestor`.
    pub fn below(&self, ancestor: &Path) -> Option<&[u8]> {
        self.0.strip_prefix(&ancestor.0[..]).filter(|rest| rest.starts_with(b"/"))
    }

    /// The key that holds the highest name of an in-order key of this directory.
    pub fn order_key(&self) -> Bytes {
        [ORDER.as_bytes(), self.text()].concat().into()
    }

    /// The keys to delete with this directory, apart from its own: pairs of a key and the end of a range, if any.
    pub fn dependent_keys(&self) -> [(Bytes, Bytes); 3] {
        [self.descendants(), (self.order_key(), Bytes::new()), range_below(&self.order_key())]
    }
}

fn range_below(key: &[u8]) -> (Bytes, Bytes) {
    ([key, b"/"].concat().into(), [key, b"0"].concat().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_path_has_a_key_below_the_prefix() {
        for (path, key) in [("a//b/", "/quorate/v2/keys/a/b"), ("/../../x", "/quorate/v2/keys/x"), ("..", ROOT)] {
            assert_eq!(Path::new(path.as_bytes()).key(), key);
        }
        assert_eq!(Path::new(b"/queue").order_key(), "/quorate/v2/order/queue");
    }

    #[test]
    fn only_clean_keys_are_paths() {
        assert_eq!(Path::of_key(b"/quorate/v2/keys/a/b"), Some(Path::new(b"/a/b")));
        for key in [ROOT, "/quorate/v2/keys/", "/quorate/v2/keysa", "/quorate/v2/keys/a/../b", "/a"] {
            assert_eq!(Path::of_key(key.as_bytes()), None, "{key}");
        }
    }

    #[test]
    fn a_longer_name_is_not_a_descendant() {
        let [a, ab, a_b] = ["/a", "/ab", "/a/b"].map(|path| Path::new(path.as_bytes()));
        assert_eq!((a_b.below(&a), ab.below(&a), a.below(&a)), (Some(&b"/b"[..]), None, None));
        assert_eq!((a_b.parent(), a.parent(), Path::root().parent()), (Some(a), Some(Path::root()), None));
    }
}
