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

pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    policy_outcome(view, key, &|policy_use| findings(view, key, policy_use))
}

fn findings(view: &View<'_>, key: &ObjectKey, policy_use: &PolicyUse<'_>) -> Vec<Finding> {
    let PolicyUse { target, ancestor, merged_into } = *policy_use;
    if ancestor.kind == Kind::Service {
        let message = format!("it cannot be enforced for {ancestor}, a parent of {}", target.object);
        return vec![Finding::new(
            &MESH_PROTECTION_REFUSED,
            FieldPath::of("spec").field("targetRefs"),
            message,
        )];
    }
    let is_whole_target = carries_no_http(view, target);
    let convert = |listener: Option<&CoveredListener>, l4_route_kind: Option<Kind>| {
        let traffic =
            l4_route_kind.map_or(Traffic::Http, |route_kind| Traffic::L4 { route_kind, is_whole_target });
        let listener = listener.map(|listener| (&listener.owner, &listener.name));
        let stack = PolicyStack::new(key, merged_into);
        view.get(&FiltersOf::new(view, stack, parent_of(view, ancestor), listener, traffic)).findings.clone()
    };
    let listeners = covered_listeners(view, key, policy_use);
    let mut findings = Vec::new();
    if listeners.iter().all(|listener| listener.l4_route_kind.is_some() != is_whole_target) {
        findings = convert(None, is_whole_target.then_some(Kind::TcpRoute));
    }
    for listener in &listeners {
        let mut found = convert(Some(listener), listener.l4_route_kind);
        if listener.l4_route_kind.is_some() && !is_whole_target {
            found = l4_warnings(view, key, &found);
        }
        found.retain(|finding| !findings.contains(finding));
        findings.append(&mut found);
    }
    if key.kind == Kind::SecurityPolicy {
        let skip = view.get(&AuthenticationSkipOf { stack: PolicyStack::new(key, merged_into) });
        findings.extend(skip.warning.clone());
    }
    findings
}

/// What a policy that is accepted for HTTP listeners means for the L4 listeners beside them.
fn l4_warnings(view: &View<'_>, key: &ObjectKey, findings: &[Finding]) -> Vec<Finding> {
    let warning = |path, message: String| Finding::new(&POLICY_PARTLY_FOR_HTTP, path, message);
    if let Some(error) = findings.iter().find(|finding| finding.is_error()) {
        return vec![warning(
            error.path.clone(),
            format!("{}; TLS, TCP and UDP routes get no traffic", error.message),
        )];
    }
    let unprotected = |path| {
        let message = format!("{path} does not apply to the target's TLS, TCP and UDP listeners");
        warning(path, message)
    };
    http_only_fields(&settings(view, key)).into_iter().map(unprotected).collect()
}
