//! Merges a route's BackendTrafficPolicy over its parent's.
//!
//! Source: `BackendTrafficPolicySpec.mergeType` field documentation, and the `patchMergeKey` tags of its Go type.

use super::{BackendTrafficPolicySpec, PolicyMergeType};
use crate::{
    merge::{MergeKey, MergeKeys},
    policy::{PolicySpec, merge_specs},
    schema::ReadError,
};

/// The lists that a strategic merge combines, and how. Entries with the same `type` are merged, and rate limit `rules`
/// are appended.
const STRATEGIC_KEYS: MergeKeys = &[
    ("compression", MergeKey::Field("type")),
    ("compressor", MergeKey::Field("type")),
    ("httpUpgrade", MergeKey::Field("type")),
    ("rules", MergeKey::Append),
];

impl BackendTrafficPolicySpec {
    /// This spec merged over its parent's, as its `mergeType` says. The targets and `mergeType` are this spec's.
    ///
    /// A strategic merge lists the parent's rate limit rules before this spec's. As an exception, if this spec has any
    /// local rate limit, the parent's default local rule (the one without selectors) is dropped.
    ///
    /// As in Envoy Gateway, a field that got its default in this spec overrides the parent's value, and the result is
    /// not validated again. So a block may end up with one `type` and the settings for another type.
    ///
    /// # Errors
    /// If `mergeType` has an unknown value.
    pub fn merged_over(&self, parent: &Self) -> Result<Self, ReadError> {
        let mut parent = parent.clone();
        if self.merge_type == Some(PolicyMergeType::StrategicMerge)
            && self.rate_limit.as_ref().is_some_and(|limit| limit.local.is_some())
            && let Some(local) = parent.rate_limit.as_mut().and_then(|limit| limit.local.as_mut())
        {
            local.rules.retain(|rule| !rule.client_selectors.is_empty());
        }
        merge_specs(self, &parent, self.merge_type.as_ref(), STRATEGIC_KEYS)
    }

    /// The spec as a JSON object, without its targets and `mergeType`.
    pub fn settings(&self) -> serde_json::Value {
        PolicySpec::settings_of(self)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::schema::SchemaType;

    fn merged(parent: &Value, merge_type: &str, child: &Value) -> Result<Value, ReadError> {
        let read = |spec: &Value| BackendTrafficPolicySpec::read(spec.clone()).unwrap();
        let child = BackendTrafficPolicySpec { merge_type: Some(merge_type.into()), ..read(child) };
        child.merged_over(&read(parent)).map(|merged| merged.settings())
    }

    #[test]
    fn objects_merge_and_only_a_strategic_merge_combines_lists() {
        let parent = json!({
            "timeout": {"tcp": {"connectTimeout": "1s"}, "http": {"requestTimeout": "2s"}},
            "httpUpgrade": [{"type": "websocket"}],
        });
        let child =
            json!({"timeout": {"http": {"requestTimeout": "3s"}}, "httpUpgrade": [{"type": "spdy/3.1"}]});
        let timeout = json!({"tcp": {"connectTimeout": "1s"}, "http": {"requestTimeout": "3s"}});
        for (merge_type, upgrades) in [
            ("JSONMerge", json!([{"type": "spdy/3.1"}])),
            ("StrategicMerge", json!([{"type": "websocket"}, {"type": "spdy/3.1"}])),
        ] {
            let expected = json!({"timeout": timeout, "httpUpgrade": upgrades});
            assert_eq!(merged(&parent, merge_type, &child), Ok(expected), "{merge_type}");
        }
    }

    #[test]
    fn a_strategic_merge_keeps_the_rate_limits_of_both_but_one_local_default() {
        let any = |requests: u32| json!({"limit": {"requests": requests, "unit": "Second"}});
        let mut posts = any(2);
        posts["clientSelectors"] = json!([{"methods": [{"value": "POST", "invert": false}]}]);
        let limits = |local: Value, global: Value| json!({"rateLimit": {"local": {"rules": local}, "global": {"rules": global}}});
        let parent = limits(json!([any(1), posts]), json!([any(3)]));
        let child = limits(json!([any(4)]), json!([any(5)]));
        let expected = limits(json!([posts, any(4)]), json!([any(3), any(5)]));
        assert_eq!(merged(&parent, "StrategicMerge", &child), Ok(expected));
        assert_eq!(merged(&parent, "JSONMerge", &child), Ok(child));
    }

    #[test]
    fn an_unknown_merge_type_is_an_error() {
        let error = merged(&json!({}), "Deep", &json!({})).unwrap_err();
        assert_eq!(error.to_string(), "mergeType must be StrategicMerge or JSONMerge, not \"Deep\"");
    }
}
