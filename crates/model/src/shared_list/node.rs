//! The B-tree behind a `SharedList`: all leaves are equally deep.
//!
//! A change copies only the nodes between the root and its leaf (path copying). Older versions share all the others.

use std::cmp::Ordering;
use std::sync::Arc;

/// The maximum number of items or children of a node. Wider nodes cost more to copy; narrower ones make the tree
/// deeper.
pub(super) const WIDTH: usize = 16;

/// A subtree. An index that is passed to a node counts from the node's own first item.
pub(super) enum Node<T> {
    /// The items themselves.
    Leaf(Vec<Arc<T>>),
    /// The children, and the total number of items below them.
    Branch(Vec<Arc<Node<T>>>, usize),
}

// A derived implementation would require `T: Clone`, although only pointers are copied.
impl<T> Clone for Node<T> {
    fn clone(&self) -> Self {
        match self {
            Node::Leaf(items) => Node::Leaf(items.clone()),
            Node::Branch(children, len) => Node::Branch(children.clone(), *len),
        }
    }
}

impl<T> Node<T> {
    pub(super) fn branch(children: Vec<Arc<Node<T>>>) -> Node<T> {
        let len = children.iter().map(|child| child.len()).sum();
        Node::Branch(children, len)
    }

    /// The number of items in the subtree.
    pub(super) fn len(&self) -> usize {
        match self {
            Node::Leaf(items) => items.len(),
            Node::Branch(_, len) => *len,
        }
    }

    /// The children of a branch. Empty for a leaf.
    pub(super) fn children(&self) -> &[Arc<Node<T>>] {
        if let Node::Branch(children, _) = self { children } else { &[] }
    }

    /// The items of a leaf. Empty for a branch.
    pub(super) fn items(&self) -> &[Arc<T>] {
        if let Node::Leaf(items) = self { items } else { &[] }
    }

    /// The number of levels below this node: 0 for a leaf.
    pub(super) fn height(&self) -> usize {
        self.children().first().map_or(0, |child| child.height() + 1)
    }

    pub(super) fn first(&self) -> Option<&Arc<T>> {
        match self {
            Node::Leaf(items) => items.first(),
            Node::Branch(children, _) => children.first()?.first(),
        }
    }

    /// The items from an index to the end of its leaf. Empty if the index is out of range.
    pub(super) fn leaf_items_from(&self, index: usize) -> &[Arc<T>] {
        match self {
            Node::Leaf(items) => items.get(index..).unwrap_or_default(),
            Node::Branch(children, _) => {
                let (child_index, index_in_child) = locate_child(children, index);
                children.get(child_index).map_or(&[], |child| child.leaf_items_from(index_in_child))
            }
        }
    }

    /// Searches a sorted subtree, like `slice::binary_search_by`.
    pub(super) fn search(&self, order: &impl Fn(&T) -> Ordering) -> Result<usize, usize> {
        // In a branch, the target belongs to the last child whose first item is not greater than it. If there is no such
        // child, it belongs to the first child, so the first child need not be tested.
        let children = self.children();
        let after_first = children.get(1..).unwrap_or_default();
        let child_index =
            after_first.partition_point(|child| child.first().is_some_and(|first| order(first).is_le()));
        let Some(child) = children.get(child_index) else {
            // This node is a leaf.
            return self.items().binary_search_by(|item| order(item));
        };

        let items_before: usize = children.iter().take(child_index).map(|child| child.len()).sum();
        match child.search(order) {
            Ok(index) => Ok(items_before + index),
            Err(index) => Err(items_before + index),
        }
    }

    /// Inserts an item. If the node becomes too wide, it keeps its first half and returns the second, which the caller
    /// must put beside it.
    pub(super) fn insert(&mut self, index: usize, item: Arc<T>) -> Option<Node<T>> {
        match self {
            Node::Leaf(items) => insert_or_split(items, index, item).map(Node::Leaf),
            Node::Branch(children, len) => {
                *len += 1;
                let (child_index, index_in_child) = locate_child(children, index);
                let child = Arc::make_mut(children.get_mut(child_index)?);

                // First the child may split. Then this node may have to split too, because it gets the child's second half as
                // a new child. If either does not split, `?` returns `None`, which means "no split" and is not a failure.
                let new_sibling = child.insert(index_in_child, item)?;
                let moved_children = insert_or_split(children, child_index + 1, Arc::new(new_sibling))?;

                let second_half = Node::branch(moved_children);
                *len -= second_half.len();
                Some(second_half)
            }
        }
    }

    /// Replaces the item at an index, and returns the old one. `None` if the index is out of range.
    pub(super) fn replace(&mut self, index: usize, item: Arc<T>) -> Option<Arc<T>> {
        match self {
            Node::Leaf(items) => Some(std::mem::replace(items.get_mut(index)?, item)),
            Node::Branch(children, _) => {
                let (child_index, index_in_child) = locate_child(children, index);
                Arc::make_mut(children.get_mut(child_index)?).replace(index_in_child, item)
            }
        }
    }

    /// Removes the item at an index, which must be in range.
    ///
    /// Unlike in a textbook B-tree, nodes that become small are not merged. Only empty nodes are removed. At worst, each
    /// item then has a chain of nodes to itself, which still takes little memory compared with the item.
    pub(super) fn remove(&mut self, index: usize) {
        match self {
            Node::Leaf(items) => {
                items.remove(index);
            }
            Node::Branch(children, len) => {
                *len -= 1;
                let (child_index, index_in_child) = locate_child(children, index);
                if let Some(child) = children.get_mut(child_index)
                    && child.len() > 1
                {
                    Arc::make_mut(child).remove(index_in_child);
                } else {
                    // The child holds nothing but this item.
                    children.remove(child_index);
                }
            }
        }
    }
}

/// Finds the child that contains an index. Returns the child's position, and the index within that child. Indexes out
/// of range belong to the last child.
fn locate_child<T>(children: &[Arc<Node<T>>], mut index: usize) -> (usize, usize) {
    let last = children.len().saturating_sub(1);
    for (child_index, child) in children.iter().take(last).enumerate() {
        if index < child.len() {
            return (child_index, index);
        }
        index -= child.len();
    }
    (last, index)
}

/// Inserts an item or child into a node's `parts`. If there are then too many, splits off the second half and returns it.
fn insert_or_split<P>(parts: &mut Vec<P>, index: usize, part: P) -> Option<Vec<P>> {
    // A node keeps no spare capacity, which would add up over all the nodes of a large list.
    parts.reserve_exact(1);
    parts.insert(index.min(parts.len()), part);
    let second_half = if parts.len() > WIDTH { Some(parts.split_off(WIDTH / 2)) } else { None };
    parts.shrink_to_fit();
    second_half
}
