//! A node of the dependency graph: an input or a query, with its edges.
//!
//! Each route has four nodes, and there may be many thousands of routes. So a node is kept small, and a typical one stores
//! its edges inline, without an allocation.

use std::hash::{BuildHasher, Hash};
use std::sync::Arc;

use foldhash::fast::FixedState;
use smallvec::SmallVec;

use super::NodeId;
use super::readers::Readers;
use crate::base::memo::Input;
use crate::base::memo::{Barrier, ErasedQuery, Value};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// The value is up to date.
    Clean,
    /// A transitive dependency has changed.
    MaybeDirty,
    /// A direct dependency has changed.
    Dirty,
}

pub(super) enum NodeKind {
    Input(Input),
    Query(QueryEntry),
}

/// A query with its last result.
pub(super) struct QueryEntry {
    pub(super) query: Arc<dyn ErasedQuery>,
    pub(super) value: Option<Value>,
    /// The nodes that the query has read. For a query that updates incrementally, this may still list nodes on which it no
    /// longer depends. It depends on a node only if that node's `readers` contain it.
    pub(super) reads: SmallVec<NodeId, 4>,
}

pub(super) struct Node {
    pub(super) kind: NodeKind,
    pub(super) digest: Digest,
    pub(super) state: State,
    /// Whether the node is kept even if nothing reads it.
    pub(super) pinned: bool,
    /// Whether the query can update its last result from a list of changes.
    pub(super) is_incremental: bool,
    /// Whether an input that the query has read has changed since it last ran. That rules out an incremental update. A
    /// change of `Input::Children` does not count, because the query is told which children have moved.
    pub(super) input_changed: bool,
    /// The queries that depend on this node.
    pub(super) readers: Readers,
}

impl Node {
    /// A node without readers. A query starts out dirty, because it has not run yet.
    pub(super) fn new(kind: NodeKind, digest: Digest) -> Node {
        let (state, is_incremental) = match &kind {
            NodeKind::Query(query_entry) => (State::Dirty, query_entry.query.is_incremental()),
            NodeKind::Input(_) => (State::Clean, false),
        };
        Node {
            kind,
            digest,
            state,
            pinned: false,
            is_incremental,
            input_changed: false,
            readers: Readers::NONE,
        }
    }

    pub(super) fn query_entry(&self) -> Option<&QueryEntry> {
        match &self.kind {
            NodeKind::Query(query_entry) => Some(query_entry),
            NodeKind::Input(_) => None,
        }
    }

    pub(super) fn query_entry_mut(&mut self) -> Option<&mut QueryEntry> {
        match &mut self.kind {
            NodeKind::Query(query_entry) => Some(query_entry),
            NodeKind::Input(_) => None,
        }
    }

    pub(super) fn barrier(&self) -> Option<Barrier> {
        self.query_entry()?.query.as_barrier()
    }
}

/// The hash of an input or query, cut to 32 bits so that it shares one machine word with the node's flags.
#[derive(Clone, Copy)]
pub(super) struct Digest(u32);

impl Digest {
    pub(super) fn new(key: impl Hash) -> Digest {
        Digest((FixedState::default().hash_one(key) >> 32) as u32)
    }

    /// The 64-bit hash for the table of nodes. The digest goes into both halves, because the table takes its bucket index from
    /// the low bits and its tag from the high bits.
    pub(super) fn hash(self) -> u64 {
        u64::from(self.0) << 32 | u64::from(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One more word would cost 2 MB at 40,000 routes.
    #[test]
    fn a_node_takes_ten_words() {
        assert!(size_of::<Option<Node>>() <= 80, "{}", size_of::<Option<Node>>());
    }
}
