//! Finds the differences between two versions of a `SharedList`. The list is a tree, and versions share the subtrees
//! that have not changed. Skipping those makes the cost depend on the size of the change, and not of the list.

use std::borrow::Cow;
use std::sync::Arc;

use super::node::Node;
use super::{Items, SharedList};

/// The items that only one of two lists has, each in the order of its list. Items are compared by pointer, so a changed
/// item is both gone and new.
#[derive(Debug)]
pub struct Difference<T> {
    /// The items that only the earlier list has.
    pub gone: Vec<Arc<T>>,
    /// The items that only the later list has.
    pub new: Vec<Arc<T>>,
}

impl<T> SharedList<T> {
    /// The items removed and added since an earlier list. Neither list may contain the same allocation twice.
    ///
    /// If one list was derived from the other, the cost is proportional to the changes. Otherwise it grows with the length of
    /// the lists, although only pointers are compared.
    #[must_use]
    pub fn since(&self, earlier: &SharedList<T>) -> Difference<T> {
        diff_levels(&Level::root(earlier), &Level::root(self))
    }
}

/// Nodes of one tree that have the same height, in order. Leaves have the height 0.
struct Level<'l, T> {
    nodes: Cow<'l, [Arc<Node<T>>]>,
    height: usize,
}

impl<'l, T> Level<'l, T> {
    /// The top level of a list, which has no node if the list is empty.
    fn root(list: &'l SharedList<T>) -> Level<'l, T> {
        let height = list.root.as_ref().map_or(0, |root| root.height());
        Level { nodes: Cow::Borrowed(list.root.as_slice()), height }
    }

    /// The children of all these nodes, which must not be leaves.
    fn next_level_down(&self) -> Level<'_, T> {
        Level { nodes: flatten_parts(&self.nodes, Node::children), height: self.height - 1 }
    }
}

/// Descends both trees one level at a time, dropping the nodes that they share, and compares the items that remain.
fn diff_levels<T>(old: &Level<'_, T>, new: &Level<'_, T>) -> Difference<T> {
    // Only nodes of the same height can be shared, so the taller tree descends alone first.
    if old.height > new.height {
        return diff_levels(&old.next_level_down(), new);
    }
    if new.height > old.height {
        return diff_levels(old, &new.next_level_down());
    }
    let height = old.height;

    let [old_nodes, new_nodes] = without_shared(&old.nodes, &new.nodes);
    if old_nodes.is_empty() && new_nodes.is_empty() {
        return Difference { gone: Vec::new(), new: Vec::new() };
    }
    if height > 0 {
        let old_unshared = Level { nodes: old_nodes, height };
        let new_unshared = Level { nodes: new_nodes, height };
        return diff_levels(&old_unshared.next_level_down(), &new_unshared.next_level_down());
    }

    let old_items = flatten_parts(&old_nodes, Node::items);
    let new_items = flatten_parts(&new_nodes, Node::items);
    let [gone, added] = without_shared(&old_items, &new_items);
    Difference { gone: gone.into_owned(), new: added.into_owned() }
}

/// The children or items (`parts`) of all these nodes, in order. Those of a single node are borrowed.
fn flatten_parts<T, P: Clone>(nodes: &[Arc<Node<T>>], parts: impl Fn(&Node<T>) -> &[P]) -> Cow<'_, [P]> {
    match nodes {
        [only] => Cow::Borrowed(parts(only)),
        _ => nodes.iter().flat_map(|node| parts(node)).cloned().collect(),
    }
}

/// Returns `old` and `new`, each without the pointers that the other one has too.
fn without_shared<'l, P>(old: &'l [Arc<P>], new: &'l [Arc<P>]) -> [Cow<'l, [Arc<P>]>; 2] {
    // The usual case is a single change. Trimming the common ends then finds it, without sorting or allocating. What is
    // left is either nothing on one side, or one pointer on each side, and those two differ.
    let [old, new] = without_common_ends(old, new);
    let is_single_replacement = old.len() == 1 && new.len() == 1;
    if old.is_empty() || new.is_empty() || is_single_replacement {
        return [Cow::Borrowed(old), Cow::Borrowed(new)];
    }
    [Cow::Owned(without_pointers(old, new)), Cow::Owned(without_pointers(new, old))]
}

/// Returns `old` and `new` without the pointers that they have in common at the start and at the end.
fn without_common_ends<'l, P>(old: &'l [Arc<P>], new: &'l [Arc<P>]) -> [&'l [Arc<P>]; 2] {
    let common_start = old.iter().zip(new).take_while(|(one, other)| Arc::ptr_eq(one, other)).count();
    let old_rest = old.get(common_start..).unwrap_or_default();
    let new_rest = new.get(common_start..).unwrap_or_default();

    let pairs_from_end = old_rest.iter().rev().zip(new_rest.iter().rev());
    let common_end = pairs_from_end.take_while(|(one, other)| Arc::ptr_eq(one, other)).count();
    [old_rest, new_rest].map(|rest| rest.get(..rest.len() - common_end).unwrap_or_default())
}

/// The `parts` whose pointers are not among `excluded`.
fn without_pointers<P>(parts: &[Arc<P>], excluded: &[Arc<P>]) -> Vec<Arc<P>> {
    let mut pointers: Vec<*const P> = excluded.iter().map(Arc::as_ptr).collect();
    pointers.sort_unstable();
    parts.iter().filter(|part| pointers.binary_search(&Arc::as_ptr(part)).is_err()).cloned().collect()
}

impl<T: PartialEq> PartialEq for SharedList<T> {
    fn eq(&self, other: &Self) -> bool {
        if self.len() != other.len() {
            return false;
        }
        match (&self.root, &other.root) {
            (Some(root), Some(other_root)) => have_equal_items(root, other_root),
            // Both lists are empty.
            _ => true,
        }
    }
}

impl<T: Eq> Eq for SharedList<T> {}

/// Whether two nodes, which must have the same number of items, have equal items.
fn have_equal_items<T: PartialEq>(one: &Arc<Node<T>>, other: &Arc<Node<T>>) -> bool {
    if Arc::ptr_eq(one, other) {
        return true;
    }

    // Two trees may group the same items differently. If corresponding children have the same number of items, they can
    // be compared in pairs, which skips the shared ones. Otherwise the items have to be compared one by one.
    let are_branches = !one.children().is_empty() && !other.children().is_empty();
    let mut child_pairs = one.children().iter().zip(other.children());
    if are_branches && child_pairs.clone().all(|(one, other)| one.len() == other.len()) {
        return child_pairs.all(|(one, other)| have_equal_items(one, other));
    }

    let mut item_pairs = Items::new(Some(one)).zip(Items::new(Some(other)));
    item_pairs.all(|(one, other)| Arc::ptr_eq(one, other) || one == other)
}
