//! Decides on a range that ends before it starts.
//!
//! Such a range has no keys, but refusing it refuses its whole txn, so all members must agree. etcd permits it if a
//! search of the user's interval tree finds a permission that contains the start. The search skips the subtree of every
//! permission that lies between the end and the start. The result thus depends on the shape of the tree, a red-black
//! tree (Cormen et al., Introduction to Algorithms, chapter 13). It is rebuilt here for each of these rare requests.

use proto::authpb::Permission;

use super::coverage::{Access, Bound, Span};

type Tree = Option<Box<Node>>;

struct Node {
    span: Span,
    is_red: bool,
    /// Left and right.
    children: [Tree; 2],
}

/// The trees of one user. Each is built at most once, because a txn can have thousands of ranges.
#[derive(Default)]
pub(super) struct Trees {
    read: Option<Tree>,
    write: Option<Tree>,
}

impl Trees {
    /// Whether etcd permits the range from `key` back to `range_end`. `permissions` are the user's, in stored order.
    pub(super) fn permit<'a>(
        &mut self,
        permissions: impl Iterator<Item = &'a Permission>,
        access: Access,
        key: &[u8],
        range_end: &[u8],
    ) -> bool {
        let tree = match access {
            Access::Read => &mut self.read,
            Access::Write => &mut self.write,
        };
        let spans = permissions.filter_map(|permission| Span::of(permission, access));
        finds(tree.get_or_insert_with(|| build(spans)), key, range_end)
    }
}

fn build(spans: impl Iterator<Item = Span>) -> Tree {
    let mut tree = None;
    for span in spans {
        let mut root = insert(tree, span);
        root.is_red = false;
        tree = Some(root);
    }
    tree
}

fn finds(tree: &Tree, key: &[u8], range_end: &[u8]) -> bool {
    let Some(node) = tree else { return false };
    match &node.span.start {
        Bound::Key(start) if &start[..] <= key => {
            node.span.end.is_above(key)
                || (&start[..] < range_end && node.children.iter().any(|child| finds(child, key, range_end)))
        }
        _ => finds(&node.children[0], key, range_end),
    }
}

fn is_red(tree: &Tree) -> bool {
    tree.as_ref().is_some_and(|node| node.is_red)
}

/// Returns the new root. The tree is balanced, so the depth of the recursion is logarithmic.
fn insert(tree: Tree, span: Span) -> Box<Node> {
    let Some(mut node) = tree else { return Box::new(Node { span, is_red: true, children: [None, None] }) };
    let side = usize::from(span >= node.span);
    let other = 1 - side;
    let mut child = insert(node.children[side].take(), span);
    if !(child.is_red && child.children.iter().any(is_red)) {
        node.children[side] = Some(child);
        return node;
    }
    node.is_red = true;
    if let Some(uncle) = node.children[other].as_mut().filter(|uncle| uncle.is_red) {
        (uncle.is_red, child.is_red) = (false, false);
        node.children[side] = Some(child);
        return node;
    }
    if let Some(inner) = child.children[other].take_if(|inner| inner.is_red) {
        child = rotate(child, inner, other);
    }
    child.is_red = false;
    rotate(node, child, side)
}

/// Lifts `child`, which was taken from this side of `parent`, above it.
fn rotate(mut parent: Box<Node>, mut child: Box<Node>, side: usize) -> Box<Node> {
    parent.children[side] = child.children[1 - side].take();
    child.children[1 - side] = Some(parent);
    child
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The nodes in preorder, with the red ones in capitals.
    fn shape(tree: &Tree) -> String {
        let Some(node) = tree else { return String::new() };
        let Bound::Key(key) = &node.span.start else { panic!("each span has a key") };
        let letter = char::from(if node.is_red { key[0].to_ascii_uppercase() } else { key[0] });
        format!("{letter}{}{}", shape(&node.children[0]), shape(&node.children[1]))
    }

    #[test]
    fn insertions_recolour_and_rotate_as_in_the_textbook() {
        for (keys, expected) in [
            ("ab", "aB"),
            ("abc", "bAC"),
            ("cab", "bAC"),
            ("acb", "bAC"),
            ("abcd", "bacD"),
            ("abcde", "badCE"),
            ("abcdef", "baDceF"),
            ("abcdefgh", "dBacFegH"),
            ("fedcba", "eCbAdf"),
        ] {
            let spans = keys.bytes().map(|key| Span { start: Bound::Key(vec![key].into()), end: Bound::Infinite });
            assert_eq!(shape(&build(spans)), expected, "{keys}");
        }
    }
}
