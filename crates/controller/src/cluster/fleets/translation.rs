//! Translates the *model*, our own form of the proxy configuration, to a snapshot of xDS resources.
//!
//! A *fleet* (the proxy pods of one Gateway) runs either Envoy or our own *native* proxy. Each has its own translator, and this module
//! gives the two a common interface.

use std::sync::Arc;

use portcullis_ads::{Event, Snapshot, Variants};
use portcullis_cluster::PodLocations;
use portcullis_model::{Locality, Model};
use portcullis_wire::NativeTranslator;
use portcullis_xds::{PatchFailure, RuleOverLimit, Settings, Translator, rules_over_limit};

use super::localities::{EnvoyVariants, native_variants};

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
    Envoy(Box<Translator>, EnvoyVariants),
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
            Self::Envoy(settings) => {
                FleetTranslator::Envoy(Box::new(Translator::new(settings.clone())), EnvoyVariants::default())
            }
            Self::Native => FleetTranslator::Native(Box::new(NativeTranslator::new())),
        }
    }
}

impl FleetTranslator {
    /// The rules of a model that exceed the engine's limits.
    pub(super) fn over_limit(&self, model: &Model) -> Vec<RuleOverLimit> {
        match self {
            Self::Envoy(..) => rules_over_limit(model),
            Self::Native(_) => Vec::new(),
        }
    }

    /// The EnvoyPatchPolicies that were left out of the latest snapshot.
    pub(super) fn patch_failures(&self) -> &[PatchFailure] {
        match self {
            Self::Envoy(translator, _) => translator.patch_failures(),
            Self::Native(_) => &[],
        }
    }

    /// Whether the event is a proxy's rejection of what an EnvoyPatchPolicy has patched. If so, that patch is left out of the next snapshot.
    pub(super) fn withdraws_patch(&mut self, event: &Event) -> bool {
        match self {
            Self::Envoy(translator, _) => translator.withdraws_patch(event),
            Self::Native(_) => false,
        }
    }

    /// The snapshots for those pods that prefer other endpoints because of their node or zone. `common` is the snapshot for all other pods, and
    /// must have just been built from `model`.
    pub(super) fn variants(&mut self, (model, common): (&Model, &Snapshot), pods: &PodLocations) -> Variants {
        match self {
            Self::Envoy(translator, variants) => variants.update(translator, (model, common), pods),
            Self::Native(translator) => native_variants(translator, pods),
        }
    }

    /// The resources for the latest model.
    pub(super) fn update(&mut self, model: &Arc<Model>) -> Snapshot {
        match self {
            Self::Envoy(translator, _) => translator.update(model).clone(),
            Self::Native(translator) => translator.update(model).clone(),
        }
    }
}
