//! What a policy's `status.ancestors` and diagnostics say, and what its targets say about it.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::names::SectionName;
use portcullis_api::references::ParentRef;
use portcullis_api::status::{ControllerName, MAX_ANCESTORS, PolicyAncestorStatus, PolicyStatus};
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};

use super::Closure;
use super::protection::{Protection, Version, versions};
use super::targets::{Target, has_section, named, selectors};
use crate::attachment::{AttachPoints, Attachments};
use crate::backend_tls::ancestor_reference;
use crate::causes::{POLICY_NO_EFFECT, POLICY_NO_TARGET, POLICY_NOT_ENFORCED};
use crate::engine::Source;
use crate::finding::{Conditions, Finding, condition};
use crate::gateway_classes::Class;
use crate::outcome::{Outcome, Status};
use crate::refused;
use crate::routes::Common;
use crate::view::View;

/// Targets that a message lists by name.
const LISTED_TARGETS: usize = 5;

type Ancestor = (ParentRef, ControllerName);

/// The status and diagnostics of a policy, rejected or not. A policy whose targets are all another controller's gets none.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let versions: Vec<Version<'_>> = versions(view, key).collect();
    let mut targets = BTreeSet::new();
    for Version { spec, .. } in &versions {
        targets.extend(named(key, spec));
        targets.extend(selectors(key, spec).flat_map(|selector| selector.targets(view)));
    }
    let (mut ancestors, mut ours, mut findings) = (BTreeSet::new(), Vec::new(), Vec::new());
    for target in &targets {
        let of_target = ancestors_of(view, target);
        if !of_target.is_empty() {
            ours.push(target);
        }
        ancestors.extend(of_target);
        findings.extend(missing(view, target));
    }
    let from_files = view.engine().source == Source::Files;
    let Some(newest) = versions.last().filter(|_| from_files || !ours.is_empty()) else {
        return Outcome::default();
    };
    let protection = versions.iter().filter_map(|version| version.protection).max();
    let verdict = verdict(key.kind, newest, protection, &ours);
    let metadata = view.object(key).or_else(|| view.salvaged(key)).map(Object::metadata);
    let mut conditions = Conditions::at(metadata.and_then(|metadata| metadata.generation).unwrap_or(1));
    match view.refusal(key) {
        Some(refusal) => {
            let message = format!("{}; {}", refused::message(&refusal.diagnostics), verdict.message);
            conditions.no(condition::ACCEPTED, "Invalid", message);
        }
        None => conditions.no(condition::ACCEPTED, verdict.cause.reason, Arc::clone(&verdict.message)),
    }
    findings.insert(0, verdict);
    Outcome::new(key, status(view, key, ancestors, conditions), &findings)
}

/// As many entries as there is room for beside other controllers'. Targets are closed with or without an entry.
fn status(
    view: &View<'_>,
    key: &ObjectKey,
    ancestors: BTreeSet<Ancestor>,
    conditions: Conditions,
) -> Option<Status> {
    let foreign = view.ancestors(key).iter().filter(|entry| !view.engine().owns(&entry.controller)).count();
    let conditions = conditions.finish();
    let entry = |(ancestor_ref, controller_name)| PolicyAncestorStatus {
        ancestor_ref,
        controller_name,
        conditions: conditions.clone(),
    };
    let ancestors: Vec<_> =
        ancestors.into_iter().take(MAX_ANCESTORS.saturating_sub(foreign)).map(entry).collect();
    (!ancestors.is_empty()).then_some(Status::Policy(PolicyStatus { ancestors }))
}

fn verdict(kind: Kind, newest: &Version<'_>, protection: Option<Protection>, targets: &[&Target]) -> Finding {
    let names = listed(targets);
    let (field, consequence) = match protection {
        None => {
            let fields: Vec<&str> = newest.spec.settings.keys().map(String::as_str).collect();
            let fields = if fields.is_empty() { String::new() } else { format!(": {}", fields.join(", ")) };
            let message = format!("{kind} is not supported yet, so this has no effect on {names}{fields}");
            return Finding::new(&POLICY_NO_EFFECT, FieldPath::of("spec"), message);
        }
        Some(Protection::Everything) => ("spec", format!("all traffic of {names} is refused")),
        Some(Protection::ClientCertificates) => {
            ("spec.tls", format!("the listeners of {names} that terminate TLS refuse all connections"))
        }
        Some(Protection::TlsFloor) => (
            "spec.tls.minVersion",
            format!("the listeners of {names} that allow TLS 1.2 refuse all connections"),
        ),
    };
    let message = match targets.is_empty() {
        true => format!("{kind} is not enforced yet: the traffic of whatever it targets will be refused"),
        false => format!("{kind} is not enforced yet: {consequence}"),
    };
    Finding::new(&POLICY_NOT_ENFORCED, FieldPath::ROOT.fields(field), message)
}

fn listed(targets: &[&Target]) -> String {
    let name = |Target { object, section }: &&Target| match section {
        Some(section) => format!("{object} section {section}"),
        None => object.to_string(),
    };
    let mut names: Vec<String> = targets.iter().take(LISTED_TARGETS).map(name).collect();
    match targets.len() {
        0 => names.push("its targets".to_owned()),
        count if count > LISTED_TARGETS => names.push(format!("and {} more", count - LISTED_TARGETS)),
        _ => {}
    }
    names.join(", ")
}

fn missing(view: &View<'_>, Target { object: key, section }: &Target) -> Option<Finding> {
    let message = match (view.object(key), section) {
        (None, _) => format!("the target {key} does not exist"),
        (Some(object), Some(section)) if !has_section(object, section) => {
            format!("{key} has no section {section}, so the policy applies to all of it")
        }
        (Some(_), _) => return None,
    };
    Some(Finding::new(&POLICY_NO_TARGET, FieldPath::of("spec").field("targetRefs"), message))
}

/// The target itself if it has listeners, else the parents of the route: those that are ours, each with its section.
fn ancestors_of(view: &View<'_>, Target { object, section }: &Target) -> Vec<Ancestor> {
    let ancestor = |key: &ObjectKey, section_name: Option<SectionName>, controller: &ControllerName| {
        Some((ParentRef { section_name, ..ancestor_reference(key)? }, controller.clone()))
    };
    if object.kind == Kind::GatewayClass {
        let class = view.get(&Class { name: Arc::clone(&object.name) });
        return class.iter().filter_map(|class| ancestor(object, None, &class.controller)).collect();
    }
    let Some(route) = Common::read(view, object) else {
        let parent = view.get(&AttachPoints { parent: object.clone() });
        return parent
            .iter()
            .filter_map(|parent| ancestor(object, section.clone(), &parent.controller))
            .collect();
    };
    let attachments = view.get(&Attachments { route: object.clone() });
    let parents = attachments.iter().filter_map(|attachment| {
        let section = route.parent_refs.get(attachment.index)?.section_name.clone();
        ancestor(&attachment.parent, section, &attachment.controller)
    });
    parents.collect()
}

/// Tells the owner of a listener or route why its traffic is refused; the condition is there only while True.
pub(crate) fn report_closures(conditions: &mut Conditions, closures: &[Closure]) {
    let messages: BTreeSet<&str> = closures.iter().map(|closure| &*closure.message).collect();
    if !messages.is_empty() {
        let message = messages.into_iter().collect::<Vec<_>>().join("; ");
        conditions.yes(condition::POLICY_NOT_APPLIED, POLICY_NOT_ENFORCED.reason, message);
    }
}
