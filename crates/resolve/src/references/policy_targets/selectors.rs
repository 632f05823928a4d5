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
    /// Its position in `targetSelectors`.
    index: usize,
    pub(super) kind: Kind,
    namespaces: AllowedNamespaces,
    labels: LabelSelector,
}

impl Selector {
    /// `None` if the policy cannot target the selected kind.
    pub(super) fn read(policy: &ObjectKey, index: usize, configured: &TargetSelector) -> Option<Selector> {
        let kind = policy.kind.intended_target(configured.group.as_str(), configured.kind.as_str());
        let kind = kind.filter(|kind| !super::is_backend(*kind))?;
        let namespaces = match &configured.namespaces {
            None => AllowedNamespaces::Namespace(Arc::clone(&policy.namespace)),
            Some(configured) => {
                match AllowedNamespaces::read(
                    &configured.from,
                    configured.selector.as_ref(),
                    &policy.namespace,
                ) {
                    // An invalid selector selects all namespaces, to fail closed. Other namespaces still need a
                    // ReferenceGrant.
                    AllowedNamespaces::Selected(selector) if selector.validate().is_err() => {
                        AllowedNamespaces::All
                    }
                    AllowedNamespaces::None => AllowedNamespaces::All,
                    allowed => allowed,
                }
            }
        };
        Some(Selector { policy: policy.clone(), index, kind, namespaces, labels: configured.labels() })
    }

    /// Whether it applies to a namespace.
    pub(super) fn covers(&self, view: &View<'_>, namespace: &Arc<str>) -> bool {
        self.namespaces.admits(view, namespace)
    }

    /// Whether it selects an object in a namespace that it [covers](Selector::covers). Invalid labels select everything.
    pub(super) fn selects(&self, view: &View<'_>, target: &ObjectKey) -> bool {
        self.matches_labels(view, target) && self.is_permitted(view, target)
    }

    fn matches_labels(&self, view: &View<'_>, target: &ObjectKey) -> bool {
        let labels = view.get(&LabelsOf { object: target.clone() });
        labels.as_ref().as_ref().is_some_and(|labels| self.labels.matches(labels).unwrap_or(true))
    }

    fn is_permitted(&self, view: &View<'_>, target: &ObjectKey) -> bool {
        let (from, kind) = (Referrer::of(&self.policy), target.kind);
        permits(view, &from, kind.group(), kind.as_str(), &target.namespace, &target.name)
    }

    /// Adds everything that it selects, and a warning if it misses what it was meant for.
    pub(super) fn select(&self, view: &View<'_>, selection: &mut Selection) {
        let mut keys = match &self.namespaces {
            AllowedNamespaces::Namespace(namespace) => view.in_namespace(self.kind, namespace),
            _ => view.all(self.kind),
        };
        keys.retain(|key| self.covers(view, &key.namespace) && self.matches_labels(view, key));
        let (permitted, denied): (Vec<_>, Vec<_>) =
            keys.into_iter().partition(|key| self.is_permitted(view, key));
        let path = || FieldPath::of("spec").field("targetSelectors").index(self.index);
        // These causes have no condition, so the policy's owner learns nothing about other namespaces.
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

/// The warnings about invalid requirements in one of a policy's `targetSelectors`.
pub(super) fn invalid_requirements(index: usize, configured: &TargetSelector) -> Vec<Finding> {
    let path = FieldPath::of("spec").field("targetSelectors").index(index);
    let mut warnings = Vec::new();
    if let Err(error) = configured.labels().validate() {
        let message = format!("{error}: the selector selects every {}", configured.kind.as_str());
        warnings.push(Finding::new(&SELECTOR_INVALID, path.clone().field("matchExpressions"), message));
    }
    let namespaces = configured.namespaces.as_ref().filter(|it| it.from == FromNamespaces::Selector);
    if let Some(Err(error)) = namespaces.and_then(|it| it.selector.as_ref()).map(LabelSelector::validate) {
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

/// Query: the labels of an object, so that other edits of it do not revisit all that a selector covers. `None` if it
/// does not exist.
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
