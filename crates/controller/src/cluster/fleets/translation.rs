//! Translates a model to xDS resources for either engine.

use std::sync::Arc;

use portcullis_ads::{Event, Resource, ResourceType, Snapshot};
use portcullis_model::{Endpoints, Locality, Model};
use portcullis_wire::NativeTranslator;
use portcullis_xds::{PatchFailure, RuleOverLimit, Settings, Translator, rules_over_limit};

/// The proxy that fleets run.
#[derive(Clone, Debug)]
pub enum FleetEngine {
    /// Envoy, with these xDS settings.
    Envoy(Settings),
    /// The native proxy, which receives the model itself.
    Native,
}

/// The translator of one fleet.
pub(super) enum FleetTranslator {
    Envoy(Box<Translator>),
    Native(Box<NativeTranslator>),
}

impl FleetEngine {
    /// The xDS settings for Envoys.
    pub(super) fn settings(&self) -> Settings {
        match self {
            Self::Envoy(settings) => settings.clone(),
            Self::Native => Settings::default(),
        }
    }

    /// Whether `--node` or `--zone` gives all proxies the same locality, wherever they run.
    pub(super) fn has_fixed_locality(&self) -> bool {
        matches!(self, Self::Envoy(settings) if settings.locality != Locality::default())
    }

    /// Creates the translator for a new fleet.
    pub(super) fn new_translator(&self) -> FleetTranslator {
        match self {
            Self::Envoy(settings) => FleetTranslator::Envoy(Box::new(Translator::new(settings.clone()))),
            Self::Native => FleetTranslator::Native(Box::new(NativeTranslator::new())),
        }
    }
}

impl FleetTranslator {
    /// The rules of a model that exceed the engine's limits.
    pub(super) fn over_limit(&self, model: &Model) -> Vec<RuleOverLimit> {
        match self {
            Self::Envoy(_) => rules_over_limit(model),
            Self::Native(_) => Vec::new(),
        }
    }

    /// The EnvoyPatchPolicies that the latest snapshot is without.
    pub(super) fn patch_failures(&self) -> &[PatchFailure] {
        match self {
            Self::Envoy(translator) => translator.patch_failures(),
            Self::Native(_) => &[],
        }
    }

    /// Whether the event is the rejection of a patch, which the next snapshot is without.
    pub(super) fn withdraws_patch(&mut self, event: &Event) -> bool {
        match self {
            Self::Envoy(translator) => translator.withdraws_patch(event),
            Self::Native(_) => false,
        }
    }

    /// The type of the resources that hold endpoints.
    pub(super) fn endpoints_type(&self) -> ResourceType {
        match self {
            Self::Envoy(_) => ResourceType::Endpoints,
            Self::Native(_) => ResourceType::NativeEndpoints,
        }
    }

    /// The type of the resources that hold clusters.
    pub(super) fn clusters_type(&self) -> ResourceType {
        match self {
            Self::Envoy(_) => ResourceType::Cluster,
            Self::Native(_) => ResourceType::NativeCluster,
        }
    }

    /// The endpoints that have a resource of their own in the latest snapshot, and follow topology hints.
    pub(super) fn endpoints(&self) -> Box<dyn Iterator<Item = &Arc<Endpoints>> + '_> {
        match self {
            Self::Envoy(translator) => Box::new(translator.endpoints()),
            Self::Native(translator) => Box::new(translator.endpoints()),
        }
    }

    /// The resource of these endpoints for a proxy in this locality.
    pub(super) fn endpoints_in(&self, all: &Endpoints, locality: &Locality) -> Arc<Resource> {
        match self {
            Self::Envoy(_) => Translator::endpoints_in(all, locality),
            Self::Native(_) => NativeTranslator::endpoints_in(all, locality),
        }
    }

    /// The EDS resources of the latest model that belong to one Envoy cluster, for a proxy in this locality.
    pub(super) fn cluster_endpoints_in(&self, locality: &Locality) -> Vec<Arc<Resource>> {
        match self {
            Self::Envoy(translator) => translator.cluster_endpoints_in(locality),
            Self::Native(_) => Vec::new(),
        }
    }

    /// The clusters of the latest model that depend on the locality, for a proxy in this one.
    pub(super) fn clusters_in(&self, model: &Model, locality: &Locality) -> Vec<Arc<Resource>> {
        match self {
            Self::Envoy(translator) => translator.inline_clusters_in(model, locality),
            Self::Native(translator) => translator.clusters_in(locality),
        }
    }

    /// The resources for the latest model.
    pub(super) fn update(&mut self, model: &Arc<Model>) -> Snapshot {
        match self {
            Self::Envoy(translator) => translator.update(model).clone(),
            Self::Native(translator) => translator.update(model).clone(),
        }
    }
}
