//! The newest published snapshots, and the choice of which one a proxy gets.
//!
//! A snapshot is published for an [`Audience`]: all proxies, those with one `node.cluster`, or one proxy. The narrowest
//! audience that has a snapshot wins. A single proxy in an audience may get a *variant* of the audience's snapshot
//! ([`Variants`]), because its endpoints may depend on where the proxy runs.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_model::ModuleCode;

use super::event::{Generation, Node};
use super::version::VersionedSnapshot;
use crate::resource::Snapshot;

/// The proxies that a snapshot is for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Audience {
    /// Every proxy without a more specific snapshot.
    Everyone,
    /// The proxies with this `node.cluster`.
    Cluster(Arc<str>),
    /// The proxy with this `node.id`.
    Node(Arc<str>),
}

/// The snapshots that individual proxies get instead of their audience's snapshot, by `node.id`.
pub type Variants = HashMap<Arc<str>, Arc<Snapshot>>;

/// A snapshot, and the proxies that are to get it. The argument of [`Server::update`](crate::Server::update).
#[derive(Debug)]
pub struct SnapshotUpdate {
    pub(super) audience: Audience,
    pub(super) snapshot: Arc<Snapshot>,
    pub(super) variants: Variants,
}

impl SnapshotUpdate {
    /// The same snapshot for every proxy of an audience.
    #[must_use]
    pub fn new(audience: Audience, snapshot: Arc<Snapshot>) -> SnapshotUpdate {
        SnapshotUpdate { audience, snapshot, variants: Variants::new() }
    }

    /// Gives each proxy that `variants` names its own snapshot. This applies only to members of the audience: a proxy
    /// outside the audience never gets one of these snapshots, whatever `node.id` it claims.
    #[must_use]
    pub fn variants(self, variants: Variants) -> SnapshotUpdate {
        SnapshotUpdate { variants, ..self }
    }
}

/// The newest snapshots.
#[derive(Debug, Default)]
pub(crate) struct PublishedSnapshots {
    /// For each audience: the snapshot that its members have in common, and the variants for individual members.
    snapshots: HashMap<Audience, (VersionedSnapshot, Variants)>,
    /// The generation of the last snapshot that was published, for any audience.
    generation: Generation,
    /// Whether the server is closed.
    pub(crate) closed: bool,
}

impl PublishedSnapshots {
    pub(crate) fn next_generation(&mut self) -> Generation {
        self.generation += 1;
        self.generation
    }

    pub(crate) fn insert(&mut self, audience: Audience, versioned: VersionedSnapshot, variants: Variants) {
        self.snapshots.insert(audience, (versioned, variants));
    }

    pub(crate) fn remove(&mut self, audience: &Audience) {
        self.snapshots.remove(audience);
    }

    /// The audiences whose snapshot has the Wasm or dynamic module with this digest, each with the module's code.
    pub(crate) fn with_module<'a>(
        &'a self,
        sha256: &'a str,
    ) -> impl Iterator<Item = (&'a Audience, &'a ModuleCode)> {
        let snapshots = self.snapshots.iter();
        snapshots.filter_map(move |(audience, (common, _))| Some((audience, common.snapshot.module(sha256)?)))
    }

    /// The most specific snapshot for a node: its own, its cluster's, or everyone's.
    pub(crate) fn for_node(&self, node: &Node) -> Option<VersionedSnapshot> {
        let (common, variants) = self
            .snapshots
            .get(&Audience::Node(Arc::clone(&node.id)))
            .or_else(|| self.snapshots.get(&Audience::Cluster(Arc::clone(&node.cluster))))
            .or_else(|| self.snapshots.get(&Audience::Everyone))?;

        let snapshot = variants.get(&node.id).unwrap_or(&common.snapshot);
        Some(VersionedSnapshot { generation: common.generation, snapshot: Arc::clone(snapshot) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_narrowest_audience_wins() {
        let mut published = PublishedSnapshots::default();
        let node =
            |id: &str, cluster: &str| Node { id: id.into(), cluster: cluster.into(), version: "".into() };
        let audiences = [Audience::Everyone, Audience::Cluster("web".into()), Audience::Node("a".into())];
        for (generation, audience) in (1..).zip(audiences) {
            published.insert(
                audience,
                VersionedSnapshot { generation, ..VersionedSnapshot::default() },
                Variants::new(),
            );
        }
        let generation = |node: &Node| published.for_node(node).map(|versioned| versioned.generation);
        assert_eq!(generation(&node("a", "web")), Some(3));
        assert_eq!(generation(&node("b", "web")), Some(2));
        assert_eq!(generation(&node("b", "other")), Some(1));
    }

    #[test]
    fn a_variant_is_only_for_a_member_of_its_audience() {
        let mut published = PublishedSnapshots::default();
        let (common, variant) = (VersionedSnapshot::default(), Arc::<Snapshot>::default());
        let variants = Variants::from([("a".into(), Arc::clone(&variant))]);
        published.insert(Audience::Cluster("web".into()), common.clone(), variants);
        let snapshot = |id: &str, cluster: &str| {
            let node = Node { id: id.into(), cluster: cluster.into(), version: "".into() };
            published.for_node(&node).map(|versioned| Arc::as_ptr(&versioned.snapshot))
        };
        assert_eq!(snapshot("a", "web"), Some(Arc::as_ptr(&variant)));
        assert_eq!(snapshot("b", "web"), Some(Arc::as_ptr(&common.snapshot)));
        assert_eq!(snapshot("a", "other"), None);
    }
}
