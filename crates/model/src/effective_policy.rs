//! Where the settings of a listener or rule came from, as `explain` and `status` show it.
//!
//! Engines read none of this, except for the settings that the module `extras` stores here.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::Origin;

/// The result of precedence and merging among the policies of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EffectivePolicy {
    /// The policy that applies, followed by the policy that it is merged into, if any. On an L4 route, these are
    /// followed by the policies of wider scope that supply the settings that they lack.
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
    /// The field's path below `spec`, such as `timeout.http.requestTimeout`.
    pub path: Arc<str>,
    /// The field's value, as compact JSON.
    pub value: Arc<str>,
    /// The object that set the field.
    pub origin: Origin,
    /// The objects that also set the field, and whose values are overridden.
    pub overrides: Vec<Origin>,
}
