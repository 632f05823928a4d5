//! Groups items by common key prefixes into a radix tree of logarithmic depth.
//!
//! This serves lookups that Envoy's own match maps cannot do, such as by hostname suffix. Callers turn the tree into
//! nested matchers or predicates, in which one test of a branch's prefix skips all its items.

/// The longest list that is not split.
const MAX_LEAVES: usize = 8;
/// A branch may hold at most its parent's number of items divided by this, or `MAX_LEAVES` if that is more. That keeps the
/// depth logarithmic. A larger group does not become a branch, but is split further into several children of the parent.
const FAN_OUT: usize = 4;

/// A node of the tree. In a list of nodes, a longer key comes before the keys that are prefixes of it, so the most specific
/// item is tried first.
pub(super) enum Node<T> {
    Leaf(T),
    /// Items whose keys all begin with this text.
    Branch(String, Vec<Node<T>>),
}

/// The tree of items with ASCII keys.
pub(super) fn build<T>(mut items: Vec<(String, T)>) -> Vec<Node<T>> {
    // In descending order, a key precedes its own prefixes.
    items.sort_by(|(first, _), (second, _)| second.cmp(first));
    let mut nodes = Vec::new();
    let max_branch_size = items.len() / FAN_OUT;
    split(items, max_branch_size, &mut nodes);
    nodes
}

/// Divides sorted items into parts, by the first byte after their common prefix, and appends each part to `nodes`:
///
/// - as leaves, if the part is too small to be worth a branch, or its keys end at the common prefix;
/// - divided again, if it is too large for a branch;
/// - otherwise as a branch.
fn split<T>(items: Vec<(String, T)>, max_branch_size: usize, nodes: &mut Vec<Node<T>>) {
    if items.len() <= MAX_LEAVES {
        nodes.extend(leaves(items));
        return;
    }

    let shared_length = common_prefix(&items).len();
    let byte_after_prefix = |key: &str| key.as_bytes().get(shared_length).copied();

    let mut items = items.into_iter().peekable();
    while let Some((key, item)) = items.next() {
        let byte = byte_after_prefix(&key);
        let mut part = vec![(key, item)];
        while let Some(next) = items.next_if(|(key, _)| byte_after_prefix(key) == byte) {
            part.push(next);
        }

        if byte.is_none() || part.len() <= 2 {
            nodes.extend(leaves(part));
        } else if part.len() > max_branch_size.max(MAX_LEAVES) {
            split(part, max_branch_size, nodes);
        } else {
            let prefix = String::from_utf8_lossy(common_prefix(&part)).into_owned();
            nodes.push(Node::Branch(prefix, build(part)));
        }
    }
}

fn leaves<T>(items: Vec<(String, T)>) -> impl Iterator<Item = Node<T>> {
    items.into_iter().map(|(_, item)| Node::Leaf(item))
}

/// The common prefix of the keys of sorted items, which is that of the first and the last key.
fn common_prefix<T>(items: &[(String, T)]) -> &[u8] {
    let (Some((first, _)), Some((last, _))) = (items.first(), items.last()) else { return &[] };
    let length = first.bytes().zip(last.bytes()).take_while(|(one, other)| one == other).count();
    first.as_bytes().get(..length).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The keys that are prefixes of `text`, in lookup order. Adds the number of visited entries to `looked_at`.
    fn lookup(nodes: &[Node<String>], text: &str, looked_at: &mut usize) -> Vec<String> {
        *looked_at += nodes.len();
        let found = nodes.iter().flat_map(|node| match node {
            Node::Leaf(key) if text.starts_with(key) => vec![key.clone()],
            Node::Branch(prefix, nodes) if text.starts_with(prefix) => lookup(nodes, text, looked_at),
            Node::Leaf(_) | Node::Branch(..) => Vec::new(),
        });
        found.collect()
    }

    fn depth(nodes: &[Node<String>]) -> usize {
        let below = |node: &Node<String>| if let Node::Branch(_, nodes) = node { depth(nodes) } else { 0 };
        1 + nodes.iter().map(below).max().unwrap_or(0)
    }

    fn tree(keys: impl Iterator<Item = String>) -> Vec<Node<String>> {
        build(keys.map(|key| (key.clone(), key)).collect())
    }

    /// A hundred times the keys cost twice the comparisons, and longer keys are found first.
    #[test]
    fn a_lookup_is_logarithmic() {
        for (count, max_visited) in [(100, 20), (1_000, 30), (10_000, 40)] {
            let digits = count.to_string().len() - 1;
            let key = |number: usize| format!("host-{number:0digits$}");
            let nodes = tree((0..count).map(key).chain(["host".to_owned()]));
            for number in 0..count {
                let mut looked_at = 0;
                assert_eq!(lookup(&nodes, &key(number), &mut looked_at), [key(number), "host".to_owned()]);
                assert!(looked_at <= max_visited + 1, "{looked_at} of {count}");
            }
        }
    }

    /// Keys that branch at every byte do not nest at every byte.
    #[test]
    fn the_depth_is_logarithmic() {
        let keys = (1..250).flat_map(|length| ["b", "c", "d"].map(|end| "a".repeat(length) + end));
        assert_eq!(depth(&tree(keys)), 5);
    }
}
