//! Marks the cached query results that a change may have made stale.
//!
//! The queries that have read the changed input (its *readers*) become *dirty*, and their transitive readers *maybe
//! dirty*. The marking pauses at a [`Barrier`] query, and goes on only if that query's result turns out to have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use portcullis_api::ObjectKey;
use portcullis_store::{Bucket, ChangeSet};

use super::{Graph, NodeId, State};
use crate::base::memo::Input;
use crate::base::memo::{Barrier, Changes};

/// The nodes that invalidation has reached.
#[derive(Default)]
pub(super) struct Invalidation {
    /// The pinned queries (the roots, whose results the resolver uses) that may be out of date.
    stale_pinned: Vec<NodeId>,
    /// The queries at which propagation has paused, in the order in which they are refreshed.
    barriers: BTreeSet<(Barrier, NodeId)>,
    /// For each query, the dependencies that may have changed.
    maybe_dirty: BTreeMap<NodeId, Vec<NodeId>>,
    /// For each query that updates incrementally, what has changed.
    pending: BTreeMap<NodeId, PendingChanges>,
}

#[derive(Default)]
struct PendingChanges {
    /// The dependencies whose results have changed.
    queries: Vec<NodeId>,
    /// The objects that were attached to or detached from a parent whose children the query reads.
    moved: Vec<ObjectKey>,
}

impl Invalidation {
    /// Drops the state of a query that is up to date or removed.
    pub(super) fn forget(&mut self, id: NodeId) {
        self.pending.remove(&id);
        self.maybe_dirty.remove(&id);
    }

    pub(super) fn take_maybe_dirty(&mut self, id: NodeId) -> Vec<NodeId> {
        self.maybe_dirty.remove(&id).unwrap_or_default()
    }
}

impl Graph {
    /// Marks the readers of every changed input dirty. Nothing is recomputed yet.
    pub(crate) fn invalidate(&mut self, changes: &ChangeSet) {
        let objects = changes.objects.iter().cloned().map(Input::Object);
        let buckets = changes.buckets.iter().cloned().map(Input::Bucket);
        let reports = changes.reports.iter().cloned().map(Input::for_report);
        for input in objects.chain(buckets).chain(reports) {
            for reader in self.readers_of_input(&input) {
                if let Some(node) = self.node_mut(reader) {
                    node.input_changed = true;
                }
                self.make_dirty(reader);
            }
        }

        for (parent, child) in &changes.moved {
            let children = Input::Children(Bucket::attached(child.kind, parent.clone()));
            for reader in self.readers_of_input(&children) {
                self.invalidation.pending.entry(reader).or_default().moved.push(child.clone());
                self.make_dirty(reader);
            }
        }
    }

    /// Marks the readers of a changed query dirty. For a barrier, this resumes the propagation.
    pub(super) fn notify_readers(&mut self, id: NodeId) {
        for reader in self.readers(id) {
            if self.node(reader).is_some_and(|reader| reader.is_incremental) {
                self.invalidation.pending.entry(reader).or_default().queries.push(id);
            }
            self.make_dirty(reader);
        }
    }

    /// Takes the next barrier at which propagation has stopped, in the order in which barriers are refreshed.
    pub(crate) fn next_barrier(&mut self) -> Option<NodeId> {
        self.invalidation.barriers.pop_first().map(|(_, id)| id)
    }

    /// The pinned queries that invalidation has reached.
    pub(crate) fn take_stale(&mut self) -> Vec<NodeId> {
        mem::take(&mut self.invalidation.stale_pinned)
    }

    /// Takes the changes that made an incrementally updated query dirty. `None` if they are not known, so that the query must
    /// run from scratch.
    pub(crate) fn take_changes(&mut self, id: NodeId) -> Option<Changes> {
        let PendingChanges { queries, moved } = self.invalidation.pending.remove(&id)?;
        let queries = queries.into_iter().map(|id| self.query(id)).collect::<Option<_>>()?;
        Some(Changes { queries, moved })
    }

    fn readers(&self, id: NodeId) -> Vec<NodeId> {
        self.node(id).map_or_else(Vec::new, |node| node.readers.to_vec())
    }

    fn readers_of_input(&self, input: &Input) -> Vec<NodeId> {
        self.find_input(input).map_or_else(Vec::new, |id| self.readers(id))
    }

    /// Marks a query dirty and its transitive readers maybe dirty, without going past a barrier.
    fn make_dirty(&mut self, id: NodeId) {
        let Some(node) = self.node_mut(id) else { return };
        let previous_state = mem::replace(&mut node.state, State::Dirty);
        if previous_state != State::Clean {
            return; // its readers are already marked
        }

        let mut stack = vec![id];
        while let Some(dependency) = stack.pop() {
            let Some(node) = self.node(dependency) else { continue };
            let barrier = node.barrier();
            if node.pinned {
                self.invalidation.stale_pinned.push(dependency);
            }
            if let Some(barrier) = barrier {
                self.invalidation.barriers.insert((barrier, dependency));
                continue;
            }

            for reader in self.readers(dependency) {
                self.invalidation.maybe_dirty.entry(reader).or_default().push(dependency);
                let Some(node) = self.node_mut(reader) else { continue };
                if node.state == State::Clean {
                    node.state = State::MaybeDirty;
                    stack.push(reader);
                }
            }
        }
    }
}
