//! The status and diagnostics of a route.
//!
//! A route has one *attachment* for each parent that we manage, which lists the listeners that accept it there.
//!
//! A *finding* is one problem with the route, and becomes a diagnostic. Its [`Cause`] is the kind of problem: the cause's
//! `reason` goes into a condition, and its `rule` (not a route rule) has the diagnostic's code, summary and hint.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::references::ParentRef;
use portcullis_api::status::{Condition, RouteParentStatus, RouteStatus};
use portcullis_api::{FieldPath, ObjectKey};

use super::lost_traffic::LostTraffic;
use super::policy_failures;
use super::service_parent::{self, ServiceParent};
use super::unserved_routes::{self, UnservedRoute};
use crate::assembly::attached_routes::{AttachedRoute, AttachedRouteOf, header_operators};
use crate::assembly::route_overlaps::Losses;
use crate::attachment::policy_attachment;
use crate::attachment::route_attachment::{Attachment, CommonRouteSpec};
use crate::attachment::routes::ResolvedRoute;
use crate::base::causes::{
    Cause, HOSTNAME_IS_ADDRESS, HOSTS_EXCLUDED, MESH_BACKEND_UNSUPPORTED, MESH_PROTECTION_REFUSED,
    MESH_ROUTE_CONFLICTED, ROUTE_NO_PARENT, ROUTE_PARENT_UNKNOWN,
};
use crate::base::engine_rejections;
use crate::base::finding::{Conditions, Finding, condition, messages};
use crate::base::origin::namespace_or;
use crate::base::outcome::{Outcome, Status};
use crate::base::unwatched::Target;
use crate::base::view::View;

/// The status and diagnostics of a route, with an entry for each managed parent. `losses` are those of its `matches` whose
/// requests go to other routes.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey, losses: Option<&Losses>) -> Outcome {
    let Some(route) = CommonRouteSpec::read(view, key) else { return Outcome::default() };
    let attached_route = view.get(&AttachedRouteOf { route: key.clone() });
    let AttachedRoute { resolved_route, attachments, variants } = &*attached_route;
    let Some(resolved_route) = resolved_route.as_ref() else { return Outcome::default() };
    let generation = route.metadata.generation.unwrap_or(1);
    let engine_errors = engine_rejections::findings(view, key);
    let mesh_findings = variants.as_ref().map_or_default(|variants| &*variants.mesh_findings);
    let lost = LostTraffic::new(view, key, losses);

    let mut findings = Vec::new();
    let mut parents = Vec::with_capacity(attachments.len());
    for (index, reference) in route.all_parents(view, key).iter().enumerate() {
        let path = parent_path(&route, index);
        let Some(attachment) = attachments.iter().find(|attachment| attachment.index == index) else {
            findings.push(unknown_parent_finding(view, key, reference, path));
            continue;
        };
        findings.extend(attachment_finding(attachment, &path));

        let mut parent = ParentState {
            attachment,
            lost: &lost,
            unserved: None,
            mesh_errors: Vec::new(),
            violations: attached_route.violations(attachment).collect(),
            policy_failures: policy_failures::messages(view, key, &attached_route, attachment),
        };
        if attachment.parent.is_service() {
            let service_findings =
                ServiceParent { view, route: key, reference, attachment, path: &path }.findings();
            let errors = service_findings.iter().chain(mesh_findings).filter(|finding| finding.is_error());
            parent.mesh_errors.extend(errors.cloned());
            findings.extend(service_findings);
        } else {
            parent.unserved = unserved_routes::resolve(view, attachment);
            findings.extend(parent.unserved.as_ref().and_then(|unserved| unserved.finding(path)));
        }

        parents.push(RouteParentStatus {
            parent_ref: reference.clone(),
            controller_name: attachment.controller.clone(),
            conditions: conditions(view, generation, &parent, resolved_route, &engine_errors),
        });
    }

    // The findings that are not about one parent.
    findings.extend(notes(&route, attachments));
    findings.extend(service_parent::ignored_hostnames(key, &route, attachments));
    findings.extend(header_operators::findings(&resolved_route.route, attachments, view.engine()));
    findings.extend(engine_errors);
    findings.extend(resolved_route.findings.iter().chain(mesh_findings).cloned());
    if let Some(variants) = variants {
        findings.extend(variants.picker_findings.iter().cloned());
    }
    let first_termination_error =
        attachments.iter().find_map(|parent| termination_error(view, parent, resolved_route));
    findings.extend(first_termination_error.cloned());
    findings.extend(attached_route.restriction_findings(view, key));
    let ingress = None;
    findings.extend(lost.findings(ingress));

    Outcome::new(key, Some(Status::Route(RouteStatus { parents })), &findings)
}

/// The field that gives a route its parent with this index. A route's parents are its `parentRefs`, followed by the
/// default Gateways if it has `useDefaultGateways`.
fn parent_path(route: &CommonRouteSpec<'_>, index: usize) -> FieldPath {
    let spec = FieldPath::of("spec");
    if index < route.parent_refs.len() {
        spec.field("parentRefs").index(index)
    } else {
        spec.field("useDefaultGateways")
    }
}

/// The finding about one attachment, if there is any. If some of the route's hosts are reserved for other namespaces, it
/// says that. Otherwise it says why the parent does not accept the route.
fn attachment_finding(attachment: &Attachment, path: &FieldPath) -> Option<Finding> {
    if let Some(finding) = attachment.ownership_finding(path.clone()) {
        return Some(finding);
    }
    let cause = attachment.listeners.as_ref().err()?;
    Some(Finding::from_cause(cause, path.clone()))
}

/// What a route's conditions for one parent are made from.
struct ParentState<'a> {
    attachment: &'a Attachment,
    lost: &'a LostTraffic<'a>,
    /// Which of the route's listeners on this parent are not served, if any.
    unserved: Option<UnservedRoute>,
    /// What the mesh cannot serve. Empty unless the parent is a Service.
    mesh_errors: Vec<Finding>,
    /// Why rules of the route are blocked by a restriction, such as a protection that the parent requires.
    violations: Vec<&'a Finding>,
    /// Why policies make the route's traffic fail.
    policy_failures: BTreeSet<String>,
}

impl ParentState<'_> {
    fn mesh_errors(&self, cause: &'static Cause) -> impl Iterator<Item = &Finding> + Clone {
        self.mesh_errors.iter().filter(move |error| error.cause == cause)
    }
}

/// The finding for a parentRef that names nothing that we manage, with the likeliest reason.
fn unknown_parent_finding(
    view: &View<'_>,
    route: &ObjectKey,
    reference: &ParentRef,
    path: FieldPath,
) -> Finding {
    let namespace = namespace_or(reference.namespace.as_ref(), &route.namespace);
    let target =
        Target { kind: reference.kind.as_str(), namespace: &namespace, name: reference.name.as_str() };
    if let Some(finding) = target.unwatched_parent(view, &path) {
        return finding;
    }

    // `reason` ends the sentence "parent KIND NAME …".
    let (reason, hint) = match (reference.kind.as_str(), reference.group.as_str()) {
        ("Service", "") => (
            "is not served, because the mesh is off",
            Some(
                "only `controller --mesh` serves a Service parent; `check`, `test`, `diff` and `explain` take --mesh too",
            ),
        ),
        ("Service", _) => {
            ("is of another group than that of Services", Some("a Service parent needs group: \"\""))
        }
        _ => ("does not exist or belongs to another controller", None),
    };
    let message = format!("parent {} {} {reason}", reference.kind, reference.name);
    Finding { hint: hint.map(Into::into), ..Finding::new(&ROUTE_PARENT_UNKNOWN, path, message) }
}

/// A TLSRoute may have an error that matters only where TLS is terminated, and not with passthrough. This returns that
/// error if the attachment includes a listener that terminates TLS.
fn termination_error<'r>(
    view: &View<'_>,
    attachment: &Attachment,
    route: &'r ResolvedRoute,
) -> Option<&'r Finding> {
    let error = route.termination_error.as_deref()?;
    let attached = attachment.listeners.as_ref().ok()?;
    let listeners = attachment.parent.listeners(view);
    let mut terminating = listeners.iter().filter(|listener| !listener.is_passthrough());
    terminating.any(|listener| attached.contains(&listener.name.shared())).then_some(error)
}

/// The conditions of a route for one parent.
fn conditions(
    view: &View<'_>,
    generation: i64,
    parent: &ParentState<'_>,
    route: &ResolvedRoute,
    engine_errors: &[Finding],
) -> Vec<Condition> {
    let mut conditions = Conditions::for_generation(generation);
    set_accepted(&mut conditions, parent, route);
    set_resolved_refs(view, &mut conditions, parent, route);

    // The Gateway API says not to set `PartiallyInvalid` for a parent that does not accept the route
    // (`RouteConditionPartiallyInvalid`). The same goes for our condition about excluded hosts.
    let attachment = parent.attachment;
    if attachment.listeners.is_ok() {
        if let Some(dropped) = &route.dropped {
            conditions.set_true(condition::PARTIALLY_INVALID, "UnsupportedValue", dropped.clone());
        }
        if let Some(excluded) = &attachment.excluded_hosts {
            conditions.set_true(condition::HOSTS_EXCLUDED, HOSTS_EXCLUDED.reason, excluded.clone());
        }
    }

    let refused_protections = parent.mesh_errors(&MESH_PROTECTION_REFUSED);
    if let Some(blocked) = &route.blocked
        && !blocked.policies.is_empty()
    {
        policy_attachment::report_blocks(&mut conditions, &blocked.policies);
    } else if refused_protections.clone().next().is_some() {
        conditions.set_true(condition::POLICY_NOT_APPLIED, "NotEnforced", messages(refused_protections));
    }

    parent.lost.add_condition(&mut conditions, attachment);
    engine_rejections::add_condition(&mut conditions, engine_errors);
    conditions.finish()
}

/// Sets Accepted. It is False for the first of these: the parent does not accept the route, the route is invalid, or it
/// loses a conflict in the mesh.
fn set_accepted(conditions: &mut Conditions, parent: &ParentState<'_>, route: &ResolvedRoute) {
    if let Err(cause) = &parent.attachment.listeners {
        let message = parent.attachment.excluded_hosts.as_deref().unwrap_or(cause.rule.summary);
        conditions.set_false(condition::ACCEPTED, cause.reason, message);
    } else if let Some((cause, message)) = route.rejection.as_deref() {
        conditions.set_false(condition::ACCEPTED, cause.reason, message.clone());
    } else if let Some(conflict) = parent.mesh_errors(&MESH_ROUTE_CONFLICTED).next() {
        conditions.set_false(condition::ACCEPTED, conflict.cause.reason, Arc::clone(&conflict.message));
    } else if let Some(unserved) = &parent.unserved {
        conditions.set_true(condition::ACCEPTED, "Accepted", unserved.accepted_message());
    } else {
        conditions.set_true(condition::ACCEPTED, "Accepted", "the route is accepted");
    }
}

/// Sets ResolvedRefs. It is also False if a policy cannot be enforced. The message lists the route's own problems first,
/// and the first of those gives the reason. If there are none, the reason is `PolicyNotEnforced`.
fn set_resolved_refs(
    view: &View<'_>,
    conditions: &mut Conditions,
    parent: &ParentState<'_>,
    route: &ResolvedRoute,
) {
    let unresolved = route
        .unresolved
        .iter()
        .chain(termination_error(view, parent.attachment, route))
        .chain(parent.mesh_errors(&MESH_BACKEND_UNSUPPORTED))
        .chain(parent.violations.iter().copied());
    let reason = unresolved.clone().next().map_or(policy_failures::REASON, |first| first.cause.reason);

    let reference_messages = messages(unresolved.chain(parent.mesh_errors(&MESH_PROTECTION_REFUSED)));
    let all_messages = std::iter::once(&reference_messages).chain(&parent.policy_failures);
    let problems: Vec<&str> =
        all_messages.map(String::as_str).filter(|message| !message.is_empty()).collect();
    if problems.is_empty() {
        conditions.set_true(condition::RESOLVED_REFS, "ResolvedRefs", "all references are resolved");
    } else {
        conditions.set_false(condition::RESOLVED_REFS, reason, problems.join("; "));
    }
}

/// The findings for hostnames that are IP addresses, and for a route without any parent.
fn notes(route: &CommonRouteSpec<'_>, attachments: &[Attachment]) -> Vec<Finding> {
    let spec = FieldPath::of("spec");
    let mut notes = Vec::new();
    for (index, host) in route.written_hostnames().filter(|(_, host)| host.is_ip_address()) {
        let message = format!("the hostname {host} is an IP address and matches nothing");
        notes.push(Finding::new(&HOSTNAME_IS_ADDRESS, spec.field("hostnames").index(index), message));
    }
    if route.parent_refs.is_empty() && attachments.is_empty() {
        notes.push(Finding::from_cause(&ROUTE_NO_PARENT, spec.field("parentRefs")));
    }
    notes
}
