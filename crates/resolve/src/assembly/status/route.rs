//! The status and diagnostics of a route.
//!
//! A [`Cause`] is one kind of problem: `reason` is its condition reason, and `rule` is its diagnostic
//! (code, summary and hint), not a route rule.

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

/// The status of a route of a supported kind, with an entry for each managed parent.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey, losses: Option<&Losses>) -> Outcome {
    let Some(route) = CommonRouteSpec::read(view, key) else { return Outcome::default() };
    let attached_route = view.get(&AttachedRouteOf { route: key.clone() });
    let AttachedRoute { resolved_route, attachments, variants } = &*attached_route;
    let Some(resolved_route) = resolved_route.as_ref() else { return Outcome::default() };
    let generation = route.metadata.generation.unwrap_or(1);
    let mut findings = Vec::new();
    let engine_errors = engine_rejections::findings(view, key);
    let mesh_findings = variants.as_ref().map_or(&[][..], |variants| &variants.mesh_findings);
    let lost = LostTraffic::new(view, key, losses);
    let mut parents = Vec::with_capacity(attachments.len());
    let references = FieldPath::of("spec").field("parentRefs");
    for (index, reference) in route.all_parents(view, key).iter().enumerate() {
        let is_written = index < route.parent_refs.len();
        let path = if is_written {
            references.index(index)
        } else {
            FieldPath::of("spec").field("useDefaultGateways")
        };
        let Some(attachment) = attachments.iter().find(|attachment| attachment.index == index) else {
            findings.push(unknown_parent(view, key, reference, path));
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
            let own = ServiceParent { view, route: key, reference, attachment, path: &path }.findings();
            parent
                .mesh_errors
                .extend(own.iter().chain(mesh_findings).filter(|finding| finding.is_error()).cloned());
            findings.extend(own);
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
    findings.extend(notes(&route, attachments));
    findings.extend(service_parent::ignored_hostnames(key, &route, attachments));
    findings.extend(header_operators::findings(&resolved_route.route, attachments, view.engine()));
    findings.extend(engine_errors);
    findings.extend(resolved_route.findings.iter().chain(mesh_findings).cloned());
    findings.extend(variants.iter().flat_map(|variants| &variants.picker_findings).cloned());
    let termination = attachments.iter().find_map(|parent| termination_error(view, parent, resolved_route));
    findings.extend(termination.cloned());
    findings.extend(attached_route.restriction_findings(view, key));
    findings.extend(lost.findings(None));
    Outcome::new(key, Some(Status::Route(RouteStatus { parents })), &findings)
}

/// Why a parent does not accept a route, or keeps it from some of its hosts.
fn attachment_finding(attachment: &Attachment, path: &FieldPath) -> Option<Finding> {
    let refusal =
        || attachment.listeners.as_ref().err().map(|cause| Finding::from_cause(cause, path.clone()));
    attachment.ownership_finding(path.clone()).or_else(refusal)
}

/// What differs between the parents of a route.
struct ParentState<'a> {
    attachment: &'a Attachment,
    lost: &'a LostTraffic<'a>,
    unserved: Option<UnservedRoute>,
    /// Only for a Service.
    mesh_errors: Vec<Finding>,
    /// Why restrictions block its rules.
    violations: Vec<&'a Finding>,
    /// Why policies make its traffic fail.
    policy_failures: BTreeSet<String>,
}

impl ParentState<'_> {
    fn mesh_errors(&self, cause: &'static Cause) -> impl Iterator<Item = &Finding> + Clone {
        self.mesh_errors.iter().filter(move |error| error.cause == cause)
    }
}

fn unknown_parent(view: &View<'_>, route: &ObjectKey, reference: &ParentRef, path: FieldPath) -> Finding {
    let namespace = namespace_or(reference.namespace.as_ref(), &route.namespace);
    let target =
        Target { kind: reference.kind.as_str(), namespace: &namespace, name: reference.name.as_str() };
    if let Some(finding) = target.unwatched_parent(view, &path) {
        return finding;
    }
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

/// The route's error for terminated TLS, if this parent attaches it to a listener that terminates TLS.
fn termination_error<'r>(
    view: &View<'_>,
    attachment: &Attachment,
    route: &'r ResolvedRoute,
) -> Option<&'r Finding> {
    let (error, attached) = (route.termination_error.as_deref()?, attachment.listeners.as_ref().ok()?);
    let listeners = attachment.parent.listeners(view);
    let mut terminating = listeners.iter().filter(|listener| !listener.is_passthrough());
    terminating.any(|listener| attached.contains(&listener.name.shared())).then_some(error)
}

fn conditions(
    view: &View<'_>,
    generation: i64,
    parent: &ParentState<'_>,
    resolved_route: &ResolvedRoute,
    engine_errors: &[Finding],
) -> Vec<Condition> {
    let mut conditions = Conditions::for_generation(generation);
    let ParentState { attachment, lost, unserved, .. } = parent;
    let mesh_errors = |cause| parent.mesh_errors(cause);
    let conflict =
        mesh_errors(&MESH_ROUTE_CONFLICTED).next().map(|error| (error.cause, Arc::clone(&error.message)));
    match (&attachment.listeners, resolved_route.rejection.as_deref().or(conflict.as_ref())) {
        (Err(cause), _) => {
            let message = attachment.excluded_hosts.as_deref().unwrap_or(cause.rule.summary);
            conditions.set_false(condition::ACCEPTED, cause.reason, message);
        }
        (Ok(_), Some((cause, message))) => {
            conditions.set_false(condition::ACCEPTED, cause.reason, message.clone());
        }
        (Ok(_), None) => match unserved {
            Some(unserved) => {
                conditions.set_true(condition::ACCEPTED, "Accepted", unserved.accepted_message());
            }
            None => conditions.set_true(condition::ACCEPTED, "Accepted", "the route is accepted"),
        },
    }
    set_resolved_refs(view, &mut conditions, parent, resolved_route);
    // Never set for a parent that does not accept the route (`RouteConditionPartiallyInvalid`).
    if let Some(dropped) = resolved_route.dropped.as_ref().filter(|_| attachment.listeners.is_ok()) {
        conditions.set_true(condition::PARTIALLY_INVALID, "UnsupportedValue", dropped.clone());
    }
    if let Some(excluded) = attachment.excluded_hosts.clone().filter(|_| attachment.listeners.is_ok()) {
        conditions.set_true(condition::HOSTS_EXCLUDED, HOSTS_EXCLUDED.reason, excluded);
    }
    if let Some(blocked) = resolved_route.blocked.as_ref().filter(|blocked| !blocked.policies.is_empty()) {
        policy_attachment::report_blocks(&mut conditions, &blocked.policies);
    } else if mesh_errors(&MESH_PROTECTION_REFUSED).next().is_some() {
        conditions.set_true(
            condition::POLICY_NOT_APPLIED,
            "NotEnforced",
            messages(mesh_errors(&MESH_PROTECTION_REFUSED)),
        );
    }
    lost.add_condition(&mut conditions, attachment);
    engine_rejections::add_condition(&mut conditions, engine_errors);
    conditions.finish()
}

/// The route's own references come before its policies.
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

    let findings = messages(unresolved.chain(parent.mesh_errors(&MESH_PROTECTION_REFUSED)));
    let all = std::iter::once(&findings).chain(&parent.policy_failures);
    let problems: Vec<&str> = all.map(String::as_str).filter(|message| !message.is_empty()).collect();
    if problems.is_empty() {
        conditions.set_true(condition::RESOLVED_REFS, "ResolvedRefs", "all references are resolved");
    } else {
        conditions.set_false(condition::RESOLVED_REFS, reason, problems.join("; "));
    }
}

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
