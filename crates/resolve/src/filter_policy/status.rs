//! The status and diagnostics of a SecurityPolicy or EnvoyExtensionPolicy.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};

use super::routes::CarriesNoHttp;
use super::{FiltersOf, Traffic, http_only_fields};
use crate::attachment::Attachments;
use crate::causes::POLICY_PARTLY_FOR_HTTP;
use crate::finding::Finding;
use crate::listeners::{DeclaredListeners, parent_of};
use crate::outcome::Outcome;
use crate::policies::{
    AttachedPolicy, PolicyStack, PolicyUse, listener_owners, listener_policies, policy_outcome,
    section_policies, settings,
};
use crate::route_kinds::RouteKind;
use crate::security_policy;
use crate::view::View;

pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    policy_outcome(view, key, &|policy_use| findings(view, key, policy_use))
}

/// A listener on which a policy is in effect.
struct CoveredListener {
    owner: ObjectKey,
    name: Arc<str>,
    /// The kind of its routes, unless they carry HTTP.
    l4_route_kind: Option<Kind>,
    /// Its own policies, the most specific first.
    policies: Arc<Vec<AttachedPolicy>>,
}

fn findings(view: &View<'_>, key: &ObjectKey, policy_use: &PolicyUse<'_>) -> Vec<Finding> {
    let PolicyUse { target, ancestor, merged_into } = *policy_use;
    let is_whole_target = *view.get(&CarriesNoHttp { target: target.clone() });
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
        if listener.l4_route_kind.is_none() && merged_into.is_none() {
            // A rule's policy replaces its route's too.
            let of_route = section_policies(view, key.kind, &target.object, None);
            let wider = of_route.iter().filter(|_| target.section.is_some()).chain(listener.policies.iter());
            let replaced = wider.map(|wider| &wider.policy).find(|wider| *wider != key);
            found.extend(
                replaced.and_then(|replaced| security_policy::removed_protection(view, key, replaced)),
            );
        }
        found.retain(|finding| !findings.contains(finding));
        findings.append(&mut found);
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

/// The listeners of a route under one ancestor, or those of a Gateway or ListenerSet on which the policy wins.
fn covered_listeners(view: &View<'_>, key: &ObjectKey, policy_use: &PolicyUse<'_>) -> Vec<CoveredListener> {
    let PolicyUse { target, ancestor, merged_into } = *policy_use;
    let covered = |owner: &ObjectKey, name: Arc<str>, route_kind: Option<RouteKind>| CoveredListener {
        policies: listener_policies(view, key.kind, owner, &name),
        l4_route_kind: route_kind.filter(|route| !route.protocol().is_http()).map(RouteKind::kind),
        owner: owner.clone(),
        name,
    };
    let mut listeners = Vec::new();
    let winner = if target.object.kind.is_route() {
        let attachments = view.get(&Attachments { route: target.object.clone() });
        let attachments = attachments.iter().filter(|attachment| attachment.parent.key() == ancestor);
        let names = attachments.flat_map(|attachment| attachment.listeners.iter().flatten());
        listeners
            .extend(names.map(|name| covered(ancestor, Arc::clone(name), RouteKind::of(target.object.kind))));
        merged_into
    } else {
        for owner in listener_owners(view, target) {
            let declared = view.get(&DeclaredListeners { owner: owner.clone() });
            for listener in declared.iter().filter(|listener| target.covers(&listener.name)) {
                let route_kinds = listener.protocol.map(RouteKind::for_listener).unwrap_or_default();
                listeners.push(covered(&owner, listener.name.shared(), route_kinds.first().copied()));
            }
        }
        Some(key)
    };
    let is_won = |listener: &CoveredListener| listener.policies.first().map(|first| &first.policy) == winner;
    listeners.retain(|listener| winner.is_none() || is_won(listener));
    listeners
}
