//! What makes resources of models, for the proxies of either engine.

use std::sync::Arc;

use portcullis_model::Model;
use portcullis_xds::native::NativeTranslator;
use portcullis_xds::{RuleOverLimit, Settings, Snapshot, Translator, rules_over_limit};

/// For which proxies resources are made.
#[derive(Clone, Debug)]
pub enum Translation {
    /// Envoys, which are told this.
    Envoy(Settings),
    /// Our own, which take the model itself.
    Native,
}

/// What makes the resources of one fleet.
pub(super) enum Translating {
    Envoy(Box<Translator>),
    Native(Box<NativeTranslator>),
}

impl Translation {
    /// What Envoys are told.
    pub(super) fn settings(&self) -> Settings {
        match self {
            Self::Envoy(settings) => settings.clone(),
            Self::Native => Settings::default(),
        }
    }

    /// Begins with a fleet.
    pub(super) fn begin(&self) -> Translating {
        match self {
            Self::Envoy(settings) => Translating::Envoy(Box::new(Translator::new(settings.clone()))),
            Self::Native => Translating::Native(Box::new(NativeTranslator::new())),
        }
    }
}

impl Translating {
    /// The rules of a model that its proxies cannot be given.
    pub(super) fn over_limit(&self, model: &Model) -> Vec<RuleOverLimit> {
        match self {
            Self::Envoy(_) => rules_over_limit(model),
            Self::Native(_) => Vec::new(),
        }
    }

    /// The resources of the newest model.
    pub(super) fn update(&mut self, model: &Arc<Model>) -> Snapshot {
        match self {
            Self::Envoy(translator) => translator.update(model).clone(),
            Self::Native(translator) => translator.update(model).clone(),
        }
    }
}
