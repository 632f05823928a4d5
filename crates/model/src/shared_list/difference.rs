//! Comparison of two lists that skips the nodes they share.

use std::borrow::Cow;
use std::sync::Arc;

use super::node::Node;
use super::{Items, SharedList};

/// The allocations that only one of two lists has, each in the order of its list.
#[derive(Debug)]
pub struct Difference<T> {
    /// Only in the earlier list.
    pub gone: Vec<Arc<T>>,
    /// Only in the later list.
    pub new: Vec<Arc<T>>,
}

impl<T> SharedList<T> {
    /// The items removed and added since an earlier list. Neither list may contain an allocation twice. If one was
    /// derived from the other, the cost is proportional to the changes; otherwise it is one pointer comparison per
    /// item.
    #[must_use]
    pub fn since(&self, earlier: &SharedList<T>) -> Difference<T> {
        let height = |list: &SharedList<T>| list.root.as_ref().map_or(0, |root| root.height());
        diff_levels((earlier.root.as_slice(), height(earlier)), (self.root.as_slice(), height(self)))
    }
}

/// Nodes of one height, and that height.
type Level<'l, T> = (&'l [Arc<Node<T>>], usize);

/// Descends both trees one level at a time, dropping the nodes that they share.
fn diff_levels<T>((old, old_height): Level<'_, T>, (new, new_height): Level<'_, T>) -> Difference<T> {
    if old_height > new_height {
        return diff_levels((&flatten_parts(old, Node::children), old_height - 1), (new, new_height));
    }
    if new_height > old_height {
        return diff_levels((old, old_height), (&flatten_parts(new, Node::children), new_height - 1));
    }
    let [old, new] = unshared(old, new);
    if old.is_empty() && new.is_empty() {
        return Difference { gone: Vec::new(), new: Vec::new() };
    }
    if let Some(child_height) = old_height.checked_sub(1) {
        return diff_levels(
            (&flatten_parts(&old, Node::children), child_height),
            (&flatten_parts(&new, Node::children), child_height),
        );
    }
    let [gone, new] =
        unshared(&flatten_parts(&old, Node::items), &flatten_parts(&new, Node::items)).map(Cow::into_owned);
    Difference { gone, new }
}

/// The children or items (`parts`) of all these nodes, in order.
fn flatten_parts<T, P: Clone>(nodes: &[Arc<Node<T>>], parts: impl Fn(&Node<T>) -> &[P]) -> Cow<'_, [P]> {
    match nodes {
        [only] => Cow::Borrowed(parts(only)),
        _ => nodes.iter().flat_map(|node| parts(node)).cloned().collect(),
    }
}

/// Each slice without the pointers that the other one has too.
fn unshared<'l, P>(old: &'l [Arc<P>], new: &'l [Arc<P>]) -> [Cow<'l, [Arc<P>]>; 2] {
    let same = |pair: &(&Arc<P>, &Arc<P>)| Arc::ptr_eq(pair.0, pair.1);
    let head = old.iter().zip(new).take_while(same).count();
    let [old, new] = [old, new].map(|parts| parts.get(head..).unwrap_or_default());
    let tail = old.iter().rev().zip(new.iter().rev()).take_while(same).count();
    let [old, new] = [old, new].map(|parts| parts.get(..parts.len() - tail).unwrap_or_default());
    if old.is_empty() || new.is_empty() || (old.len(), new.len()) == (1, 1) {
        return [Cow::Borrowed(old), Cow::Borrowed(new)];
    }
    [(old, new), (new, old)].map(|(parts, others)| {
        let mut others: Vec<*const P> = others.iter().map(Arc::as_ptr).collect();
        others.sort_unstable();
        parts.iter().filter(|part| others.binary_search(&Arc::as_ptr(part)).is_err()).cloned().collect()
    })
}

impl<T: PartialEq> PartialEq for SharedList<T> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.root.iter().zip(&other.root).all(equal)
    }
}

impl<T: Eq> Eq for SharedList<T> {}

/// Compares nodes of equal length.
fn equal<T: PartialEq>((one, other): (&Arc<Node<T>>, &Arc<Node<T>>)) -> bool {
    if Arc::ptr_eq(one, other) {
        return true;
    }
    let pairs = || one.children().iter().zip(other.children());
    if pairs().next().is_some() && pairs().all(|(one, other)| one.len() == other.len()) {
        return pairs().all(equal);
    }
    Items::new(Some(one))
        .zip(Items::new(Some(other)))
        .all(|(one, other)| Arc::ptr_eq(one, other) || one == other)
}
