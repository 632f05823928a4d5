//! The common part of SecurityPolicy and EnvoyExtensionPolicy. The settings of both kinds are converted to filters, which
//! are added to each route rule that the policy applies to. While a policy is invalid, those rules respond with 500, so
//! that they are never served without their protection.
//!
//! A *stack* is the policy that applies to a rule, together with the parent policy that it is merged into, if any.
//!
//! Each kind converts its own settings: see [`security_policy`] and [`extension_policy`].

mod authentication_skip;
mod routes;
mod status;

use std::sync::Arc;

use portcullis_api::backend_traffic_policy::PolicyMergeType;
use portcullis_api::extension_policy::EnvoyExtensionPolicySpec;
use portcullis_api::security_policy::SecurityPolicySpec;
use portcullis_api::security_policy::ext_auth::ExtAuth;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};
use portcullis_model::{Cluster, Failure, Filter};
use serde_json::Value;

use crate::attachment::policy_attachment::{PolicyStack, merge_error};
use crate::base::causes::POLICY_NOT_ENFORCED;
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::validator::Validator;
use crate::base::view::View;
use crate::policy_kinds::conversion::{PolicyContext, PolicyScope};
use crate::policy_kinds::{extension_policy, security_policy};

pub(crate) use routes::FilterApplier;
pub(crate) use status::outcome;

/// The spec of a policy, merged over its parent's if it asks for that.
enum MergedSpec {
    Security(Box<SecurityPolicySpec>),
    Extension(Box<EnvoyExtensionPolicySpec>),
}

impl MergedSpec {
    /// Reads the policies of a stack, and merges them. It is an error if either is invalid, or if they do not merge.
    fn for_stack(view: &View<'_>, stack: &PolicyStack) -> Result<MergedSpec, Finding> {
        // If an edit of the parent was rejected, the store may still hold its last valid version. Merging with that
        // version would be unsafe, because the edit may have been meant to make the parent stricter.
        if let Some(parent) = &stack.merged_into
            && view.admission_error(parent).is_some()
        {
            return Err(merge_error(format_args!("{parent} is invalid")));
        }

        let spec = MergedSpec::read(view, &stack.policy)?;
        let Some(parent) = &stack.merged_into else { return Ok(spec) };
        match (spec, MergedSpec::read(view, parent)?) {
            (MergedSpec::Security(spec), MergedSpec::Security(parent_spec)) => {
                let merged = spec.merged_over(&parent_spec).map_err(merge_error)?;
                Ok(MergedSpec::Security(Box::new(merged)))
            }
            (MergedSpec::Extension(spec), MergedSpec::Extension(parent_spec)) => {
                let merged = spec.merged_over(&parent_spec).map_err(merge_error)?;
                Ok(MergedSpec::Extension(Box::new(merged)))
            }

            // A policy is only ever merged into one of its own kind.
            (spec, _) => Ok(spec),
        }
    }

    /// The spec of a single policy, as it is written.
    fn read(view: &View<'_>, key: &ObjectKey) -> Result<MergedSpec, Finding> {
        match view.object(key) {
            Some(Object::SecurityPolicy(policy)) => Ok(MergedSpec::Security(Box::new(policy.spec.clone()))),
            Some(Object::EnvoyExtensionPolicy(policy)) => {
                Ok(MergedSpec::Extension(Box::new(policy.spec.clone())))
            }
            _ => Err(merge_error(format_args!("{key} is invalid"))),
        }
    }

    /// The policy's settings as a JSON object.
    fn settings(&self) -> Value {
        match self {
            MergedSpec::Security(spec) => spec.settings(),
            MergedSpec::Extension(spec) => spec.settings(),
        }
    }

    fn ext_auth(&self) -> Option<&ExtAuth> {
        match self {
            MergedSpec::Security(spec) => spec.ext_auth.as_ref(),
            MergedSpec::Extension(_) => None,
        }
    }

    fn merge_type(&self) -> Option<&PolicyMergeType> {
        match self {
            MergedSpec::Security(spec) => spec.merge_type.as_ref(),
            MergedSpec::Extension(spec) => spec.merge_type.as_ref(),
        }
    }
}

/// The traffic that filters are made for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Traffic {
    Http,
    /// The traffic of a TLSRoute, TCPRoute or UDPRoute. Of a policy's settings, only `authorization` applies to it.
    L4 {
        route_kind: Kind,
        /// Whether the policy's target carries only L4 traffic, as opposed to a Gateway that has HTTP listeners too. The
        /// policy's HTTP settings then apply to nothing at all, which is reported.
        is_whole_target: bool,
    },
}

/// Query: the filters of a stack of policies. All rules under it on one Gateway share them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct FiltersOf {
    scope: PolicyScope,
    traffic: Traffic,
}

/// What a stack of policies converts to.
#[derive(Debug, PartialEq, Eq)]
struct PolicyFilters {
    /// The filters or, if the policy fails closed, the error response of the rules that it governs.
    filters: Result<Vec<Filter>, Failure>,
    /// The value of `checks_as_forward_auth` in the rules' [`RuleExtras`](portcullis_model::RuleExtras).
    checks_as_forward_auth: bool,
    /// The clusters of the services that the filters call, for those services that have `backendSettings`.
    clusters: Vec<Arc<Cluster>>,
    findings: Vec<Finding>,
}

impl FiltersOf {
    /// The query for a stack on one Gateway. `listener` is the object that defines the listener, and the listener's name.
    fn new(
        view: &View<'_>,
        stack: PolicyStack,
        gateway: Option<ObjectKey>,
        listener: Option<(&ObjectKey, &Arc<str>)>,
        traffic: Traffic,
    ) -> FiltersOf {
        // This struct is the key of a cached query. Most filters do not depend on the listener. Leaving it out then
        // lets all listeners share one result.
        let listener = match listener {
            Some((owner, name)) if needs_listener(view, &stack) => Some((owner.clone(), Arc::clone(name))),
            _ => None,
        };
        FiltersOf { scope: PolicyScope { stack, gateway, listener }, traffic }
    }

    /// Converts the settings that apply to this traffic to filters, and reports their problems to `cx`.
    fn convert(&self, cx: &mut PolicyContext<'_>, spec: &MergedSpec) -> Vec<Filter> {
        let path = FieldPath::of("spec");
        if let Some(PolicyMergeType::Other(other)) = spec.merge_type() {
            // Reports the unknown value. There is no result to use, hence the `()`.
            cx.unknown::<()>(&path.field("mergeType"), other);
        }
        if let Traffic::L4 { is_whole_target: true, .. } = self.traffic {
            for field in http_only_fields(&spec.settings()) {
                // In the message, "it" is the field, and "none" means no HTTP traffic.
                cx.report(
                    &POLICY_NOT_ENFORCED,
                    &field,
                    "it applies to HTTP only, and the target carries none",
                );
            }
        }

        let filters = match (spec, self.traffic) {
            (MergedSpec::Security(spec), Traffic::Http) => security_policy::filters(cx, &path, spec),
            (MergedSpec::Security(spec), Traffic::L4 { route_kind, .. }) => {
                security_policy::l4_filter(cx, &path, spec, route_kind).into_iter().collect()
            }
            (MergedSpec::Extension(spec), Traffic::Http) => extension_policy::filters(cx, &path, spec),
            (MergedSpec::Extension(_), Traffic::L4 { .. }) => Vec::new(),
        };
        cx.require_filters(&path, &filters);
        filters
    }
}

impl Query for FiltersOf {
    type Value = PolicyFilters;

    fn compute(&self, view: &View<'_>) -> PolicyFilters {
        let spec = match MergedSpec::for_stack(view, &self.scope.stack) {
            Ok(spec) => spec,
            Err(error) => {
                return PolicyFilters {
                    filters: Err(self.scope.stack.failure()),
                    checks_as_forward_auth: false,
                    clusters: Vec::new(),
                    findings: vec![error],
                };
            }
        };

        let policies = self.scope.stack.policies();
        let validator = Validator::for_objects(view, &policies);
        let mut cx = PolicyContext::new(validator, &self.scope, spec.settings());
        let mut filters = self.convert(&mut cx, &spec);
        filters.shrink_to_fit();

        let checks_as_forward_auth = match spec.ext_auth() {
            Some(ext_auth) => {
                let path = FieldPath::of("spec").field("extAuth");
                security_policy::checks_as_forward_auth(&mut cx, &path, ext_auth)
            }
            None => false,
        };

        let filters = if cx.fails_closed() { Err(self.scope.stack.failure()) } else { Ok(filters) };
        let (clusters, findings) = cx.finish();
        PolicyFilters { filters, checks_as_forward_auth, clusters, findings }
    }
}

/// The top-level fields of a policy that cannot apply to L4 routes.
fn http_only_fields(settings: &Value) -> Vec<FieldPath> {
    let Some(fields) = settings.as_object() else { return Vec::new() };
    fields
        .keys()
        .filter(|name| *name != "authorization")
        .map(|name| FieldPath::of("spec").field(name))
        .collect()
}

/// Whether the filters of a stack depend on the listener. They do if authorization matches on the client's location,
/// because that depends on how the listener determines the client's address.
fn needs_listener(view: &View<'_>, stack: &PolicyStack) -> bool {
    // A merged stack goes through a cached query, because merging is costly. A single policy is cheap to check directly.
    if stack.merged_into.is_some() {
        return *view.get(&NeedsListener { stack: stack.clone() });
    }
    match view.object(&stack.policy) {
        Some(Object::SecurityPolicy(policy)) => security_policy::matches_locations(&policy.spec),
        _ => false,
    }
}

/// Query: [`needs_listener`] for a stack that must be merged first.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct NeedsListener {
    stack: PolicyStack,
}

impl Query for NeedsListener {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        match MergedSpec::for_stack(view, &self.stack) {
            Ok(MergedSpec::Security(spec)) => security_policy::matches_locations(&spec),
            _ => false,
        }
    }
}
