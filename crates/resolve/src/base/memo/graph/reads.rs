//! Maintains the dependency edges. Each is stored twice: in a query's `reads` and in its dependency's `readers`.

use std::mem;

use smallvec::SmallVec;

use super::{Graph, Node, NodeId};

impl Graph {
    /// Replaces a query's dependencies with `reads`, which must be sorted.
    pub(crate) fn replace_reads(&mut self, id: NodeId, reads: &[NodeId]) {
        let Some(query_entry) = self.node_mut(id).and_then(Node::query_entry_mut) else { return };

        // If the reads are the same as before, there is nothing to do. That does not hold for an incremental query: its list
        // may still name nodes whose edges it has dropped, and those edges have to be restored.
        if *query_entry.reads == *reads && !query_entry.query.is_incremental() {
            return;
        }

        let old = mem::replace(&mut query_entry.reads, SmallVec::from(reads));
        for read in reads {
            if let Some(read) = self.node_mut(*read) {
                read.readers.insert(id);
            }
        }
        for read in old.into_iter().filter(|read| reads.binary_search(read).is_err()) {
            self.remove_reader(id, read);
        }
    }

    /// Adds dependencies to a query that updates incrementally.
    ///
    /// When such a query drops a dependency, that is removed only from the dependency's `readers`, and not from the query's
    /// `reads`, which may be long. The stale entries are purged here, whenever `reads` would have to grow.
    pub(crate) fn add_reads(&mut self, id: NodeId, mut new_reads: Vec<NodeId>) {
        // This adds the edges to the dependencies' `readers`, and keeps only the edges that are new.
        new_reads.retain(|read| self.node_mut(*read).is_some_and(|read| read.readers.insert(id)));

        // The list is taken out of its node, because purging it reads other nodes.
        let Some(query_entry) = self.node_mut(id).and_then(Node::query_entry_mut) else { return };
        let mut reads = mem::take(&mut query_entry.reads);
        if reads.len() + new_reads.len() > reads.capacity() {
            reads.retain(|read| self.node(*read).is_some_and(|read| read.readers.contains(id)));
            reads.sort_unstable();
            reads.dedup();

            // Reserve as much free room as the list now takes, so that purging stays rare.
            reads.reserve(reads.len() + new_reads.len());
        }
        reads.extend(new_reads);

        if let Some(query_entry) = self.node_mut(id).and_then(Node::query_entry_mut) {
            query_entry.reads = reads;
        }
    }

    /// Removes the edge from `reader` to `dependency`. A node that loses its last reader becomes a candidate for dropping.
    pub(crate) fn remove_reader(&mut self, reader: NodeId, dependency: NodeId) {
        if let Some(node) = self.node_mut(dependency) {
            node.readers.remove(reader);
            if node.readers.is_empty() && !node.pinned {
                self.orphans.push(dependency);
            }
        }
    }
}
