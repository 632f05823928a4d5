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
    next_leaf_start: usize,
}

impl<'l, T> Items<'l, T> {
    pub(super) fn new(root: Option<&'l Node<T>>) -> Self {
        Items { root, leaf: [].iter(), next_leaf_start: 0 }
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
        if let Some(item) = self.leaf.next() {
            return Some(item);
        }
        self.leaf = self.root?.leaf_items_from(self.next_leaf_start).iter();
        self.next_leaf_start += self.leaf.len();
        self.leaf.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        // The items in the leaves that are still to come, plus the rest of the current leaf.
        let remaining = self.root.map_or(0, Node::len) - self.next_leaf_start + self.leaf.len();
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
        // The tree is built from the leaves up, until one node holds everything.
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

/// Builds one level of the tree: a node for every `WIDTH` parts, which are either items or children.
fn group_into_nodes<P, T>(
    parts: impl IntoIterator<Item = P>,
    make_node: fn(Vec<P>) -> Node<T>,
) -> Vec<Arc<Node<T>>> {
    let mut parts = parts.into_iter().peekable();
    let mut nodes = Vec::new();
    while parts.peek().is_some() {
        let group = parts.by_ref().take(WIDTH).collect();
        nodes.push(Arc::new(make_node(group)));
    }
    nodes
}
