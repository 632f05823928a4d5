//! The status and diagnostics of a SecurityPolicy or EnvoyExtensionPolicy.

use portcullis_api::{FieldPath, Kind, ObjectKey};

use super::authentication_skip::AuthenticationSkipOf;
use super::routes::carries_no_http;
use super::{FiltersOf, Traffic, http_only_fields};
use crate::attachment::gateways::parent_of;
use crate::attachment::policy_attachment::{
    CoveredListener, PolicyStack, PolicyUse, covered_listeners, policy_outcome, settings,
};
use crate::base::causes::{MESH_PROTECTION_REFUSED, POLICY_PARTLY_FOR_HTTP};
use crate::base::finding::Finding;
use crate::base::outcome::Outcome;
use crate::base::view::View;

/// The status and diagnostics of a policy, over all of its targets.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    policy_outcome(view, key, &|policy_use| findings(view, key, policy_use))
}

/// The findings of a policy for one of its targets, under one ancestor in the policy's status, such as a Gateway.
fn findings(view: &View<'_>, key: &ObjectKey, policy_use: &PolicyUse<'_>) -> Vec<Finding> {
    let PolicyUse { target, ancestor, merged_into } = *policy_use;
    if ancestor.kind == Kind::Service {
        let path = FieldPath::of("spec").field("targetRefs");

        // In the message, "it" is the policy. A Service is an ancestor only in the mesh, which cannot enforce it.
        let message = format!("it cannot be enforced for {ancestor}, a parent of {}", target.object);
        return vec![Finding::new(&MESH_PROTECTION_REFUSED, path, message)];
    }

    let is_l4_target = carries_no_http(view, target);
    let l4_traffic = |route_kind| Traffic::L4 { route_kind, is_whole_target: is_l4_target };
    let listeners = covered_listeners(view, key, policy_use);
    let mut findings = Vec::new();

    // The policy is normally checked once for each listener that it covers. If no listener carries the target's kind of
    // traffic (HTTP or L4), it is checked without a listener, so that its mistakes are still reported.
    let has_listener_for_target =
        listeners.iter().any(|listener| listener.l4_route_kind.is_some() == is_l4_target);
    if !has_listener_for_target {
        // The conversion needs some kind of L4 route. Without a listener to tell which, a TCPRoute is assumed.
        let traffic = if is_l4_target { l4_traffic(Kind::TcpRoute) } else { Traffic::Http };
        findings = conversion_findings(view, key, policy_use, None, traffic);
    }

    for listener in &listeners {
        let traffic = listener.l4_route_kind.map_or(Traffic::Http, l4_traffic);
        let mut listener_findings = conversion_findings(view, key, policy_use, Some(listener), traffic);
        if listener.l4_route_kind.is_some() && !is_l4_target {
            listener_findings = l4_warnings(view, key, &listener_findings);
        }
        listener_findings.retain(|finding| !findings.contains(finding));
        findings.append(&mut listener_findings);
    }

    if key.kind == Kind::SecurityPolicy {
        let skip = view.get(&AuthenticationSkipOf { stack: PolicyStack::new(key, merged_into) });
        findings.extend(skip.warning.clone());
    }
    findings
}

/// The findings from converting a policy to filters for this traffic, on one listener or on none.
fn conversion_findings(
    view: &View<'_>,
    key: &ObjectKey,
    policy_use: &PolicyUse<'_>,
    listener: Option<&CoveredListener>,
    traffic: Traffic,
) -> Vec<Finding> {
    let stack = PolicyStack::new(key, policy_use.merged_into);
    let gateway = parent_of(view, policy_use.ancestor);
    let listener = listener.map(|listener| (&listener.owner, &listener.name));
    view.get(&FiltersOf::new(view, stack, gateway, listener, traffic)).findings.clone()
}

/// Replaces a policy's `findings` for an L4 listener with warnings. This is for a target, such as a Gateway, that has
/// HTTP listeners too. An error would mark the whole policy as not accepted, although it works on those listeners.
///
/// If there are errors, the first becomes the only warning. Otherwise there is a warning for each HTTP-only field.
fn l4_warnings(view: &View<'_>, key: &ObjectKey, findings: &[Finding]) -> Vec<Finding> {
    if let Some(error) = findings.iter().find(|finding| finding.is_error()) {
        let message = format!("{}; TLS, TCP and UDP routes get no traffic", error.message);
        return vec![Finding::new(&POLICY_PARTLY_FOR_HTTP, error.path.clone(), message)];
    }

    let mut warnings = Vec::new();
    for path in http_only_fields(&settings(view, key)) {
        let message = format!("{path} does not apply to the target's TLS, TCP and UDP listeners");
        warnings.push(Finding::new(&POLICY_PARTLY_FOR_HTTP, path, message));
    }
    warnings
}
