//! A record of which policies the settings of a listener or rule came from. The `explain` and `status` commands show it.
//!
//! The record does not affect traffic, with one exception: the module `extras` stores some newer settings in such
//! records, and the engines read those.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::Origin;

/// The result of precedence and merging among the policies of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EffectivePolicy {
    /// The policies that contribute, in this order: the policy that applies, and then the parent policy that it is merged
    /// into, if any. An L4 route also inherits missing settings from policies of wider scope, which come last.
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
