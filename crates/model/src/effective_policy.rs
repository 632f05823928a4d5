//! Where the settings of a listener or rule came from. `explain` and `status` show it, and engines read only the `extras` in it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::Origin;

/// The result of precedence and merging among the policies of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EffectivePolicy {
    /// The policy that applies, then the one that it is merged into, if any. On an L4 route, then the wider ones that
    /// supply the settings that it lacks.
    pub policies: Vec<Origin>,
    /// The fields in effect, sorted by path.
    pub fields: Vec<EffectiveField>,
    /// Policies that also cover this traffic but have no effect on it, the most specific first.
    pub overridden: Vec<Origin>,
}

/// One field of an [`EffectivePolicy`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EffectiveField {
    /// Its path below `spec`, such as `timeout.http.requestTimeout`.
    pub path: Arc<str>,
    /// Its value, as compact JSON.
    pub value: Arc<str>,
    /// The object that set it.
    pub origin: Origin,
    /// The objects whose value for this field it replaces.
    pub overrides: Vec<Origin>,
}
