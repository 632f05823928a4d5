//! Iterating over lists and collecting into them.

use std::sync::Arc;

use super::SharedList;
use super::node::{Node, WIDTH};

/// The items of a [`SharedList`] in order.
pub struct Items<'l, T> {
    root: Option<&'l Node<T>>,
    /// The rest of the current leaf. When it runs out, the next leaf is looked up from the root.
    leaf: std::slice::Iter<'l, Arc<T>>,
    /// The index of the first item after that leaf.
    next: usize,
}

impl<'l, T> Items<'l, T> {
    pub(super) fn new(root: Option<&'l Node<T>>) -> Self {
        Items { root, leaf: [].iter(), next: 0 }
    }
}

impl<T> Clone for Items<'_, T> {
    fn clone(&self) -> Self {
        Items { leaf: self.leaf.clone(), ..*self }
    }
}

impl<'l, T> Iterator for Items<'l, T> {
    type Item = &'l Arc<T>;

    fn next(&mut self) -> Option<&'l Arc<T>> {
        self.leaf.next().or_else(|| {
            self.leaf = self.root?.leaf_items_from(self.next).iter();
            self.next += self.leaf.len();
            self.leaf.next()
        })
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let remaining = self.root.map_or(0, Node::len) - self.next + self.leaf.len();
        (remaining, Some(remaining))
    }
}

impl<'l, T> IntoIterator for &'l SharedList<T> {
    type Item = &'l Arc<T>;
    type IntoIter = Items<'l, T>;

    fn into_iter(self) -> Items<'l, T> {
        self.iter()
    }
}

impl<T> FromIterator<Arc<T>> for SharedList<T> {
    fn from_iter<I: IntoIterator<Item = Arc<T>>>(items: I) -> Self {
        let mut level = group_into_nodes(items, Node::Leaf);
        while level.len() > 1 {
            level = group_into_nodes(level, Node::branch);
        }
        SharedList { root: level.pop() }
    }
}

impl<T> From<Vec<Arc<T>>> for SharedList<T> {
    fn from(items: Vec<Arc<T>>) -> Self {
        items.into_iter().collect()
    }
}

/// Builds one level of the tree: a node for every `WIDTH` parts.
fn group_into_nodes<P, T>(
    parts: impl IntoIterator<Item = P>,
    node: fn(Vec<P>) -> Node<T>,
) -> Vec<Arc<Node<T>>> {
    let (mut parts, mut nodes) = (parts.into_iter().peekable(), Vec::new());
    while parts.peek().is_some() {
        nodes.push(Arc::new(node(parts.by_ref().take(WIDTH).collect())));
    }
    nodes
}
