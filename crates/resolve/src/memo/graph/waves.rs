//! How a change makes its readers dirty, and all above them suspects.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use portcullis_api::ObjectKey;
use portcullis_store::{Bucket, ChangeSet};

use super::{Graph, NodeId, State};
use crate::memo::{Changes, Dam};
use crate::view::Input;

/// What waves have reached.
#[derive(Default)]
pub(super) struct Waves {
    pinned: Vec<NodeId>,
    dams: BTreeSet<(Dam, NodeId)>,
    /// Which of those that a query has read may have changed.
    suspects: BTreeMap<NodeId, Vec<NodeId>>,
    /// For queries that revise.
    news: BTreeMap<NodeId, News>,
}

#[derive(Default)]
struct News {
    queries: Vec<NodeId>,
    moved: Vec<ObjectKey>,
}

impl Waves {
    /// A query is up to date, or gone.
    pub(super) fn forget(&mut self, id: NodeId) {
        self.news.remove(&id);
        self.suspects.remove(&id);
    }

    pub(super) fn take_suspects(&mut self, id: NodeId) -> Vec<NodeId> {
        self.suspects.remove(&id).unwrap_or_default()
    }
}

impl Graph {
    pub(crate) fn invalidate(&mut self, changes: &ChangeSet) {
        let objects = changes.objects.iter().cloned().map(Input::Object);
        let buckets = changes.buckets.iter().cloned().map(Input::Bucket);
        let reports = changes.reports.iter().cloned().map(Input::of_report);
        for input in objects.chain(buckets).chain(reports) {
            for reader in self.readers_of_input(&input) {
                self.node_mut(reader).into_iter().for_each(|node| node.input_changed = true);
                self.make_dirty(reader);
            }
        }
        for (parent, child) in &changes.moved {
            for reader in
                self.readers_of_input(&Input::Children(Bucket::attached(child.kind, parent.clone())))
            {
                self.waves.news.entry(reader).or_default().moved.push(child.clone());
                self.make_dirty(reader);
            }
        }
    }

    /// A query has another answer. If it is a dam, the wave goes on now.
    pub(super) fn tell_readers(&mut self, id: NodeId) {
        for reader in self.readers(id) {
            if self.node(reader).is_some_and(|reader| reader.revises) {
                self.waves.news.entry(reader).or_default().queries.push(id);
            }
            self.make_dirty(reader);
        }
    }

    /// The first dam that holds a wave back.
    pub(crate) fn next_dam(&mut self) -> Option<NodeId> {
        self.waves.dams.pop_first().map(|(_, id)| id)
    }

    /// The pinned queries that waves have reached.
    pub(crate) fn take_stale(&mut self) -> Vec<NodeId> {
        mem::take(&mut self.waves.pinned)
    }

    /// What made a query that revises dirty.
    pub(crate) fn take_changes(&mut self, id: NodeId) -> Option<Changes> {
        let News { queries, moved } = self.waves.news.remove(&id)?;
        Some(Changes { queries: queries.into_iter().map(|id| self.query(id)).collect::<Option<_>>()?, moved })
    }

    fn readers(&self, id: NodeId) -> Vec<NodeId> {
        self.node(id).map_or_else(Vec::new, |node| node.readers.to_vec())
    }

    fn readers_of_input(&self, input: &Input) -> Vec<NodeId> {
        self.find_input(input).map_or_else(Vec::new, |id| self.readers(id))
    }

    fn make_dirty(&mut self, id: NodeId) {
        if self.node_mut(id).map(|node| mem::replace(&mut node.state, State::Dirty)) != Some(State::Clean) {
            return; // a wave has been here
        }
        let mut wave = vec![id];
        while let Some(below) = wave.pop() {
            let Some((pinned, dam)) = self.node(below).map(|node| (node.pinned, node.dam())) else {
                continue;
            };
            self.waves.pinned.extend(pinned.then_some(below));
            if let Some(dam) = dam {
                self.waves.dams.insert((dam, below));
                continue;
            }
            for reader in self.readers(below) {
                self.waves.suspects.entry(reader).or_default().push(below);
                let Some(node) = self.node_mut(reader) else { continue };
                if node.state == State::Clean {
                    node.state = State::Suspect;
                    wave.push(reader);
                }
            }
        }
    }
}
