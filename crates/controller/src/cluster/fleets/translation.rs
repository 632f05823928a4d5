//! Translates a model to xDS resources for either engine.

use std::sync::Arc;

use portcullis_ads::Snapshot;
use portcullis_model::Model;
use portcullis_wire::NativeTranslator;
use portcullis_xds::{RuleOverLimit, Settings, Translator, rules_over_limit};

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

    /// The resources for the latest model.
    pub(super) fn update(&mut self, model: &Arc<Model>) -> Snapshot {
        match self {
            Self::Envoy(translator) => translator.update(model).clone(),
            Self::Native(translator) => translator.update(model).clone(),
        }
    }
}
