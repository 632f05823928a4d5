//! Finds and reads the ConfigMap with a Gateway's host owners.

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

/// The most invalid entries that are reported. The others close their hosts all the same.
const MAX_REPORTED_ENTRIES: usize = 16;
/// The most edits by which an annotation's key counts as a misspelling.
const MAX_TYPOS: usize = 4;

/// What one Gateway lists.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HostList {
    /// The Gateway's namespace, which may serve every host.
    namespace: Arc<str>,
    pub(super) entries: Entries,
    /// Whether a host may be missing from `entries`. The Gateway then serves no other namespace.
    pub(super) is_closed: bool,
    /// The most severe first.
    pub(crate) findings: Vec<Finding>,
}

impl HostList {
    /// The namespaces that may serve all of `hosts`. `None` if no entry covers them.
    pub(super) fn namespaces_of(&self, hosts: &HostPattern) -> Option<BTreeSet<Arc<str>>> {
        let entry = hosts.covering().find_map(|name| self.entries.get(&name))?;
        let listed = entry.iter().flat_map(|namespaces| namespaces.iter());
        Some(listed.chain([&self.namespace]).cloned().collect())
    }

    fn close(&mut self, problem: &str) {
        if !self.is_closed {
            let message = format!("{problem}; only namespace {} is served", self.namespace);
            self.findings.insert(0, Finding::new(&HOST_OWNERS_UNUSABLE, annotation_path(), message));
        }
        self.is_closed = true;
    }

    fn read(&mut self, view: &View<'_>, key: &ObjectKey) {
        let Some(map) = view.config_map(key) else { return self.close(&format!("{key} does not exist")) };
        if let Some(name) = map.binary_data.iter().flat_map(|data| data.keys()).next() {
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
        let reference = config_map(&gateway).or_else(|| on_class(view, &self.gateway, &gateway).map(Err))?;
        let mut list = HostList {
            namespace: Arc::clone(&self.gateway.namespace),
            entries: Entries::new(),
            is_closed: false,
            findings: Vec::new(),
        };
        match reference {
            Ok(key) => list.read(view, &key),
            Err(problem) => list.close(&problem),
        }
        Some(Arc::new(list))
    }
}

/// The ConfigMap that a Gateway names, or what is wrong with its attempt to name one. `None` if it makes none.
fn config_map(gateway: &Gateway) -> Option<Result<ObjectKey, String>> {
    let annotations = gateway.metadata.annotations.as_ref();
    if annotations.is_some_and(|annotations| annotations.contains_key(HOST_OWNERS_ANNOTATION)) {
        let problem = || format!("{HOST_OWNERS_ANNOTATION} must name a ConfigMap in the Gateway's namespace");
        return Some(gateway.host_owners().ok_or_else(problem));
    }
    let in_metadata = [annotations, gateway.metadata.labels.as_ref()].into_iter().flatten();
    let in_metadata = in_metadata.flat_map(|map| map.keys()).map(String::as_str);
    let for_infrastructure = gateway.spec.infrastructure.iter().flat_map(|spec| spec.annotations.keys());
    let mut keys = in_metadata.chain(for_infrastructure.map(|key| &**key));
    let key = keys.find(|key| is_meant_as_annotation(key))?;
    Some(Err(format!(
        "{key:?} has no effect there: the annotation is {HOST_OWNERS_ANNOTATION}, in metadata.annotations"
    )))
}

/// The problem, if the annotation is on the Gateway's class or on one of its IngressClasses.
fn on_class(view: &View<'_>, key: &ObjectKey, gateway: &Gateway) -> Option<String> {
    let class = ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.shared());
    let has_annotation = |class: &ObjectKey| {
        let annotations = view.object(class).and_then(|class| class.metadata().annotations.as_ref());
        annotations.is_some_and(|annotations| annotations.contains_key(HOST_OWNERS_ANNOTATION))
    };
    let class = std::iter::once(class).chain(view.attached(Kind::IngressClass, key)).find(has_annotation)?;
    Some(format!("{HOST_OWNERS_ANNOTATION} has no effect on {class}: it belongs on the Gateway"))
}

fn is_meant_as_annotation(key: &str) -> bool {
    let is_without_prefix = HOST_OWNERS_ANNOTATION.split_once('/').is_some_and(|(_, name)| name == key);
    is_without_prefix || nearest_within(MAX_TYPOS, key, std::iter::once(HOST_OWNERS_ANNOTATION)).is_some()
}

fn annotation_path() -> FieldPath {
    FieldPath::of("metadata").field("annotations").key(HOST_OWNERS_ANNOTATION)
}
