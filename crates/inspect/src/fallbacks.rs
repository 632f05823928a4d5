//! Fallback backends, as the startup banner and `explain` describe them.

use portcullis_model::{Model, WeightedBackend};

/// What is said about a backend without endpoints, in place of an error, if [`can_fall_back`] holds.
pub(crate) const SKIPPED_BACKEND: &str = "it has no available endpoint, so other backends take its share";

/// Whether one of a rule's backends is a fallback with endpoints. If so, no request fails for lack of endpoints.
pub(crate) fn can_fall_back(model: &Model, backends: &[WeightedBackend]) -> bool {
    let mut endpoint_sets =
        valid(backends).filter_map(|backend| model.endpoints.get(&backend.cluster()?.endpoints));
    endpoint_sets.any(|set| !set.endpoints.is_empty())
}

/// The fallbacks among a rule's backends that get requests if they have endpoints.
pub(crate) fn valid(backends: &[WeightedBackend]) -> impl Iterator<Item = &WeightedBackend> {
    backends.iter().filter(|backend| backend.is_fallback && backend.weight > 0 && backend.cluster().is_some())
}

/// The name of a fallback's role: `fallback` for level 0, then `fallback 2` and so on.
pub(crate) fn label(level: u8) -> String {
    match level {
        0 => "fallback".to_owned(),
        level => format!("fallback {}", u16::from(level) + 1),
    }
}
