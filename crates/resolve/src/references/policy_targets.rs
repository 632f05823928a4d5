//! Which objects a policy targets, by `targetRef`, `targetRefs` and `targetSelectors` ([`selectors`]), which policy
//! wins on a target ([`precedence`]), and which of its traffic a policy protects ([`protection`]).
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
    /// A Backend, XBackend or InferencePool has no named ports, so any section of it means the whole object.
    pub(crate) fn new(object: ObjectKey, section: Option<Arc<str>>) -> Target {
        Target {
            section: section
                .filter(|_| !matches!(object.kind, Kind::Backend | Kind::XBackend | Kind::InferencePool)),
            object,
        }
    }

    pub(crate) fn is_backend(&self) -> bool {
        is_backend(self.object.kind)
    }

    /// Whether it is the whole object, or the section with this name.
    pub(crate) fn covers(&self, section: &SectionName) -> bool {
        self.section.as_deref().is_none_or(|own| own == section.as_str())
    }

    /// The target of a reference whose group and kind name, exactly, a kind that the policy can target.
    pub(crate) fn exact(policy: &ObjectKey, reference: &PolicyTargetRef) -> Option<Target> {
        let kind = Kind::of(reference.group.as_str(), reference.kind.as_str())?;
        policy.kind.target_kinds().contains(&kind).then(|| Target::of_kind(kind, policy, reference))
    }

    /// Like [`Target::exact`], for a reference that has no section.
    pub(crate) fn local(policy: &ObjectKey, reference: &LocalObjectRef) -> Option<Target> {
        let kind = Kind::of(reference.group.as_str(), reference.kind.as_str())?;
        let object = ObjectKey::new(kind, &policy.namespace, reference.name.shared());
        policy.kind.target_kinds().contains(&kind).then(|| Target::new(object, None))
    }

    /// Like [`Target::exact`], but tolerates a typo in the group or kind.
    fn lenient(policy: &ObjectKey, reference: &PolicyTargetRef) -> Option<Target> {
        let kind = policy.kind.intended_target(reference.group.as_str(), reference.kind.as_str())?;
        Some(Target::of_kind(kind, policy, reference))
    }

    /// References never leave the policy's namespace.
    fn of_kind(kind: Kind, policy: &ObjectKey, reference: &PolicyTargetRef) -> Target {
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
        self.section.iter().try_for_each(|section| write!(f, " section {section}"))
    }
}

/// One version of a policy of any kind: the admitted one, or a newer one that was rejected (see [`versions`]).
#[derive(Default)]
pub(crate) struct PolicyVersion {
    named: Vec<Target>,
    selectors: Vec<Selector>,
    /// The traffic that is blocked if the policy cannot be enforced.
    pub(crate) protection: Option<ProtectedTraffic>,
}

impl PolicyVersion {
    fn envoy_gateway(key: &ObjectKey, spec: &PolicySpec, protection: Option<ProtectedTraffic>) -> Self {
        let selectors = spec.target_selectors.iter().enumerate();
        PolicyVersion {
            named: spec.references().filter_map(|reference| Target::lenient(key, reference)).collect(),
            selectors: selectors.filter_map(|(index, one)| Selector::read(key, index, one)).collect(),
            protection,
        }
    }

    fn named(targets: impl Iterator<Item = Target>) -> Self {
        PolicyVersion { named: targets.collect(), ..PolicyVersion::default() }
    }
}

/// The admitted version of a policy, then the rejected one. With files both can exist, because the last valid version
/// is kept. A rejected version still attaches: its author wanted the targets protected.
pub(crate) fn versions(view: &View<'_>, key: &ObjectKey) -> impl Iterator<Item = PolicyVersion> + use<> {
    let has_only_references = !key.kind.is_envoy_gateway_policy() || key.kind == Kind::EnvoyPatchPolicy;
    let (admitted, rejected) = if has_only_references {
        let local = |references: &[LocalObjectRef]| {
            PolicyVersion::named(references.iter().filter_map(|one| Target::local(key, one)))
        };
        let admitted = match view.object(key) {
            Some(Object::BackendTlsPolicy(policy)) => Some(PolicyVersion::named(
                policy.spec.target_refs.iter().filter_map(|one| Target::exact(key, one)),
            )),
            Some(Object::XBackendTrafficPolicy(policy)) => Some(local(&policy.spec.target_refs)),
            Some(Object::EnvoyPatchPolicy(policy)) => {
                Some(local(std::slice::from_ref(&policy.spec.target_ref)))
            }
            Some(Object::XTelemetryPolicy(policy)) => Some(local(&policy.spec.target_refs)),
            _ => None,
        };
        let rejected = view.admission_error(key).map(|rejection| {
            let targets = rejection.targets(key).into_iter();
            PolicyVersion::named(targets.map(|(object, section)| Target::new(object, section)))
        });
        (admitted, rejected)
    } else {
        let admitted = view.object(key).and_then(Object::policy);
        // A rejected policy is partially parsed (salvaged) only if it is of a security-relevant kind.
        let rejected = view.salvaged(key).and_then(Object::policy);
        (
            admitted.map(|spec| {
                PolicyVersion::envoy_gateway(key, spec, view.object(key).and_then(ProtectedTraffic::of))
            }),
            rejected.map(|spec| {
                PolicyVersion::envoy_gateway(key, spec, Some(ProtectedTraffic::widest(key.kind)))
            }),
        )
    };
    admitted.into_iter().chain(rejected)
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

/// The warnings about the targets that a BackendTrafficPolicy may have, but never attaches to.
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
    // The selectors of a rejected version are guesses.
    if spec.target_selectors.is_empty() || view.admission_error(policy).is_some() {
        return Vec::new();
    }
    let mut warnings = view.get(&SelectedTargets { policy: policy.clone() }).warnings.clone();
    for (index, selector) in spec.target_selectors.iter().enumerate() {
        warnings.extend(selectors::invalid_requirements(index, selector));
    }
    warnings
}

/// Query: the selectors of every version of a policy. Every route of a namespace may depend on them, and editing the
/// policy's settings must not revisit those.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SelectorsOf {
    policy: ObjectKey,
}

impl Query for SelectorsOf {
    type Value = Vec<(Selector, PolicyAttachment)>;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::PolicyTargets)
    }

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let mut found = Vec::new();
        for PolicyVersion { selectors, protection, .. } in versions(view, &self.policy) {
            let attachment = PolicyAttachment { policy: self.policy.clone(), section: None, protection };
            found.extend(selectors.into_iter().map(|selector| (selector, attachment.clone())));
        }
        found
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
        selectors.iter().for_each(|(selector, _)| selector.select(view, &mut selection));
        selection
    }
}

/// A policy's attachment to an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PolicyAttachment {
    pub(crate) policy: ObjectKey,
    /// The section that the policy names. It may not exist.
    pub(crate) section: Option<Arc<str>>,
    pub(crate) protection: Option<ProtectedTraffic>,
}

/// The policies of a kind that name or select an object. A policy may appear more than once.
pub(crate) fn attachments(view: &View<'_>, kind: Kind, object: &ObjectKey) -> Vec<PolicyAttachment> {
    let mut found = Vec::new();
    if !kind.target_kinds().contains(&object.kind) {
        return found;
    }
    for policy in view.attached(kind, object) {
        for PolicyVersion { named, protection, .. } in versions(view, &policy) {
            let sections =
                named.into_iter().filter(|target| target.object == *object).map(|target| target.section);
            found.extend(sections.map(|section| PolicyAttachment {
                policy: policy.clone(),
                section,
                protection,
            }));
        }
    }
    // Only Envoy Gateway's kinds have selectors.
    if kind.is_envoy_gateway_policy() {
        let namespace = Arc::clone(&object.namespace);
        let selectors = view.get(&SelectorsIn { policy_kind: kind, target_kind: object.kind, namespace });
        let selecting = selectors.iter().filter(|(selector, _)| selector.selects(view, object));
        found.extend(selecting.map(|(_, attachment)| attachment.clone()));
    }
    found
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
        let applies =
            |selector: &Selector| selector.kind == self.target_kind && selector.covers(view, &self.namespace);
        let mut found = Vec::new();
        for policy in view.selecting(self.policy_kind, self.target_kind) {
            let selectors = view.get(&SelectorsOf { policy });
            found.extend(selectors.iter().filter(|(selector, _)| applies(selector)).cloned());
        }
        found
    }
}

/// A policy that was meant for an object but misses it: it misspells the group or kind, or names a section that the
/// object does not have.
pub(crate) fn mistargeted_policy(view: &View<'_>, kind: Kind, key: &ObjectKey) -> Option<ObjectKey> {
    let exists = |section: &Arc<str>| view.object(key).is_some_and(|object| has_section(object, section));
    view.attached(kind, key).into_iter().find(|policy| {
        let mut targets = all_targets(view, policy);
        targets.retain(|target| target.object == *key);
        targets.is_empty() || !targets.iter().filter_map(|target| target.section.as_ref()).all(exists)
    })
}

/// Whether an object has a listener, rule or port with this name.
pub(crate) fn has_section(object: &Object, name: &str) -> bool {
    sections(object).iter().flatten().any(|section| **section == *name)
}

/// The names of an object's listeners, rules or ports, in their order. `None` for one without a name.
pub(crate) fn sections(object: &Object) -> Vec<Option<Arc<str>>> {
    let of_listener = |listener: &Listener| Some(listener.name.shared());
    match object {
        Object::Gateway(gateway) => gateway.spec.listeners.iter().map(of_listener).collect(),
        Object::ListenerSet(set) => set.spec.listeners.iter().map(of_listener).collect(),
        Object::Service(service) => {
            let ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
            ports.map(|port| port.name.as_deref().map(Arc::from)).collect()
        }
        other => rule_names(other),
    }
}
