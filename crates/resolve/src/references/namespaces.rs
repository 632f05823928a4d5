//! Decides whether a namespace is among those that a `from` and `selector` pair allows, as in a listener's
//! `allowedRoutes.namespaces` or a policy's `targetSelectors`.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::label_selector::LabelSelector;
use portcullis_api::listener::FromNamespaces;
use portcullis_api::{Kind, ObjectKey};

use crate::base::memo::Query;
use crate::base::view::View;

/// The label that every namespace has, with its name.
const NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// The namespaces from which objects may attach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AllowedNamespaces {
    All,
    Namespace(Arc<str>),
    Selected(LabelSelector),
    None,
}

impl AllowedNamespaces {
    /// Parses `from` and `selector`. The selector is ignored unless `from` is `Selector`. A missing or invalid selector
    /// selects nothing here. (For a policy's `targetSelectors`, the caller turns that into all namespaces.)
    pub(crate) fn read(
        from: &FromNamespaces,
        selector: Option<&LabelSelector>,
        own_namespace: &Arc<str>,
    ) -> AllowedNamespaces {
        match from {
            FromNamespaces::All => AllowedNamespaces::All,
            FromNamespaces::Same => AllowedNamespaces::Namespace(Arc::clone(own_namespace)),
            FromNamespaces::Selector => {
                selector.cloned().map_or(AllowedNamespaces::None, AllowedNamespaces::Selected)
            }
            FromNamespaces::None | FromNamespaces::Other(_) => AllowedNamespaces::None,
        }
    }

    pub(crate) fn admits(&self, view: &View<'_>, namespace: &Arc<str>) -> bool {
        match self {
            AllowedNamespaces::All => true,
            AllowedNamespaces::Namespace(only) => only == namespace,
            AllowedNamespaces::Selected(selector) => {
                let labels = view.get(&Labels { namespace: Arc::clone(namespace) });
                // An invalid selector selects nothing.
                selector.matches(&labels).unwrap_or(false)
            }
            AllowedNamespaces::None => false,
        }
    }
}

/// Why `from: Selector` selects nothing, if its selector is missing or invalid.
pub(crate) fn selector_error(from: &FromNamespaces, selector: Option<&LabelSelector>) -> Option<String> {
    match (from, selector) {
        (FromNamespaces::Selector, None) => {
            Some("from: Selector without a selector selects nothing".to_owned())
        }
        (FromNamespaces::Selector, Some(selector)) => {
            selector.validate().err().map(|error| error.to_string())
        }
        _ => None,
    }
}

/// Query: the labels of a namespace. A namespace without an object is treated as existing, with only its name
/// label.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Labels {
    namespace: Arc<str>,
}

impl Query for Labels {
    type Value = BTreeMap<String, String>;

    fn compute(&self, view: &View<'_>) -> BTreeMap<String, String> {
        let key = ObjectKey::new(Kind::Namespace, "", Arc::clone(&self.namespace));
        let object = view.namespace(&key);
        let mut labels = object.and_then(|object| object.metadata.labels.clone()).unwrap_or_default();
        labels.entry(NAME_LABEL.to_owned()).or_insert_with(|| self.namespace.to_string());
        labels
    }
}
