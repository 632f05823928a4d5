//! Envoy Gateway's policies and their targets.
//!
//! Source of the field names: Envoy Gateway v1.10.0.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::{Map, Value, json};

use crate::{
    backend_traffic_policy::{BackendTrafficPolicySpec, PolicyMergeType},
    cel::policy_targets as rules,
    client_traffic_policy::ClientTrafficPolicySpec,
    extension_policy::EnvoyExtensionPolicySpec,
    kind::{GATEWAY_API, Kind},
    label_selector::{LabelRequirement, LabelSelector},
    listener::RouteNamespaces,
    merge::{Merge, MergeKeys},
    names::{Group, KindName},
    object::Object,
    patch_policy::EnvoyPatchPolicySpec,
    references::PolicyTargetRef,
    resource::resource,
    schema::{Field, ObjectType, ReadError, Schema, SchemaType, object, read_field, write_field},
    security_policy::SecurityPolicySpec,
    status::PolicyStatus,
};

resource! {
    /// Authentication, authorization and CORS for routes or listeners.
    pub struct SecurityPolicy: SecurityPolicy {
        spec: SecurityPolicySpec,
        status: PolicyStatus,
    }
}

resource! {
    /// How listeners treat client connections.
    pub struct ClientTrafficPolicy: ClientTrafficPolicy {
        spec: ClientTrafficPolicySpec,
        status: PolicyStatus,
    }
}

resource! {
    /// How requests are sent to backends.
    pub struct BackendTrafficPolicy: BackendTrafficPolicy {
        spec: BackendTrafficPolicySpec,
        status: PolicyStatus,
    }
}

resource! {
    /// External processors, Lua, Wasm and dynamic modules for routes or listeners.
    pub struct EnvoyExtensionPolicy: EnvoyExtensionPolicy {
        spec: EnvoyExtensionPolicySpec,
        status: PolicyStatus,
    }
}

resource! {
    /// Patches to the generated Envoy configuration.
    pub struct EnvoyPatchPolicy: EnvoyPatchPolicy {
        spec: EnvoyPatchPolicySpec,
        status: PolicyStatus,
    }
}

/// The fields of a spec that name its targets.
pub(crate) const TARGET_FIELDS: [&str; 3] = ["targetRef", "targetRefs", "targetSelectors"];

/// The part of the spec that Envoy Gateway's policies share: their targets.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PolicySpec {
    /// The deprecated single target.
    pub target_ref: Option<PolicyTargetRef>,
    /// Targets by name, in the policy's namespace.
    pub target_refs: Vec<PolicyTargetRef>,
    /// Targets by label.
    pub target_selectors: Vec<TargetSelector>,
}

object! {
    /// Selects targets of one kind by label.
    #[derive(Eq)]
    pub struct TargetSelector {
        /// The group of the targets.
        pub group: Group = json!(GATEWAY_API),
        /// The kind of the targets.
        pub kind: KindName,
        /// The namespaces to look in; by default only the policy's own. Another namespace needs a ReferenceGrant.
        pub namespaces: Option<RouteNamespaces> [.rules(&[&rules::NAMESPACE_SELECTOR])],
        /// Labels that a target must have.
        pub match_labels as "matchLabels": BTreeMap<Arc<str>, Arc<str>>,
        /// Further requirements on a target's labels.
        pub match_expressions as "matchExpressions": Vec<LabelRequirement>,
    }
    rules &[&rules::SELECTOR_GROUP]
}

impl TargetSelector {
    /// The requirements on a target's labels.
    pub fn labels(&self) -> LabelSelector {
        LabelSelector {
            match_labels: self.match_labels.clone(),
            match_expressions: self.match_expressions.clone(),
        }
    }
}

impl PolicySpec {
    /// The targets by name: `targetRef`, then `targetRefs`.
    pub fn references(&self) -> impl Iterator<Item = &PolicyTargetRef> {
        self.target_ref.iter().chain(&self.target_refs)
    }

    /// A typed spec as a JSON object, without its targets and `mergeType`.
    pub(crate) fn settings_of(spec: &impl SchemaType) -> Value {
        let mut settings = spec.write().unwrap_or_default();
        if let Some(fields) = settings.as_object_mut() {
            fields.retain(|name, _| name != "mergeType" && !TARGET_FIELDS.contains(&name.as_str()));
        }
        settings
    }
}

/// Merges the spec of a route's policy (`own`) over that of its parent's policy. The result has the targets of `own`.
/// Without a `merge_type`, nothing is merged and the result is `own`.
///
/// `strategic_keys` names the lists that a strategic merge combines entry by entry, and the key of each.
pub(crate) fn merge_specs<T: SchemaType + Clone>(
    own: &T,
    parent: &T,
    merge_type: Option<&PolicyMergeType>,
    strategic_keys: MergeKeys,
) -> Result<T, ReadError> {
    let keys = match merge_type {
        None => return Ok(own.clone()),
        Some(PolicyMergeType::JsonMerge) => &[],
        Some(PolicyMergeType::StrategicMerge) => strategic_keys,
        Some(PolicyMergeType::Other(other)) => {
            let message = format!("mergeType must be StrategicMerge or JSONMerge, not {other:?}");
            return Err(ReadError::new(message));
        }
    };

    let parent_settings = PolicySpec::settings_of(parent);
    let own_fields = own.write().unwrap_or_default();
    let merged = Merge::specs(keys).apply(parent_settings, &own_fields).map_err(ReadError::new)?;
    T::read(merged)
}

impl ObjectType for PolicySpec {
    fn take(fields: &mut Map<String, Value>) -> Result<Self, ReadError> {
        Ok(Self {
            target_ref: read_field(fields, "targetRef")?,
            target_refs: read_field(fields, "targetRefs")?,
            target_selectors: read_field(fields, "targetSelectors")?,
        })
    }
}

impl SchemaType for PolicySpec {
    fn schema() -> Schema {
        let targets = vec![
            Field::new::<Option<PolicyTargetRef>>("targetRef"),
            Field::new::<Vec<PolicyTargetRef>>("targetRefs"),
            Field::new::<Vec<TargetSelector>>("targetSelectors"),
        ];
        Schema::object(targets, &[])
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        let Value::Object(mut fields) = value else { return Err(ReadError::mismatch("an object", &value)) };
        Self::take(&mut fields)
    }

    fn write(&self) -> Option<Value> {
        let mut fields = Map::new();
        write_field(&mut fields, "targetRef", self.target_ref.write());

        // An empty list is normally left out, but a policy without any target is valid only with `targetRefs: []`.
        let mut target_refs = self.target_refs.write();
        if target_refs.is_none() && self.target_ref.is_none() && self.target_selectors.is_empty() {
            target_refs = Some(json!([]));
        }
        write_field(&mut fields, "targetRefs", target_refs);

        write_field(&mut fields, "targetSelectors", self.target_selectors.write());
        Some(Value::Object(fields))
    }
}

impl Object {
    /// Returns the targets of one of Envoy Gateway's policies. Returns `None` for any other object, and for an
    /// EnvoyPatchPolicy, which has only a single `targetRef`.
    pub fn policy(&self) -> Option<&PolicySpec> {
        match self {
            Self::SecurityPolicy(policy) => Some(&policy.spec.targets),
            Self::ClientTrafficPolicy(policy) => Some(&policy.spec.targets),
            Self::BackendTrafficPolicy(policy) => Some(&policy.spec.targets),
            Self::EnvoyExtensionPolicy(policy) => Some(&policy.spec.targets),
            _ => None,
        }
    }
}

impl Kind {
    /// Whether this is one of Envoy Gateway's five policy kinds.
    pub const fn is_envoy_gateway_policy(self) -> bool {
        matches!(
            self,
            Self::SecurityPolicy
                | Self::ClientTrafficPolicy
                | Self::BackendTrafficPolicy
                | Self::EnvoyExtensionPolicy
                | Self::EnvoyPatchPolicy
        )
    }

    /// Whether objects of this kind attach to targets and report in `status.ancestors`.
    pub const fn is_policy(self) -> bool {
        self.is_envoy_gateway_policy()
            || matches!(self, Self::BackendTlsPolicy | Self::XBackendTrafficPolicy | Self::XTelemetryPolicy)
    }

    /// Whether a policy of this kind can hold a security setting, without which its targets must not be served.
    pub const fn can_protect(self) -> bool {
        matches!(
            self,
            Self::SecurityPolicy
                | Self::ClientTrafficPolicy
                | Self::EnvoyExtensionPolicy
                | Self::BackendTlsPolicy
        )
    }

    /// The kinds that a policy of this kind may target; none for other kinds.
    pub const fn target_kinds(self) -> &'static [Self] {
        use Kind::{
            Backend, Gateway, GatewayClass, GrpcRoute, HttpRoute, ListenerSet, Service, TcpRoute, TlsRoute,
            UdpRoute, XBackend,
        };
        match self {
            Self::BackendTlsPolicy => &[Service, Backend, XBackend, Self::InferencePool],
            Self::XBackendTrafficPolicy => &[Service, Backend, XBackend],
            Self::XTelemetryPolicy => &[Gateway],
            Self::ClientTrafficPolicy => &[Gateway, ListenerSet],
            Self::EnvoyPatchPolicy => &[Gateway, GatewayClass],
            // The CRD does not allow a SecurityPolicy on a TLSRoute. The kind is listed all the same, so that such a
            // policy, although rejected, blocks the route that it was meant to protect.
            Self::SecurityPolicy | Self::EnvoyExtensionPolicy => {
                &[Gateway, ListenerSet, HttpRoute, GrpcRoute, TcpRoute, TlsRoute, UdpRoute]
            }
            Self::BackendTrafficPolicy => {
                &[Gateway, ListenerSet, HttpRoute, GrpcRoute, TcpRoute, TlsRoute, UdpRoute, Service, Backend]
            }
            _ => &[],
        }
    }

    /// Returns the kind of target that a policy of this kind means by `group` and `kind`, even if one of them is
    /// misspelt: a typo must not leave the target unprotected. Returns `None` if no target kind is close, or the group is
    /// another project's.
    pub fn intended_target(self, group: &str, kind: &str) -> Option<Self> {
        // The largest edit distances that still count as typos.
        const MAX_KIND_EDITS: usize = 2;
        const MAX_GROUP_EDITS: usize = 8;

        let kinds = self.target_kinds();
        if let Some(exact) = kinds.iter().find(|target| target.as_str() == kind && target.group() == group) {
            return Some(*exact);
        }

        let name = crate::spelling::nearest_within(
            MAX_KIND_EDITS,
            kind,
            kinds.iter().map(|target| target.as_str()),
        )?;
        let intended = kinds.iter().copied().find(|target| target.as_str() == name)?;

        // The kind fits. Accept it unless the group is another project's, which may have a kind of the same name.
        let known_groups = [intended.group(), GATEWAY_API].into_iter();
        // A group without a dot (empty, or `core`) is not that of another project.
        let is_known_group = !group.contains('.')
            || crate::spelling::nearest_within(MAX_GROUP_EDITS, group, known_groups).is_some();
        is_known_group.then_some(intended)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_target_kind_or_group_still_names_its_target() {
        use Kind::{BackendTlsPolicy, ClientTrafficPolicy, SecurityPolicy};
        for (policy, group, kind, intended) in [
            (SecurityPolicy, GATEWAY_API, "HTTPRoute", Some(Kind::HttpRoute)),
            (SecurityPolicy, GATEWAY_API, "httproutes", Some(Kind::HttpRoute)),
            (SecurityPolicy, "", "Gatway", Some(Kind::Gateway)),
            (SecurityPolicy, "gateway.networking.k8s.io/v1", "Gateway", Some(Kind::Gateway)),
            (SecurityPolicy, "gateway.networking.x-k8s.io", "XListenerSet", Some(Kind::ListenerSet)),
            (SecurityPolicy, "networking.istio.io", "Gateway", None),
            (ClientTrafficPolicy, GATEWAY_API, "HTTPRoute", None),
            (BackendTlsPolicy, "core", "Service", Some(Kind::Service)),
            (BackendTlsPolicy, "", "Backend", Some(Kind::Backend)),
            (BackendTlsPolicy, "multicluster.x-k8s.io", "ServiceImport", None),
            (BackendTlsPolicy, "serving.knative.dev", "Service", None),
        ] {
            assert_eq!(policy.intended_target(group, kind), intended, "{policy} {group} {kind}");
        }
    }
}
