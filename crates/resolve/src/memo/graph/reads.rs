//! Keeping who reads whom.

use std::mem;

use smallvec::SmallVec;

use super::{Graph, Node, NodeId};

impl Graph {
    /// A query has read these, which are sorted, and nothing else.
    pub(crate) fn replace_reads(&mut self, id: NodeId, reads: &[NodeId]) {
        let Some(asked) = self.node_mut(id).and_then(Node::asked_mut) else { return };
        if *asked.reads == *reads && !asked.query.revises() {
            return;
        }
        let old = mem::replace(&mut asked.reads, SmallVec::from_slice(reads));
        for read in reads {
            if let Some(read) = self.node_mut(*read) {
                read.readers.insert(id);
            }
        }
        for read in old.into_iter().filter(|read| reads.binary_search(read).is_err()) {
            self.leave(id, read);
        }
    }

    /// A query has read these too. What it has forgotten is cleared away when its list is full.
    pub(crate) fn add_reads(&mut self, id: NodeId, mut more: Vec<NodeId>) {
        more.retain(|read| self.node_mut(*read).is_some_and(|read| read.readers.insert(id)));
        let Some(asked) = self.node_mut(id).and_then(Node::asked_mut) else { return };
        let mut reads = mem::take(&mut asked.reads);
        if reads.len() + more.len() > reads.capacity() {
            reads.retain(|read| self.node(*read).is_some_and(|read| read.readers.contains(id)));
            reads.sort_unstable();
            reads.dedup();
            reads.reserve(reads.len() + more.len());
        }
        reads.extend(more);
        if let Some(asked) = self.node_mut(id).and_then(Node::asked_mut) {
            asked.reads = reads;
        }
    }

    pub(crate) fn leave(&mut self, reader: NodeId, read: NodeId) {
        if let Some(node) = self.node_mut(read) {
            node.readers.remove(reader);
            if node.readers.is_empty() && !node.pinned {
                self.orphans.push(read);
            }
        }
    }
}
