//! The dependency graph and the staleness of its nodes.
//!
//! A node is an input or a query, and its *readers* are the queries that read it. A *pinned* node is a result that
//! the resolver uses. Any other node is dropped once it has no readers.

mod invalidation;
mod node;
mod nodes;
mod readers;
mod reads;

use std::any::TypeId;
use std::collections::BTreeSet;
use std::sync::Arc;

use hashbrown::HashTable;
use portcullis_store::{AcmeKey, DownloadKey, ReportKey};
use smallvec::SmallVec;

use self::node::{Digest, Node, NodeKind, QueryEntry, State};
use self::nodes::Nodes;
use super::{ErasedQuery, Query, Value};
use crate::base::memo::Input;

/// Identifies a node. IDs of dropped nodes are reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NodeId(u32);

#[derive(Default)]
pub(crate) struct Graph {
    nodes: Nodes,
    /// Finds a node by the digest (a hash) of its input or query. The keys themselves are stored only in the nodes.
    by_key: HashTable<NodeId>,
    /// Nodes that have lost their last reader. `collect` drops them, unless they are in use again by then.
    orphans: Vec<NodeId>,
    invalidation: invalidation::Invalidation,
    /// The downloads whose reports some query reads. These are the ones that the controller should fetch.
    pub(super) downloads: Arc<BTreeSet<DownloadKey>>,
    /// The ACME certificates whose reports some query reads. These are the ones that the controller should obtain.
    pub(super) acme_requests: Arc<BTreeSet<AcmeKey>>,
}

impl Graph {
    fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(id)
    }

    fn node_mut(&mut self, id: NodeId) -> Option<&mut Node> {
        self.nodes.get_mut(id)
    }

    /// Adds a node, which must not exist yet.
    fn add(&mut self, kind: NodeKind, digest: Digest) -> NodeId {
        let id = self.nodes.insert(Node::new(kind, digest));
        let rehash = |id: &NodeId| self.nodes.get(*id).map_or(0, |node| node.digest.hash());
        self.by_key.insert_unique(digest.hash(), id, rehash);
        id
    }

    /// The node with this digest that `is_match` accepts. Different keys may have the same digest.
    fn find(&self, digest: Digest, is_match: impl Fn(&NodeKind) -> bool) -> Option<NodeId> {
        self.by_key.find(digest.hash(), |id| self.node(*id).is_some_and(|node| is_match(&node.kind))).copied()
    }

    fn find_input(&self, input: &Input) -> Option<NodeId> {
        self.find(Digest::new(input), |kind| matches!(kind, NodeKind::Input(other) if other == input))
    }

    /// The node of an input, which is added if there is none.
    pub(super) fn input_node(&mut self, input: Input) -> NodeId {
        if let Some(id) = self.find_input(&input) {
            return id;
        }

        // Reading the report about a download or a certificate is what requests it.
        if let Input::Report(ReportKey::Download(key)) = &input {
            Arc::make_mut(&mut self.downloads).insert(Arc::clone(key));
        } else if let Input::Report(ReportKey::Acme(key)) = &input {
            Arc::make_mut(&mut self.acme_requests).insert(Arc::clone(key));
        }
        let digest = Digest::new(&input);
        self.add(NodeKind::Input(input), digest)
    }

    /// The node of a query, which is added without a result if there is none.
    pub(super) fn query_node<Q: Query>(&mut self, query: &Q) -> NodeId {
        let digest = Digest::new((TypeId::of::<Q>(), query));
        let existing = self.find(digest, |kind| {
            matches!(kind, NodeKind::Query(other) if other.query.as_any().downcast_ref() == Some(query))
        });
        if let Some(id) = existing {
            return id;
        }

        let query_entry = QueryEntry { query: Arc::new(query.clone()), value: None, reads: SmallVec::new() };
        self.add(NodeKind::Query(query_entry), digest)
    }

    /// The last result of a query's node. `None` before its first run, and for an input.
    pub(super) fn value(&self, id: NodeId) -> Option<Value> {
        self.node(id)?.query_entry()?.value.clone()
    }

    pub(super) fn query(&self, id: NodeId) -> Option<Arc<dyn ErasedQuery>> {
        Some(Arc::clone(&self.node(id)?.query_entry()?.query))
    }

    /// The query of a node, if the node is pinned.
    pub(super) fn pinned(&self, id: NodeId) -> Option<&dyn ErasedQuery> {
        let node = self.node(id).filter(|node| node.pinned)?;
        Some(&*node.query_entry()?.query)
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

    pub(super) fn is_dirty(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|node| node.state == State::Dirty)
    }

    /// Takes the dependencies of a node that may have changed. Also returns whether the node can be updated incrementally,
    /// which it can if its query supports that, has a result, and has read no input that has changed (other than a
    /// list of children).
    pub(super) fn take_maybe_dirty(&mut self, id: NodeId) -> (Vec<NodeId>, bool) {
        let Some(node) = self.node(id).filter(|node| node.state != State::Clean) else {
            return (Vec::new(), false);
        };
        let is_incremental = node.is_incremental && !node.input_changed && self.value(id).is_some();
        (self.invalidation.take_maybe_dirty(id), is_incremental)
    }

    /// Marks a node clean unless it is dirty, and returns whether it is now clean. Its maybe-dirty dependencies
    /// must have been refreshed.
    pub(super) fn try_mark_clean(&mut self, id: NodeId) -> bool {
        match self.node_mut(id) {
            Some(node) if node.state == State::Dirty => false,
            Some(node) => {
                node.state = State::Clean;
                true
            }
            None => true,
        }
    }

    /// Stores a query's result. If it differs from the old one, its readers become dirty.
    pub(super) fn finish(&mut self, id: NodeId, value: Value) {
        self.invalidation.forget(id);
        let Some(node) = self.node_mut(id) else { return };
        node.state = State::Clean;
        node.input_changed = false;

        let Some(query_entry) = node.query_entry_mut() else { return };
        let is_unchanged =
            query_entry.value.as_ref().is_some_and(|old| query_entry.query.are_results_equal(old, &value));
        if !is_unchanged {
            query_entry.value = Some(value);
            self.notify_readers(id);
        }
    }

    /// Drops the nodes that are neither read nor pinned, and then those that only they read.
    pub(super) fn collect(&mut self) {
        while let Some(id) = self.orphans.pop() {
            // An orphan may have gained a reader, or been pinned, since it was listed.
            let Some(node) = self.nodes.remove_if(id, |node| node.readers.is_empty() && !node.pinned) else {
                continue;
            };
            self.invalidation.forget(id);
            if let Ok(entry) = self.by_key.find_entry(node.digest.hash(), |other| *other == id) {
                entry.remove();
            }

            // A download or a certificate that nothing reads is no longer requested.
            if let NodeKind::Input(Input::Report(ReportKey::Download(key))) = &node.kind {
                Arc::make_mut(&mut self.downloads).remove(key);
            } else if let NodeKind::Input(Input::Report(ReportKey::Acme(key))) = &node.kind {
                Arc::make_mut(&mut self.acme_requests).remove(key);
            }

            let NodeKind::Query(query_entry) = node.kind else { continue };
            for read in query_entry.reads {
                self.remove_reader(id, read);
            }
        }
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.by_key.len()
    }
}
