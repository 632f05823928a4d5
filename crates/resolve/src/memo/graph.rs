//! Who read whom, and what may be stale.

mod nodes;
mod readers;
mod reads;
mod waves;

use std::any::TypeId;
use std::hash::{BuildHasher, Hash};
use std::mem;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use smallvec::SmallVec;

use self::nodes::Nodes;
use self::readers::Readers;
use super::{Dam, Erased, Query, Value};
use crate::view::Input;

/// Names a node while it lives; names of dropped nodes are used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NodeId(u32);

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The value is that of the present inputs.
    Clean,
    /// Something below may have changed.
    Suspect,
    /// Something that it read has changed.
    Dirty,
}

enum Subject {
    Input(Box<Input>),
    Query(Arc<dyn Erased>),
}

/// There are eight for a route, so a usual one allocates nothing for its edges.
struct Node {
    subject: Subject,
    /// Of the subject.
    hash: u64,
    value: Option<Value>,
    state: State,
    pinned: bool,
    /// The last run that read this node, so that it is noted once.
    read_by: u64,
    revises: bool,
    dam: Option<Dam>,
    /// Whether an input that it read has changed in this wave.
    input_changed: bool,
    /// If it revises, also some that it has forgotten since: their `readers` tell.
    reads: SmallVec<[NodeId; 4]>,
    readers: Readers,
}

#[derive(Default)]
pub(crate) struct Graph {
    nodes: Nodes,
    by_subject: HashTable<NodeId>,
    hasher: FixedState,
    /// Nodes that have lost their last reader.
    orphans: Vec<NodeId>,
    waves: waves::Waves,
}

impl Graph {
    fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(id)
    }

    fn node_mut(&mut self, id: NodeId) -> Option<&mut Node> {
        self.nodes.get_mut(id)
    }

    fn add(&mut self, subject: Subject, hash: u64, state: State) -> NodeId {
        let (revises, dam) = match &subject {
            Subject::Query(query) => (query.revises(), query.as_dam()),
            Subject::Input(_) => (false, None),
        };
        let node = Node {
            subject,
            hash,
            value: None,
            state,
            pinned: false,
            read_by: 0,
            revises,
            dam,
            input_changed: false,
            reads: SmallVec::new(),
            readers: Readers::NONE,
        };
        let id = self.nodes.insert(node);
        self.by_subject.insert_unique(hash, id, |id| self.nodes.get(*id).map_or(0, |node| node.hash));
        id
    }

    fn find(&self, hash: u64, is_it: impl Fn(&Subject) -> bool) -> Option<NodeId> {
        self.by_subject.find(hash, |id| self.node(*id).is_some_and(|node| is_it(&node.subject))).copied()
    }

    fn find_input(&self, input: &Input) -> Option<NodeId> {
        self.find(
            self.hasher.hash_one(input),
            |subject| matches!(subject, Subject::Input(other) if **other == *input),
        )
    }

    pub(super) fn input_node(&mut self, input: Input) -> NodeId {
        self.find_input(&input).unwrap_or_else(|| {
            let hash = self.hasher.hash_one(&input);
            self.add(Subject::Input(Box::new(input)), hash, State::Clean)
        })
    }

    pub(super) fn query_node<Q: Query>(&mut self, query: &Q) -> NodeId {
        let hash = self.hasher.hash_one((TypeId::of::<Q>(), query));
        let found = self.find(hash, |subject| {
            matches!(subject, Subject::Query(other) if other.as_any().downcast_ref::<Q>() == Some(query))
        });
        found.unwrap_or_else(|| self.add(Subject::Query(Arc::new(query.clone())), hash, State::Dirty))
    }

    pub(super) fn value(&self, id: NodeId) -> Option<Value> {
        self.node(id)?.value.clone()
    }

    pub(super) fn query(&self, id: NodeId) -> Option<Arc<dyn Erased>> {
        match &self.node(id)?.subject {
            Subject::Query(query) => Some(Arc::clone(query)),
            Subject::Input(_) => None,
        }
    }

    pub(super) fn is_pinned(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|node| node.pinned)
    }

    pub(super) fn pin(&mut self, id: NodeId) {
        if let Some(node) = self.node_mut(id) {
            node.pinned = true;
        }
    }

    pub(super) fn unpin(&mut self, id: NodeId) {
        if let Some(node) = self.node_mut(id) {
            node.pinned = false;
            if node.readers.is_empty() {
                self.orphans.push(id);
            }
        }
    }

    /// Whether a node is noted for the first time by this run.
    pub(super) fn mark_read(&mut self, id: NodeId, frame: u64) -> bool {
        self.node_mut(id).is_some_and(|node| mem::replace(&mut node.read_by, frame) != frame)
    }

    pub(super) fn is_dirty(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|node| node.state == State::Dirty)
    }

    /// The suspects of a node, and whether all of them must be asked: its query revises, and no input is amiss.
    pub(super) fn take_suspects(&mut self, id: NodeId) -> (Vec<NodeId>, bool) {
        let Some(node) = self.node(id).filter(|node| node.state != State::Clean) else {
            return (Vec::new(), false);
        };
        let revises = node.value.is_some() && !node.input_changed && node.revises;
        (self.waves.take_suspects(id), revises)
    }

    /// Whether a node need not run: it is clean, or a suspect whose suspects have all been asked.
    pub(super) fn settle(&mut self, id: NodeId) -> bool {
        match self.node_mut(id) {
            Some(node) if node.state == State::Dirty => false,
            Some(node) => {
                node.state = State::Clean;
                true
            }
            None => true,
        }
    }

    /// Takes a run's answer. A different one makes those who read the old one dirty.
    pub(super) fn finish(&mut self, id: NodeId, value: Value) {
        self.waves.forget(id);
        let Some(node) = self.node_mut(id) else { return };
        node.state = State::Clean;
        node.input_changed = false;
        let equal = match (&node.value, &node.subject) {
            (Some(old), Subject::Query(query)) => query.same(old, &value),
            _ => false,
        };
        if !equal {
            node.value = Some(value);
            self.tell_readers(id);
        }
    }

    pub(super) fn collect(&mut self) {
        while let Some(id) = self.orphans.pop() {
            let is_unread = |node: &mut Node| node.readers.is_empty() && !node.pinned;
            let Some(node) = self.nodes.remove_if(id, is_unread) else { continue };
            self.waves.forget(id);
            if let Ok(entry) = self.by_subject.find_entry(node.hash, |other| *other == id) {
                entry.remove();
            }
            for read in node.reads {
                self.leave(id, read);
            }
        }
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.by_subject.len()
    }
}
