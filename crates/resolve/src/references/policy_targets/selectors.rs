//! Selects a policy's targets by label.
//!
//! Source: Envoy Gateway's `TargetSelector` field documentation.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::label_selector::LabelSelector;
use portcullis_api::listener::FromNamespaces;
use portcullis_api::policy::TargetSelector;
use portcullis_api::{FieldPath, Kind, ObjectKey};

use super::Target;
use crate::base::causes::{SELECTOR_EMPTY, SELECTOR_INVALID, SELECTOR_NOT_PERMITTED};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::grants::{Referrer, permits};
use crate::references::namespaces::AllowedNamespaces;

/// One of a policy's `targetSelectors`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Selector {
    policy: ObjectKey,
    /// The selector's position in `targetSelectors`.
    index: usize,
    pub(super) kind: Kind,
    namespaces: AllowedNamespaces,
    labels: LabelSelector,
}

impl Selector {
    /// Converts the selector at `index`. Returns `None` if the policy cannot select that kind of object.
    pub(super) fn read(policy: &ObjectKey, index: usize, configured: &TargetSelector) -> Option<Selector> {
        let kind = policy.kind.intended_target(configured.group.as_str(), configured.kind.as_str())?;
        if super::is_backend(kind) {
            return None;
        }
        let namespaces = selected_namespaces(policy, configured);
        Some(Selector { policy: policy.clone(), index, kind, namespaces, labels: configured.labels() })
    }

    /// Whether the selector applies to a namespace.
    pub(super) fn covers(&self, view: &View<'_>, namespace: &Arc<str>) -> bool {
        self.namespaces.admits(view, namespace)
    }

    /// Whether the selector selects `target`, whose namespace it must [cover](Selector::covers).
    pub(super) fn selects(&self, view: &View<'_>, target: &ObjectKey) -> bool {
        self.matches_labels(view, target) && self.is_permitted(view, target)
    }

    /// Whether `target` exists and has matching labels.
    ///
    /// An invalid label selector matches every object. Matching none would let a typo in a security policy leave the
    /// intended targets unprotected.
    fn matches_labels(&self, view: &View<'_>, target: &ObjectKey) -> bool {
        let labels = view.get(&LabelsOf { object: target.clone() });
        let Some(labels) = labels.as_ref() else { return false };
        self.labels.matches(labels).unwrap_or(true)
    }

    /// Whether `target` is in the policy's namespace, or a ReferenceGrant lets the policy refer to it.
    fn is_permitted(&self, view: &View<'_>, target: &ObjectKey) -> bool {
        let from = Referrer::from_key(&self.policy);
        permits(view, &from, target.kind.group(), target.kind.as_str(), &target.namespace, &target.name)
    }

    /// Adds every selected object to `selection`. Adds a warning if a match lacks a ReferenceGrant, or nothing matches.
    pub(super) fn select(&self, view: &View<'_>, selection: &mut Selection) {
        let mut keys = match &self.namespaces {
            AllowedNamespaces::Namespace(namespace) => view.in_namespace(self.kind, namespace),
            _ => view.all(self.kind),
        };
        keys.retain(|key| self.covers(view, &key.namespace) && self.matches_labels(view, key));
        let (permitted, denied): (Vec<_>, Vec<_>) =
            keys.into_iter().partition(|key| self.is_permitted(view, key));

        let path = || FieldPath::of("spec").field("targetSelectors").index(self.index);
        // The warning about a missing grant names an object in another namespace. It is only a diagnostic, and sets no
        // condition in the policy's status, so that the policy's owner cannot use a selector to find out what other namespaces
        // hold.
        if let Some(first) = denied.iter().min() {
            let more =
                if denied.len() > 1 { format!(" and {} more", denied.len() - 1) } else { String::new() };
            let message = format!("the selector matches {first}{more}, but no ReferenceGrant permits that");
            selection.warnings.push(Finding::new(&SELECTOR_NOT_PERMITTED, path(), message));
        } else if permitted.is_empty() {
            let message = format!("the selector selects no {}", self.kind);
            selection.warnings.push(Finding::new(&SELECTOR_EMPTY, path(), message));
        }

        selection.targets.extend(permitted.into_iter().map(|object| Target { object, section: None }));
    }
}

/// Returns the namespaces in which a selector looks for targets. By default that is the policy's own.
fn selected_namespaces(policy: &ObjectKey, configured: &TargetSelector) -> AllowedNamespaces {
    let Some(namespaces) = &configured.namespaces else {
        return AllowedNamespaces::Namespace(Arc::clone(&policy.namespace));
    };
    match AllowedNamespaces::read(&namespaces.from, namespaces.selector.as_ref(), &policy.namespace) {
        // A namespace selector that is invalid or missing covers all namespaces, so that a mistake in a security policy
        // does not leave its intended targets unprotected. Targets in other namespaces still need a ReferenceGrant.
        AllowedNamespaces::Selected(selector) if selector.validate().is_err() => AllowedNamespaces::All,
        AllowedNamespaces::None => AllowedNamespaces::All,
        allowed => allowed,
    }
}

/// The warnings about invalid requirements in one of a policy's `targetSelectors`.
pub(super) fn invalid_requirements(index: usize, configured: &TargetSelector) -> Vec<Finding> {
    let path = FieldPath::of("spec").field("targetSelectors").index(index);
    let mut warnings = Vec::new();
    if let Err(error) = configured.labels().validate() {
        let message = format!("{error}: the selector selects every {}", configured.kind.as_str());
        warnings.push(Finding::new(&SELECTOR_INVALID, path.clone().field("matchExpressions"), message));
    }

    if let Some(namespaces) = &configured.namespaces
        && namespaces.from == FromNamespaces::Selector
        && let Some(selector) = &namespaces.selector
        && let Err(error) = selector.validate()
    {
        let message = format!("{error}: the selector covers every namespace");
        warnings.push(Finding::new(&SELECTOR_INVALID, path.field("namespaces").field("selector"), message));
    }
    warnings
}

/// What the selectors of a policy select.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Selection {
    pub(super) targets: Vec<Target>,
    pub(super) warnings: Vec<Finding>,
}

/// Query: the labels of an object, or `None` if it does not exist. This is a query of its own so that editing anything
/// else in the object does not evaluate the selectors again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct LabelsOf {
    object: ObjectKey,
}

impl Query for LabelsOf {
    type Value = Option<BTreeMap<String, String>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        Some(view.object(&self.object)?.metadata().labels.clone().unwrap_or_default())
    }
}
