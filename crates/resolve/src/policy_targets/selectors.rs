//! Selects a policy's targets by label.
//!
//! Source: Envoy Gateway's `TargetSelector` field documentation.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::label_selector::LabelSelector;
use portcullis_api::policy::TargetSelector;
use portcullis_api::{Kind, ObjectKey};

use super::Target;
use crate::grants::{Referrer, permits};
use crate::memo::Query;
use crate::namespaces::AllowedNamespaces;
use crate::view::View;

/// One of a policy's `targetSelectors`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Selector {
    policy: ObjectKey,
    pub(super) kind: Kind,
    namespaces: AllowedNamespaces,
    labels: LabelSelector,
}

impl Selector {
    /// `None` if the policy cannot target the selected kind.
    pub(super) fn read(policy: &ObjectKey, configured: &TargetSelector) -> Option<Selector> {
        let kind = policy.kind.intended_target(configured.group.as_str(), configured.kind.as_str())?;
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
        Some(Selector { policy: policy.clone(), kind, namespaces, labels: configured.labels() })
    }

    /// Whether it applies to a namespace.
    pub(super) fn covers(&self, view: &View<'_>, namespace: &Arc<str>) -> bool {
        self.namespaces.admits(view, namespace)
    }

    /// Whether it selects an object in a namespace that it [covers](Selector::covers). Invalid labels select everything.
    pub(super) fn selects(&self, view: &View<'_>, target: &ObjectKey) -> bool {
        let labels = view.get(&LabelsOf { object: target.clone() });
        let Some(labels) = labels.as_ref() else { return false };
        let (from, kind) = (Referrer::of(&self.policy), target.kind);
        self.labels.matches(labels).unwrap_or(true)
            && permits(view, &from, kind.group(), kind.as_str(), &target.namespace, &target.name)
    }

    /// Everything that it selects.
    pub(super) fn targets(&self, view: &View<'_>) -> Vec<Target> {
        let mut keys = match &self.namespaces {
            AllowedNamespaces::Namespace(namespace) => view.in_namespace(self.kind, namespace),
            _ => view.all(self.kind),
        };
        keys.retain(|key| self.covers(view, &key.namespace) && self.selects(view, key));
        keys.into_iter().map(|object| Target { object, section: None }).collect()
    }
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
