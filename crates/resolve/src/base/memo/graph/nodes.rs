//! Storage for the nodes of the dependency graph, by ID.
//!
//! It grows in fixed-size chunks. A single `Vec` would double in size, which copies megabytes and leaves as many unused.

use super::{Node, NodeId};

/// Nodes per chunk.
const CHUNK_LEN: usize = 512;

#[derive(Default)]
pub(super) struct Nodes {
    chunks: Vec<Box<[Option<Node>]>>,
    /// The empty slots. The last one is used next.
    free: Vec<NodeId>,
}

impl Nodes {
    pub(super) fn get(&self, NodeId(id): NodeId) -> Option<&Node> {
        self.chunks.get(id as usize / CHUNK_LEN)?.get(id as usize % CHUNK_LEN)?.as_ref()
    }

    pub(super) fn get_mut(&mut self, id: NodeId) -> Option<&mut Node> {
        self.slot(id)?.as_mut()
    }

    pub(super) fn insert(&mut self, node: Node) -> NodeId {
        let id = self.free.pop().unwrap_or_else(|| self.grow());
        if let Some(slot) = self.slot(id) {
            *slot = Some(node);
        }
        id
    }

    /// Removes and returns a node, if `should_remove` says so. Its ID is then free for reuse.
    pub(super) fn remove_if(
        &mut self,
        id: NodeId,
        should_remove: impl FnOnce(&mut Node) -> bool,
    ) -> Option<Node> {
        let node = self.slot(id)?.take_if(should_remove)?;
        self.free.push(id);
        Some(node)
    }

    fn slot(&mut self, NodeId(id): NodeId) -> Option<&mut Option<Node>> {
        self.chunks.get_mut(id as usize / CHUNK_LEN)?.get_mut(id as usize % CHUNK_LEN)
    }

    /// Adds a chunk. Returns its first slot and puts the others on the free list.
    fn grow(&mut self) -> NodeId {
        let first = self.chunks.len() * CHUNK_LEN;
        let id_at = |offset: usize| NodeId(u32::try_from(first + offset).unwrap_or(u32::MAX));
        self.chunks.push(std::iter::repeat_with(|| None).take(CHUNK_LEN).collect());
        self.free.extend((1..CHUNK_LEN).rev().map(id_at));
        id_at(0)
    }
}
