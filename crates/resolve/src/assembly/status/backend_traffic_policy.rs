//! The status and diagnostics of a BackendTrafficPolicy.

mod backend_target;
mod skipped_checks;

use portcullis_api::{FieldPath, Kind, ObjectKey};

use crate::assembly::attached_routes;
use crate::attachment::gateways::parent_of;
use crate::attachment::policy_attachment::{PolicyStack, PolicyUse, l4_protocol, policy_outcome, settings};
use crate::base::finding::Finding;
use crate::base::json_paths::matching_values;
use crate::base::memo::Query;
use crate::base::outcome::Outcome;
use crate::base::route_kinds::RouteKind;
use crate::base::validator::Validator;
use crate::base::view::View;
use crate::policy_kinds::backend_traffic::{SettingsOf, module_error, unused_by};
use crate::references::backends::is_dynamic_resolver;
use crate::references::policy_targets::Target;

/// The status and diagnostics of a policy.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    policy_outcome(view, key, &|policy_use| findings(view, key, policy_use))
}

/// The findings of a policy for one of its targets, under one ancestor in the policy's status, such as a Gateway.
fn findings(view: &View<'_>, key: &ObjectKey, policy_use: &PolicyUse<'_>) -> Vec<Finding> {
    let PolicyUse { target, ancestor, merged_into } = *policy_use;
    let resolved = view.get(&SettingsOf { stack: PolicyStack::new(key, merged_into) });
    let mut findings = resolved.findings.clone();
    if let (Ok(settings), Some(gateway)) = (&resolved.settings, parent_of(view, ancestor)) {
        findings.extend(module_error(view, &settings.traffic, &gateway));
    }

    // The rest are warnings about settings that are valid, but have no effect on this target.
    if target.is_backend() {
        findings.extend(backend_target::findings(view, &target.object));
    }
    findings.extend(unused_fields(view, key, target));
    if ancestor.kind == Kind::Service {
        let reason = "the mesh has neither active health checks nor global limits";
        findings.extend(ignored_fields(view, key, &[FIELDS_IGNORED_IN_MESH], reason));
    }
    findings.extend(skipped_checks::findings(view, key, target));
    findings
}

/// The fields that need a known set of endpoints. They have no effect on a dynamic resolver, which connects to whatever
/// host a request names.
const ENDPOINT_FIELDS: &[&str] = &["healthCheck.active", "loadBalancer"];

/// The fields that have no effect in the mesh, where a route's parent is a Service.
const FIELDS_IGNORED_IN_MESH: &[&str] = &["healthCheck.active", "rateLimit.global"];

/// Warns about fields that cannot apply to a target. A policy on a Gateway or listener gets a warning only if none of its
/// listeners can carry a route that uses the field.
fn unused_fields(view: &View<'_>, policy: &ObjectKey, target: &Target) -> Vec<Finding> {
    let route_protocol = RouteKind::from_kind(target.object.kind).map(RouteKind::protocol);
    let resolves_dynamically = match route_protocol {
        Some(protocol) => {
            protocol.is_http() && *view.get(&OnlyResolvesDynamically { route: target.object.clone() })
        }
        None => target.is_backend() && is_dynamic_resolver(view, &target.object),
    };
    if resolves_dynamically {
        return ignored_fields(
            view,
            policy,
            &[ENDPOINT_FIELDS],
            "a dynamic resolver has no endpoints of its own",
        );
    }

    // Some fields have no effect on L4 traffic. A backend has no protocol of its own, so its policy gets no such warning.
    let protocol = match route_protocol {
        Some(protocol) => Some(protocol),
        None if target.is_backend() => None,
        None => l4_protocol(view, target),
    };
    let Some(unused) = protocol.and_then(unused_by) else { return Vec::new() };
    ignored_fields(view, policy, unused.lists, unused.reason)
}

/// A warning with this `reason` for each field in `field_lists` that the policy sets.
fn ignored_fields(
    view: &View<'_>,
    policy: &ObjectKey,
    field_lists: &[&[&str]],
    reason: &str,
) -> Vec<Finding> {
    let settings = settings(view, policy);
    let mut validator = Validator::new(view);
    for field in field_lists.iter().copied().flatten() {
        for (path, _) in matching_values(&settings, &FieldPath::of("spec"), field) {
            validator.ignored(&path, reason);
        }
    }
    validator.finish()
}

/// Query: whether all backends of a route are dynamic resolvers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OnlyResolvesDynamically {
    route: ObjectKey,
}

impl Query for OnlyResolvesDynamically {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        let clusters = attached_routes::clusters(view, &self.route);
        !clusters.is_empty() && clusters.iter().all(|cluster| cluster.is_dynamic_resolver)
    }
}
