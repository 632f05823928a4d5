//! Keeping who reads whom.

use std::mem;

use foldhash::fast::FixedState;
use hashbrown::HashSet;

use super::{Graph, NodeId};

impl Graph {
    /// A query has read these and nothing else.
    pub(crate) fn replace_reads(&mut self, id: NodeId, reads: Vec<NodeId>) {
        let Some(node) = self.node_mut(id) else { return };
        if !node.revises && *node.reads == *reads {
            return;
        }
        let kept: HashSet<NodeId, FixedState> = reads.iter().copied().collect();
        let old = mem::replace(&mut node.reads, reads.into_iter().collect());
        for read in &kept {
            if let Some(read) = self.node_mut(*read) {
                read.readers.insert(id);
            }
        }
        for read in old.into_iter().filter(|read| !kept.contains(read)) {
            self.leave(id, read);
        }
    }

    /// A query has read these too. What it has forgotten is cleared away when its list is full.
    pub(crate) fn add_reads(&mut self, id: NodeId, mut more: Vec<NodeId>) {
        more.retain(|read| self.node_mut(*read).is_some_and(|read| read.readers.insert(id)));
        let Some(mut reads) = self.node_mut(id).map(|node| mem::take(&mut node.reads)) else { return };
        if reads.len() + more.len() > reads.capacity() {
            reads.retain(|read| self.node(*read).is_some_and(|read| read.readers.contains(id)));
            reads.sort_unstable();
            reads.dedup();
            reads.reserve(reads.len() + more.len());
        }
        reads.extend(more);
        if let Some(node) = self.node_mut(id) {
            node.reads = reads;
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
