//! Finds and reads the ConfigMap with a Gateway's *host owners*: a list whose entries each reserve a hostname for some
//! namespaces. The Gateway names the ConfigMap in an annotation.
//!
//! A mistake in the list must not open a reserved host to everyone. So a host with an invalid entry is served only for
//! the Gateway's own namespace. If we cannot even tell which hosts were meant, the whole list is *closed*: the Gateway
//! then serves no other namespace at all.
use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::gateway::{Gateway, HOST_OWNERS_ANNOTATION};
use portcullis_api::spelling::nearest_within;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::HostPattern;

use super::syntax::{Entries, EntryError, MAX_LISTED_HOSTS, add_entries};
use crate::base::causes::{HOST_OWNERS_EMPTY, HOST_OWNERS_ENTRY_INVALID, HOST_OWNERS_UNUSABLE};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;

/// The most invalid entries that are reported. Further invalid entries still reserve their hosts.
const MAX_REPORTED_ENTRIES: usize = 16;
/// The most edits by which an annotation's key counts as a misspelling.
const MAX_TYPOS: usize = 4;

/// The host owners that one Gateway lists.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HostList {
    /// The Gateway's namespace. The list lets this namespace serve every host, whether or not an entry names it.
    namespace: Arc<str>,
    pub(super) entries: Entries,
    /// Whether an error may have kept a reserved host out of `entries`. The Gateway then serves only its own namespace.
    pub(super) is_closed: bool,
    /// The problems of the list, the most severe first.
    pub(crate) findings: Vec<Finding>,
}

impl HostList {
    /// The namespaces that may serve all of `hosts`. `None` if no entry covers them.
    pub(super) fn namespaces_of(&self, hosts: &HostPattern) -> Option<BTreeSet<Arc<str>>> {
        // `covering` goes from the most specific pattern to the least specific, so this finds the most specific entry.
        let entry = hosts.covering().find_map(|name| self.entries.get(&name))?;
        // An invalid entry lists no namespace, which leaves only the Gateway's own.
        let listed = entry.as_deref().into_iter().flatten();
        Some(listed.chain([&self.namespace]).cloned().collect())
    }

    /// Closes the list because of `problem`. Only the first such problem is reported.
    fn close(&mut self, problem: &str) {
        if !self.is_closed {
            let message = format!("{problem}; only namespace {} is served", self.namespace);
            self.findings.insert(0, Finding::new(&HOST_OWNERS_UNUSABLE, annotation_path(), message));
        }
        self.is_closed = true;
    }

    /// Adds the entries and the problems of the ConfigMap `key` to the list.
    fn read(&mut self, view: &View<'_>, key: &ObjectKey) {
        let Some(map) = view.config_map(key) else {
            self.close(&format!("{key} does not exist"));
            return;
        };

        // `kubectl` puts a file that is not UTF-8 into `binaryData`. We cannot read its entries, so hosts may be missing.
        if let Some(binary_data) = &map.binary_data
            && let Some(name) = binary_data.keys().next()
        {
            self.close(&format!("{key} has {name:?} in binaryData: save the file as UTF-8"));
        }

        for (name, text) in map.data.iter().flatten() {
            for (line, error) in add_entries(&mut self.entries, text) {
                let problem = format!("{key}, key {name:?}, line {line}: {error}");
                if error == EntryError::NoHostname {
                    self.close(&problem);
                } else if self.findings.len() < MAX_REPORTED_ENTRIES {
                    self.findings.push(Finding::new(&HOST_OWNERS_ENTRY_INVALID, annotation_path(), problem));
                }
            }
        }

        if self.entries.len() > MAX_LISTED_HOSTS {
            self.entries.clear();
            self.close(&format!("{key} lists more than {MAX_LISTED_HOSTS} hostnames"));
        }
        if self.entries.is_empty() && !self.is_closed {
            let message = format!("{key} has no entry, so no host is reserved");
            self.findings.push(Finding::new(&HOST_OWNERS_EMPTY, annotation_path(), message));
        }
    }
}

/// Query: the list of a Gateway. `None` if it has not opted in.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct HostListOf {
    pub(crate) gateway: ObjectKey,
}

impl Query for HostListOf {
    type Value = Option<Arc<HostList>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let gateway = view.gateway(&self.gateway)?;

        let config_map_key = match named_config_map(&gateway) {
            Some(config_map_key) => config_map_key,
            None => {
                // The Gateway has no annotation. If its class has none either, the Gateway has not opted in. If the class
                // has one, somebody meant to reserve hosts, so the misplaced annotation closes the list.
                let problem = annotation_on_class(view, &self.gateway, &gateway)?;
                Err(problem)
            }
        };

        let mut list = HostList {
            namespace: Arc::clone(&self.gateway.namespace),
            entries: Entries::new(),
            is_closed: false,
            findings: Vec::new(),
        };
        match config_map_key {
            Ok(key) => list.read(view, &key),
            Err(problem) => list.close(&problem),
        }
        Some(Arc::new(list))
    }
}

/// The ConfigMap that a Gateway's annotation names. `Err` if the annotation is invalid, misspelled or misplaced. `None`
/// if the Gateway has nothing that resembles the annotation.
fn named_config_map(gateway: &Gateway) -> Option<Result<ObjectKey, String>> {
    let annotations = gateway.metadata.annotations.as_ref();
    if annotations.is_some_and(|annotations| annotations.contains_key(HOST_OWNERS_ANNOTATION)) {
        let problem = || format!("{HOST_OWNERS_ANNOTATION} must name a ConfigMap in the Gateway's namespace");
        return Some(gateway.host_owners().ok_or_else(problem));
    }

    // Look for the annotation misspelled, or in a place where it has no effect.
    let metadata_maps = [annotations, gateway.metadata.labels.as_ref()].into_iter().flatten();
    let metadata_keys = metadata_maps.flat_map(|map| map.keys()).map(String::as_str);
    let infrastructure_annotations = gateway.spec.infrastructure.as_ref().map(|spec| &spec.annotations);
    let infrastructure_keys = infrastructure_annotations.into_iter().flat_map(|map| map.keys());
    let mut keys = metadata_keys.chain(infrastructure_keys.map(|key| &**key));
    let key = keys.find(|key| resembles_annotation(key))?;
    Some(Err(format!(
        "{key:?} has no effect there: the annotation is {HOST_OWNERS_ANNOTATION}, in metadata.annotations"
    )))
}

/// The error message, if the annotation is misplaced on the Gateway's class or on one of its IngressClasses.
fn annotation_on_class(view: &View<'_>, key: &ObjectKey, gateway: &Gateway) -> Option<String> {
    let gateway_class = ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.shared());
    let has_annotation = |class: &ObjectKey| {
        let annotations = view.object(class).and_then(|class| class.metadata().annotations.as_ref());
        annotations.is_some_and(|annotations| annotations.contains_key(HOST_OWNERS_ANNOTATION))
    };
    let ingress_classes = view.attached(Kind::IngressClass, key);
    let class = std::iter::once(gateway_class).chain(ingress_classes).find(has_annotation)?;
    Some(format!("{HOST_OWNERS_ANNOTATION} has no effect on {class}: it belongs on the Gateway"))
}

/// Whether `key` is the host owners annotation, possibly misspelled or without its prefix.
fn resembles_annotation(key: &str) -> bool {
    let is_without_prefix = HOST_OWNERS_ANNOTATION.split_once('/').is_some_and(|(_, name)| name == key);
    is_without_prefix || nearest_within(MAX_TYPOS, key, std::iter::once(HOST_OWNERS_ANNOTATION)).is_some()
}

fn annotation_path() -> FieldPath {
    FieldPath::of("metadata").field("annotations").key(HOST_OWNERS_ANNOTATION)
}
