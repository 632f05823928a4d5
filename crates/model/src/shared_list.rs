//! A persistent list: changing it makes a new version, which shares most of its memory with the old one.
//!
//! A listener may have thousands of routes, and a change of the configuration usually affects only one. Copying or
//! comparing the whole list each time would be slow. So the list is a B-tree, and a change copies only the nodes from
//! the root to the changed leaf. Comparing two versions skips the nodes that they share.
//!
//! The tree is implemented here, and not taken from a library, because [`SharedList::since`] needs to see which nodes
//! two versions share.

mod difference;
mod iter;
mod node;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use serde::{Serialize, Serializer};

pub use difference::Difference;
pub use iter::Items;
use node::Node;

/// A persistent list of items in `Arc`s. Cloning is O(1). Making a change is O(log n), and so is finding that change by
/// comparing the two versions.
pub struct SharedList<T> {
    /// The root of the tree. `None` for an empty list, because no node is ever empty.
    root: Option<Arc<Node<T>>>,
}

impl<T> SharedList<T> {
    /// An empty list.
    #[must_use]
    pub const fn new() -> Self {
        SharedList { root: None }
    }

    /// How many items there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.root.as_ref().map_or(0, |root| root.len())
    }

    /// Whether the list has no items.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.root.is_none()
    }

    /// The items in order.
    #[must_use]
    pub fn iter(&self) -> Items<'_, T> {
        Items::new(self.root.as_deref())
    }

    /// The first item.
    #[must_use]
    pub fn first(&self) -> Option<&Arc<T>> {
        self.root.as_ref()?.first()
    }

    /// The item at an index.
    #[must_use]
    pub fn get(&self, index: usize) -> Option<&Arc<T>> {
        self.root.as_ref()?.leaf_items_from(index).first()
    }

    /// Finds the index of an item in a sorted list, like [`slice::binary_search_by`].
    ///
    /// # Errors
    /// When there is no such item. The error is the index at which it would be inserted.
    pub fn search(&self, order: impl Fn(&T) -> Ordering) -> Result<usize, usize> {
        self.root.as_ref().map_or(Err(0), |root| root.search(&order))
    }

    /// Inserts an item at an index, or at the end if that is out of range.
    pub fn insert(&mut self, index: usize, item: Arc<T>) {
        let Some(root) = &mut self.root else {
            self.root = Some(Arc::new(Node::Leaf(vec![item])));
            return;
        };

        // If the root had to be split, its halves get a new root, and the tree grows by one level.
        if let Some(second_half) = Arc::make_mut(root).insert(index, item) {
            *root = Arc::new(Node::branch(vec![Arc::clone(root), Arc::new(second_half)]));
        }
    }

    /// Replaces the item at an index, if there is one.
    pub fn replace(&mut self, index: usize, item: Arc<T>) {
        if let Some(root) = &mut self.root {
            Arc::make_mut(root).replace(index, item);
        }
    }

    /// Removes the item at an index, if there is one.
    pub fn remove(&mut self, index: usize) {
        let Some(root) = &mut self.root else { return };
        if index >= root.len() {
            return;
        }
        Arc::make_mut(root).remove(index);

        // A root with a single child is a needless level.
        while let [only_child] = root.children() {
            *root = Arc::clone(only_child);
        }
        if root.len() == 0 {
            self.root = None;
        }
    }

    /// Sets or removes an item of a sorted list. `position` is the result of [`SharedList::search`] for that item.
    /// `Some(item)` replaces the item that was found, or is inserted if none was. `None` removes the item that was found.
    pub fn set(&mut self, position: Result<usize, usize>, item: Option<Arc<T>>) {
        match (position, item) {
            (Ok(index), Some(item)) => self.replace(index, item),
            (Ok(index), None) => self.remove(index),
            (Err(index), Some(item)) => self.insert(index, item),
            (Err(_), None) => {}
        }
    }
}

impl<T> Default for SharedList<T> {
    fn default() -> Self {
        SharedList::new()
    }
}

impl<T> Clone for SharedList<T> {
    fn clone(&self) -> Self {
        SharedList { root: self.root.clone() }
    }
}

impl<T: fmt::Debug> fmt::Debug for SharedList<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self).finish()
    }
}

impl<T: Serialize> Serialize for SharedList<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self)
    }
}
