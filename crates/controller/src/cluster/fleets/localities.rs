//! Topology-aware routing for proxy pods: each proxy gets the endpoints that are preferred on its node and in its zone, its *locality*.
//!
//! The proxies cannot read their own Node, so the controller selects the endpoints for them. The pods of one Gateway (a *fleet*) share a
//! common xDS snapshot. A pod whose preferred endpoints differ from those in it gets a *variant* of that snapshot. Only the resources
//! that depend on the locality are built again for a variant: those with topology hints or zone-aware routing.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType, Snapshot, Variants};
use portcullis_cluster::{PodLocation, PodLocations};
use portcullis_model::{EndpointState, Endpoints, Hints, Locality, Model, Selection};
use portcullis_wire::NativeTranslator;
use portcullis_xds::Translator;

/// Identifies the endpoints of one backend as selected for one node or zone.
#[derive(PartialEq, Eq, Hash)]
struct CacheKey {
    /// The memory address of the [`Endpoints`] allocation.
    address: usize,
    selected_for: SelectedFor,
}

#[derive(PartialEq, Eq, Hash)]
enum SelectedFor {
    Node(Option<Arc<str>>),
    Zone(Option<Arc<str>>),
}

/// Encoded endpoints. Each entry keeps its `Endpoints` alive, so that their memory address is not reused.
type Cache = HashMap<CacheKey, (Arc<Endpoints>, Arc<Resource>)>;

/// The variants for a fleet of our own (native) proxies. A pod gets a variant only if its snapshot differs from the common one, which
/// `translator` has just built.
pub(super) fn native_variants(translator: &mut NativeTranslator, pods: &PodLocations) -> Variants {
    let localities: Vec<Locality> = pods.values().map(locality_of).collect();
    translator.set_localities(&localities);
    variants_by_pod(pods, |locality| translator.snapshot_in(locality))
}

/// Gives each pod the variant for its location. `snapshot_in` returns `None` if the common snapshot will do. It is called only once for
/// each location.
fn variants_by_pod(
    pods: &PodLocations,
    mut snapshot_in: impl FnMut(&Locality) -> Option<Snapshot>,
) -> Variants {
    let mut by_location: HashMap<&PodLocation, Option<Arc<Snapshot>>> = HashMap::new();
    let mut variants = Variants::new();
    for (pod, location) in pods {
        let snapshot =
            by_location.entry(location).or_insert_with(|| snapshot_in(&locality_of(location)).map(Arc::new));
        if let Some(snapshot) = snapshot {
            variants.insert(Arc::clone(pod), Arc::clone(snapshot));
        }
    }
    variants
}

fn locality_of(location: &PodLocation) -> Locality {
    Locality { zone: location.zone.clone(), node: location.node.clone() }
}

/// Derives the snapshots of an Envoy fleet's pods. Unchanged endpoints are not encoded again.
#[derive(Default)]
pub(super) struct EnvoyVariants {
    /// The resources of the previous update. This is only filled during an update: those still needed move to `current`, and
    /// the rest are dropped.
    previous: Cache,
    /// The resources that the latest update used.
    current: Cache,
}

impl EnvoyVariants {
    /// The variants for the pods whose snapshot differs from `common`. `translator` must have just built `common` from `model`.
    pub(super) fn update(
        &mut self,
        translator: &Translator,
        (model, common): (&Model, &Snapshot),
        pods: &PodLocations,
    ) -> Variants {
        self.previous = std::mem::take(&mut self.current);
        let hinted: Vec<&Arc<Endpoints>> =
            translator.endpoints().filter(|endpoints| has_hints(endpoints)).collect();

        let variants = variants_by_pod(pods, |locality| {
            let preferred = hinted.iter().filter_map(|endpoints| self.preferred(endpoints, locality));
            let endpoints = preferred.chain(translator.cluster_endpoints_in(locality)).collect();
            let clusters = translator.inline_clusters_in(model, locality);
            with_replaced(common, [(ResourceType::Endpoints, endpoints), (ResourceType::Cluster, clusters)])
        });
        self.previous.clear();
        variants
    }

    /// The xDS resource with the endpoints that are preferred in a locality. `None` if the hints make no difference there.
    fn preferred(&mut self, endpoints: &Arc<Endpoints>, locality: &Locality) -> Option<Arc<Resource>> {
        let selected_for = match Selection::of(endpoints, locality) {
            Selection::SameNode => SelectedFor::Node(locality.node.clone()),
            Selection::SameZone => SelectedFor::Zone(locality.zone.clone()),
            Selection::Ready | Selection::Draining => return None,
        };
        let key = CacheKey { address: Arc::as_ptr(endpoints).addr(), selected_for };

        let (_, resource) =
            self.current.entry(key).or_insert_with_key(|key| match self.previous.remove(key) {
                Some(cached) => cached,
                None => (Arc::clone(endpoints), Translator::endpoints_in(endpoints, locality)),
            });
        Some(Arc::clone(resource))
    }
}

/// Whether the endpoints may have topology hints. Hints apply only if all ready endpoints have them, so checking
/// the first one rules out most backends.
fn has_hints(endpoints: &Endpoints) -> bool {
    let first = endpoints.endpoints.iter().find(|endpoint| endpoint.state == EndpointState::Ready);
    first.is_some_and(|endpoint| endpoint.hints != Hints::default())
}

/// `common` with these resources instead of those of the same name. `None` if that changes nothing.
fn with_replaced(
    common: &Snapshot,
    replacements: [(ResourceType, Vec<Arc<Resource>>); 2],
) -> Option<Snapshot> {
    let mut snapshot = None;
    for (kind, resources) in replacements {
        for new in resources {
            if common.get(kind, &new.name).is_some_and(|old| old.version != new.version) {
                snapshot.get_or_insert_with(|| common.clone()).insert(kind, new);
            }
        }
    }
    snapshot
}

#[cfg(test)]
mod tests;
