//! What SecurityPolicy and EnvoyExtensionPolicy share: their settings become filters, which are added to each rule that
//! they govern. While a policy is invalid, those rules respond with 500.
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
    fn of(view: &View<'_>, stack: &PolicyStack) -> Result<MergedSpec, Finding> {
        let read = |key| match view.object(key) {
            Some(Object::SecurityPolicy(policy)) => Ok(MergedSpec::Security(Box::new(policy.spec.clone()))),
            Some(Object::EnvoyExtensionPolicy(policy)) => {
                Ok(MergedSpec::Extension(Box::new(policy.spec.clone())))
            }
            _ => Err(merge_error(format_args!("{key} is invalid"))),
        };
        // A rejected edit of the parent may be stricter than its last valid version.
        if let Some(parent) =
            stack.merged_into.as_ref().filter(|parent| view.admission_error(parent).is_some())
        {
            return Err(merge_error(format_args!("{parent} is invalid")));
        }
        let merged = match (read(&stack.policy)?, stack.merged_into.as_ref().map(read).transpose()?) {
            (MergedSpec::Security(own), Some(MergedSpec::Security(parent))) => {
                own.merged_over(&parent).map(Box::new).map(MergedSpec::Security)
            }
            (MergedSpec::Extension(own), Some(MergedSpec::Extension(parent))) => {
                own.merged_over(&parent).map(Box::new).map(MergedSpec::Extension)
            }
            (own, _) => Ok(own),
        };
        merged.map_err(merge_error)
    }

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
    /// That of a TLSRoute, TCPRoute or UDPRoute, to which only `authorization` applies.
    L4 {
        route_kind: Kind,
        /// Whether the policy's target has no HTTP traffic, so that its other settings protect nothing.
        is_whole_target: bool,
    },
}

/// Query: the filters of a stack of policies. All rules under it on one Gateway share them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct FiltersOf {
    scope: PolicyScope,
    traffic: Traffic,
}

#[derive(Debug, PartialEq, Eq)]
struct PolicyFilters {
    /// If the policy fails closed, the response of the rules that it governs.
    filters: Result<Vec<Filter>, Failure>,
    /// For [`RuleExtras`](portcullis_model::RuleExtras).
    checks_as_forward_auth: bool,
    /// The clusters of the services that have `backendSettings`.
    clusters: Vec<Arc<Cluster>>,
    findings: Vec<Finding>,
}

impl FiltersOf {
    fn new(
        view: &View<'_>,
        stack: PolicyStack,
        gateway: Option<ObjectKey>,
        listener: Option<(&ObjectKey, &Arc<str>)>,
        traffic: Traffic,
    ) -> FiltersOf {
        let listener = listener.filter(|_| needs_listener(view, &stack));
        let listener = listener.map(|(owner, name)| (owner.clone(), Arc::clone(name)));
        FiltersOf { scope: PolicyScope { stack, gateway, listener }, traffic }
    }

    fn convert(&self, cx: &mut PolicyContext<'_>, spec: &MergedSpec) -> Vec<Filter> {
        let path = FieldPath::of("spec");
        if let Some(PolicyMergeType::Other(other)) = spec.merge_type() {
            cx.unknown::<()>(&path.field("mergeType"), other);
        }
        if let Traffic::L4 { is_whole_target: true, .. } = self.traffic {
            for field in http_only_fields(&spec.settings()) {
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
        let failure = || Err(self.scope.stack.failure());
        let spec = match MergedSpec::of(view, &self.scope.stack) {
            Ok(spec) => spec,
            Err(error) => {
                return PolicyFilters {
                    filters: failure(),
                    checks_as_forward_auth: false,
                    clusters: Vec::new(),
                    findings: vec![error],
                };
            }
        };
        let policies = self.scope.stack.policies();
        let mut cx =
            PolicyContext::new(Validator::for_objects(view, &policies), &self.scope, spec.settings());
        let mut filters = self.convert(&mut cx, &spec);
        filters.shrink_to_fit();
        let checks_as_forward_auth = spec.ext_auth().is_some_and(|ext_auth| {
            security_policy::checks_as_forward_auth(
                &mut cx,
                &FieldPath::of("spec").field("extAuth"),
                ext_auth,
            )
        });
        let filters = if cx.fails_closed() { failure() } else { Ok(filters) };
        let (clusters, findings) = cx.finish();
        PolicyFilters { filters, checks_as_forward_auth, clusters, findings }
    }
}

/// The top-level fields of a policy that cannot apply to L4 routes.
fn http_only_fields(settings: &Value) -> Vec<FieldPath> {
    let names = settings.as_object().into_iter().flatten().map(|(name, _)| name);
    names.filter(|name| *name != "authorization").map(|name| FieldPath::of("spec").field(name)).collect()
}

/// Whether the filters of a stack depend on how the listener determines a client's address.
fn needs_listener(view: &View<'_>, stack: &PolicyStack) -> bool {
    if stack.merged_into.is_some() {
        return *view.get(&NeedsListener { stack: stack.clone() });
    }
    matches!(view.object(&stack.policy), Some(Object::SecurityPolicy(policy)) if security_policy::matches_locations(&policy.spec))
}

/// Query: [`needs_listener`] for a stack that must be merged first.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct NeedsListener {
    stack: PolicyStack,
}

impl Query for NeedsListener {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        matches!(MergedSpec::of(view, &self.stack), Ok(MergedSpec::Security(spec)) if security_policy::matches_locations(&spec))
    }
}
