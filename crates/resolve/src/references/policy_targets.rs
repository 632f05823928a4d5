//! Works out which objects a policy applies to, and which policies apply to an object.
//!
//! A policy names its targets in `targetRef` and `targetRefs`, or picks them by label with `targetSelectors`
//! ([`selectors`]). If several policies of one kind have the same target, only one applies ([`precedence`]).
//!
//! A policy with security settings *protects* some of its targets' traffic: if the policy cannot be enforced, that
//! traffic is blocked rather than served without it ([`protection`]). For this reason the targets of a broken policy
//! matter too, so this module also reads policies that failed validation, and tolerates typos in references.
//!
//! Source: `BackendTLSPolicySpec.targetRefs` and Envoy Gateway's `PolicyTargetReferences` field documentation.

mod precedence;
mod protection;
mod selectors;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use portcullis_api::listener::Listener;
use portcullis_api::names::SectionName;
use portcullis_api::policy::PolicySpec;
use portcullis_api::references::{LocalObjectRef, PolicyTargetRef};
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};

use crate::base::causes::POLICY_NO_TARGET;
use crate::base::finding::Finding;
use crate::base::memo::{Barrier, Query};
use crate::base::route_kinds::rule_names;
use crate::base::view::View;
use selectors::{Selection, Selector};

pub(crate) use precedence::{creation_order, effective_policy, winner};
pub(crate) use protection::{ProtectedTraffic, protecting_kinds};

/// An object, or one of its sections: a listener, a named rule or a Service port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Target {
    pub(crate) object: ObjectKey,
    pub(crate) section: Option<Arc<str>>,
}

impl Target {
    /// Makes a target. A Backend, XBackend or InferencePool has no named ports, so any section of one means the whole
    /// object.
    pub(crate) fn new(object: ObjectKey, section: Option<Arc<str>>) -> Target {
        if matches!(object.kind, Kind::Backend | Kind::XBackend | Kind::InferencePool) {
            return Target { object, section: None };
        }
        Target { object, section }
    }

    pub(crate) fn is_backend(&self) -> bool {
        is_backend(self.object.kind)
    }

    /// Whether the target is the whole object, or the section with this name.
    pub(crate) fn covers(&self, section: &SectionName) -> bool {
        self.section.as_deref().is_none_or(|name| name == section.as_str())
    }

    /// Returns the target of a reference. Returns `None` unless its group and kind are exactly those of a kind that the
    /// policy can target.
    pub(crate) fn exact(policy: &ObjectKey, reference: &PolicyTargetRef) -> Option<Target> {
        let kind = Kind::of(reference.group.as_str(), reference.kind.as_str())?;
        policy.kind.target_kinds().contains(&kind).then(|| Target::with_kind(kind, policy, reference))
    }

    /// Like [`Target::exact`], for a type of reference that has no `sectionName`.
    pub(crate) fn local(policy: &ObjectKey, reference: &LocalObjectRef) -> Option<Target> {
        let kind = Kind::of(reference.group.as_str(), reference.kind.as_str())?;
        let object = ObjectKey::new(kind, &policy.namespace, reference.name.shared());
        policy.kind.target_kinds().contains(&kind).then(|| Target::new(object, None))
    }

    /// Like [`Target::exact`], but tolerates a typo in the group or kind. Otherwise a typo in a security policy would leave
    /// the intended target unprotected.
    fn lenient(policy: &ObjectKey, reference: &PolicyTargetRef) -> Option<Target> {
        let kind = policy.kind.intended_target(reference.group.as_str(), reference.kind.as_str())?;
        Some(Target::with_kind(kind, policy, reference))
    }

    /// Makes the target of a reference whose kind is settled. A reference never leaves the policy's namespace.
    fn with_kind(kind: Kind, policy: &ObjectKey, reference: &PolicyTargetRef) -> Target {
        let object = ObjectKey::new(kind, &policy.namespace, reference.name.shared());
        Target::new(object, reference.section_name.as_ref().map(SectionName::shared))
    }
}

fn is_backend(kind: Kind) -> bool {
    matches!(kind, Kind::Service | Kind::Backend | Kind::XBackend)
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.object.fmt(f)?;
        if let Some(section) = &self.section {
            write!(f, " section {section}")?;
        }
        Ok(())
    }
}

/// The targets of one version of a policy, of any kind.
///
/// The version is either *admitted* (it passed validation and was stored), or is a newer one that was *rejected*. See
/// [`versions`].
#[derive(Default)]
pub(crate) struct PolicyVersion {
    /// The targets that the policy names by reference.
    named: Vec<Target>,
    selectors: Vec<Selector>,
    /// The traffic that is blocked if the policy cannot be enforced.
    pub(crate) protection: Option<ProtectedTraffic>,
}

impl PolicyVersion {
    /// Reads one of Envoy Gateway's policies, whose references may have typos and which may have selectors.
    fn from_envoy_gateway_spec(
        key: &ObjectKey,
        spec: &PolicySpec,
        protection: Option<ProtectedTraffic>,
    ) -> Self {
        let selectors = spec.target_selectors.iter().enumerate();
        PolicyVersion {
            named: spec.references().filter_map(|reference| Target::lenient(key, reference)).collect(),
            selectors: selectors
                .filter_map(|(index, selector)| Selector::read(key, index, selector))
                .collect(),
            protection,
        }
    }

    /// Makes a version that only names targets, and protects nothing.
    fn named(targets: impl Iterator<Item = Target>) -> Self {
        PolicyVersion { named: targets.collect(), ..PolicyVersion::default() }
    }

    /// Reads a policy whose references have no sections.
    fn from_local_refs(key: &ObjectKey, references: &[LocalObjectRef]) -> Self {
        PolicyVersion::named(references.iter().filter_map(|reference| Target::local(key, reference)))
    }
}

/// Returns the admitted version of a policy, then the rejected one. Either may be missing.
///
/// Both can exist when the configuration comes from files: after an invalid edit, the last valid version is kept. The
/// rejected version still attaches to its targets, because its author wanted those targets protected.
pub(crate) fn versions(view: &View<'_>, key: &ObjectKey) -> impl Iterator<Item = PolicyVersion> + use<> {
    let can_have_selectors = key.kind.is_envoy_gateway_policy() && key.kind != Kind::EnvoyPatchPolicy;
    let versions = if can_have_selectors {
        versions_with_selectors(view, key)
    } else {
        versions_without_selectors(view, key)
    };
    versions.into_iter().flatten()
}

/// Returns the admitted and the rejected version of a policy whose kind has only references.
fn versions_without_selectors(view: &View<'_>, key: &ObjectKey) -> [Option<PolicyVersion>; 2] {
    let admitted = match view.object(key) {
        Some(Object::BackendTlsPolicy(policy)) => {
            let targets =
                policy.spec.target_refs.iter().filter_map(|reference| Target::exact(key, reference));
            Some(PolicyVersion::named(targets))
        }
        Some(Object::XBackendTrafficPolicy(policy)) => {
            Some(PolicyVersion::from_local_refs(key, &policy.spec.target_refs))
        }
        Some(Object::EnvoyPatchPolicy(policy)) => {
            Some(PolicyVersion::from_local_refs(key, std::slice::from_ref(&policy.spec.target_ref)))
        }
        Some(Object::XTelemetryPolicy(policy)) => {
            Some(PolicyVersion::from_local_refs(key, &policy.spec.target_refs))
        }
        _ => None,
    };

    let rejected = view.admission_error(key).map(|rejection| {
        let targets = rejection.targets(key).into_iter();
        PolicyVersion::named(targets.map(|(object, section)| Target::new(object, section)))
    });
    [admitted, rejected]
}

/// Returns the admitted and the rejected version of a policy whose kind has `targetSelectors`.
fn versions_with_selectors(view: &View<'_>, key: &ObjectKey) -> [Option<PolicyVersion>; 2] {
    let admitted_spec = view.object(key).and_then(Object::policy);
    // `salvaged` gives the parts of a rejected policy that could still be parsed. They are kept only for the kinds of
    // policy that matter to security.
    let rejected_spec = view.salvaged(key).and_then(Object::policy);

    let admitted = admitted_spec.map(|spec| {
        let protection = view.object(key).and_then(ProtectedTraffic::for_policy);
        PolicyVersion::from_envoy_gateway_spec(key, spec, protection)
    });
    let rejected = rejected_spec.map(|spec| {
        PolicyVersion::from_envoy_gateway_spec(key, spec, Some(ProtectedTraffic::widest(key.kind)))
    });
    [admitted, rejected]
}

/// Everything that any version of a policy names or selects.
pub(crate) fn all_targets(view: &View<'_>, policy: &ObjectKey) -> BTreeSet<Target> {
    let mut targets = BTreeSet::new();
    for PolicyVersion { named, selectors, .. } in versions(view, policy) {
        targets.extend(named);
        if !selectors.is_empty() {
            targets.extend(view.get(&SelectedTargets { policy: policy.clone() }).targets.iter().cloned());
        }
    }
    targets
}

/// Warns about targets that a BackendTrafficPolicy's schema allows, but that the policy never attaches to.
pub(crate) fn unsupported_targets(view: &View<'_>, policy: &ObjectKey) -> Vec<Finding> {
    let Some(policy) = view.backend_traffic_policy(policy) else { return Vec::new() };
    let warning =
        |field, message| Finding::new(&POLICY_NO_TARGET, FieldPath::of("spec").field(field), message);
    let targets = &policy.spec.targets;

    let mut warnings = Vec::new();
    if targets.references().any(|reference| reference.kind.as_str() == "ServiceImport") {
        warnings.push(warning("targetRefs", "a ServiceImport is not a supported kind of backend"));
    }
    let backend_kinds = ["Service", "ServiceImport", "Backend"];
    if targets.target_selectors.iter().any(|selector| backend_kinds.contains(&selector.kind.as_str())) {
        warnings.push(warning("targetSelectors", "backends cannot be selected: name them in targetRefs"));
    }
    warnings
}

/// The warnings about a policy's selectors that are invalid, select nothing, or lack a ReferenceGrant.
pub(crate) fn selector_warnings(view: &View<'_>, policy: &ObjectKey) -> Vec<Finding> {
    let Some(spec) = view.object(policy).and_then(Object::policy) else { return Vec::new() };
    // If the policy was rejected, its selectors are only our best guess at what was written, so they get no warnings.
    if spec.target_selectors.is_empty() || view.admission_error(policy).is_some() {
        return Vec::new();
    }

    let mut warnings = view.get(&SelectedTargets { policy: policy.clone() }).warnings.clone();
    for (index, selector) in spec.target_selectors.iter().enumerate() {
        warnings.extend(selectors::invalid_requirements(index, selector));
    }
    warnings
}

/// Query: the selectors of every version of a policy. This is a query of its own because every route of a namespace may
/// depend on the selectors, and editing the policy's other settings must not resolve those routes again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SelectorsOf {
    policy: ObjectKey,
}

impl Query for SelectorsOf {
    /// Each selector, with the attachment that an object gets if the selector selects it.
    type Value = Vec<(Selector, PolicyAttachment)>;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::PolicyTargets)
    }

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let mut all_selectors = Vec::new();
        for PolicyVersion { selectors, protection, .. } in versions(view, &self.policy) {
            let attachment = PolicyAttachment { policy: self.policy.clone(), section: None, protection };
            all_selectors.extend(selectors.into_iter().map(|selector| (selector, attachment.clone())));
        }
        all_selectors
    }
}

/// Query: everything that a policy selects by label.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SelectedTargets {
    policy: ObjectKey,
}

impl Query for SelectedTargets {
    type Value = Selection;

    fn compute(&self, view: &View<'_>) -> Selection {
        let selectors = view.get(&SelectorsOf { policy: self.policy.clone() });
        let mut selection = Selection::default();
        for (selector, _) in selectors.iter() {
            selector.select(view, &mut selection);
        }
        selection
    }
}

/// A policy's attachment to an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PolicyAttachment {
    pub(crate) policy: ObjectKey,
    /// The section that the policy names, which the object may not have. `None` stands for the whole object.
    pub(crate) section: Option<Arc<str>>,
    /// The traffic that is blocked if the policy cannot be enforced.
    pub(crate) protection: Option<ProtectedTraffic>,
}

/// The policies of a kind that name or select an object. A policy may appear more than once.
pub(crate) fn attachments(view: &View<'_>, kind: Kind, object: &ObjectKey) -> Vec<PolicyAttachment> {
    if !kind.target_kinds().contains(&object.kind) {
        return Vec::new();
    }

    let mut attachments = Vec::new();
    for policy in view.attached(kind, object) {
        for PolicyVersion { named, protection, .. } in versions(view, &policy) {
            for target in named.into_iter().filter(|target| target.object == *object) {
                attachments.push(PolicyAttachment {
                    policy: policy.clone(),
                    section: target.section,
                    protection,
                });
            }
        }
    }

    // Only Envoy Gateway's kinds have selectors.
    if kind.is_envoy_gateway_policy() {
        let namespace = Arc::clone(&object.namespace);
        let selectors = view.get(&SelectorsIn { policy_kind: kind, target_kind: object.kind, namespace });
        for (selector, attachment) in selectors.iter() {
            if selector.selects(view, object) {
                attachments.push(attachment.clone());
            }
        }
    }
    attachments
}

/// Query: the selectors of one policy kind that apply to one target kind in a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SelectorsIn {
    policy_kind: Kind,
    target_kind: Kind,
    namespace: Arc<str>,
}

impl Query for SelectorsIn {
    type Value = Vec<(Selector, PolicyAttachment)>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let mut applicable = Vec::new();
        for policy in view.selecting(self.policy_kind, self.target_kind) {
            for (selector, attachment) in view.get(&SelectorsOf { policy }).iter() {
                if selector.kind == self.target_kind && selector.covers(view, &self.namespace) {
                    applicable.push((selector.clone(), attachment.clone()));
                }
            }
        }
        applicable
    }
}

/// Finds a policy of `kind` that was meant for the object `key` but misses it. Such a policy misspells the group or
/// kind, or names a section that the object does not have.
pub(crate) fn mistargeted_policy(view: &View<'_>, kind: Kind, key: &ObjectKey) -> Option<ObjectKey> {
    view.attached(kind, key).into_iter().find(|policy| misses_object(view, policy, key))
}

/// Whether `policy` does not target the object `key` at all, or targets a section that the object does not have.
fn misses_object(view: &View<'_>, policy: &ObjectKey, key: &ObjectKey) -> bool {
    let mut targets = all_targets(view, policy);
    targets.retain(|target| target.object == *key);
    if targets.is_empty() {
        return true;
    }

    let mut named_sections = targets.iter().filter_map(|target| target.section.as_ref());
    named_sections.any(|section| !view.object(key).is_some_and(|object| has_section(object, section)))
}

/// Whether an object has a listener, rule or port with this name.
pub(crate) fn has_section(object: &Object, name: &str) -> bool {
    sections(object).iter().flatten().any(|section| **section == *name)
}

/// The names of an object's listeners, rules or ports, in their order. `None` for one without a name.
pub(crate) fn sections(object: &Object) -> Vec<Option<Arc<str>>> {
    let listener_name = |listener: &Listener| Some(listener.name.shared());
    match object {
        Object::Gateway(gateway) => gateway.spec.listeners.iter().map(listener_name).collect(),
        Object::ListenerSet(set) => set.spec.listeners.iter().map(listener_name).collect(),
        Object::Service(service) => {
            let ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
            ports.map(|port| port.name.as_deref().map(Arc::from)).collect()
        }
        other => rule_names(other),
    }
}
