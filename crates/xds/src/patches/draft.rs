//! Applies the patches of one EnvoyPatchPolicy.
//!
//! A policy takes effect as a whole or not at all. So the resources that it changes are kept aside as JSON documents, in a
//! `Draft`, and are encoded only once all its patches have applied.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use portcullis_ads::{JsonError, Resource, ResourceType, Snapshot};
use portcullis_model::{Model, XdsPatch, XdsPatchSet};
use serde_json::Value;

use super::encoding::encode;
use super::targets::{PatchScope, PatchTarget};
use super::{PatchFailureKind, compressors, layout, rule_clusters};
use crate::patch_operation::{OperationError, PatchOperation};

/// Resources by type and name.
pub(super) type Resources = BTreeMap<(ResourceType, Arc<str>), Arc<Resource>>;

/// Why a policy's patches do not apply.
#[derive(Debug, thiserror::Error)]
pub(super) enum PatchError {
    #[error("no such resource: {0:?} {1}")]
    NotFound(ResourceType, Arc<str>),
    #[error("{0} is not a type that can be patched")]
    UnknownType(Arc<str>),
    #[error("spec.jsonPatches[{0}]: {1}")]
    Operation(usize, OperationError),
    #[error("{0:?} {1:?} cannot be added, because the name is empty or in use")]
    NameTaken(ResourceType, String),
    #[error("{0:?} {1} cannot be renamed")]
    Renamed(ResourceType, Arc<str>),
    #[error(transparent)]
    Json(#[from] JsonError),
}

impl PatchError {
    pub(super) fn kind(&self) -> PatchFailureKind {
        match self {
            PatchError::NotFound(..) => PatchFailureKind::ResourceMissing,
            _ => PatchFailureKind::Invalid,
        }
    }
}

/// The changes of one policy, on top of the unpatched snapshot and the changes of earlier policies.
pub(super) struct Draft<'d> {
    unpatched: &'d Snapshot,
    /// What earlier policies have changed.
    earlier: &'d Resources,
    /// The resources that this policy has changed or added so far, by type and name.
    documents: BTreeMap<(ResourceType, Arc<str>), Value>,
}

impl<'d> Draft<'d> {
    pub(super) fn new(unpatched: &'d Snapshot, earlier: &'d Resources) -> Draft<'d> {
        Draft { unpatched, earlier, documents: BTreeMap::new() }
    }

    /// Applies a policy's patches, and returns the resources that they change or add.
    pub(super) fn apply(mut self, set: &XdsPatchSet, model: &Model) -> Result<Resources, PatchError> {
        let scope = PatchScope::new(set, model);
        for (index, patch) in set.patches.iter().enumerate() {
            self.apply_patch(index, patch, &scope)?;
        }

        let mut resources = Resources::new();
        for ((kind, name), mut document) in self.documents {
            if resource_name(kind, &document) != &*name {
                return Err(PatchError::Renamed(kind, name));
            }
            compressors::prefer_patched_media_types(&mut document);
            let body = encode(kind, &name, &document)?;
            let mut resource = Resource::encoded(kind, Arc::clone(&name), body, vec![set.origin.clone()]);
            resource.is_patched = true;
            resources.insert((kind, name), Arc::new(resource));
        }
        Ok(resources)
    }

    /// Applies the patch at `index` of a policy. The resource name in a patch may stand for several of our resources, and the
    /// patch is applied to each.
    fn apply_patch(
        &mut self,
        index: usize,
        patch: &XdsPatch,
        scope: &PatchScope<'_>,
    ) -> Result<(), PatchError> {
        let Some(kind) = ResourceType::ENVOY.into_iter().find(|kind| kind.url() == &*patch.type_url) else {
            return Err(PatchError::UnknownType(Arc::clone(&patch.type_url)));
        };
        let operation_error = |error| PatchError::Operation(index, error);
        let operation: PatchOperation =
            serde_json::from_str(&patch.operation).map_err(|error| operation_error(error.into()))?;
        if let Some(document) = operation.added_document() {
            return self.add(kind, document.clone());
        }

        // A patch may use our own name for a resource. Any other name is taken to be Envoy Gateway's.
        let targets = if self.contains(kind, &patch.name) {
            vec![PatchTarget::Whole(Arc::clone(&patch.name))]
        } else if kind == ResourceType::Cluster {
            rule_clusters::targets(self, scope, &patch.name)?
        } else {
            scope.targets(kind, &patch.name)
        };
        if targets.is_empty() {
            return Err(PatchError::NotFound(kind, Arc::clone(&patch.name)));
        }

        // Envoy Gateway has compressors in its listeners, and we have them in route tables.
        if let Some(PatchTarget::Listener { .. }) = targets.first()
            && let Some(table_operations) = compressors::for_route_table(&operation)
        {
            return compressors::apply(self, scope, &patch.name, index, &table_operations);
        }
        for target in &targets {
            let document = self.document(kind, target.name())?;
            layout::edit(target, document, |view| operation.apply(view)).map_err(operation_error)?;
        }
        Ok(())
    }

    /// Adds a new resource. Fails if its name is empty or in use.
    pub(super) fn add(&mut self, kind: ResourceType, document: Value) -> Result<(), PatchError> {
        let name: Arc<str> = resource_name(kind, &document).into();
        if name.is_empty() || self.contains(kind, &name) {
            return Err(PatchError::NameTaken(kind, name.to_string()));
        }
        self.documents.insert((kind, name), document);
        Ok(())
    }

    pub(super) fn contains(&self, kind: ResourceType, name: &Arc<str>) -> bool {
        self.documents.contains_key(&(kind, Arc::clone(name))) || self.resource(kind, name).is_ok()
    }

    /// The JSON of a resource, for changing it. From now on the resource counts as changed by this policy.
    pub(super) fn document(&mut self, kind: ResourceType, name: &Arc<str>) -> Result<&mut Value, PatchError> {
        let resource = self.resource(kind, name);
        Ok(match self.documents.entry((kind, Arc::clone(name))) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(resource?.json_with_keys()?),
        })
    }

    /// A copy of a resource's JSON. The resource itself does not count as changed.
    pub(super) fn copy(&self, kind: ResourceType, name: &Arc<str>) -> Result<Value, PatchError> {
        match self.documents.get(&(kind, Arc::clone(name))) {
            Some(document) => Ok(document.clone()),
            None => Ok(self.resource(kind, name)?.json_with_keys()?),
        }
    }

    /// A resource as it was before this policy.
    fn resource(&self, kind: ResourceType, name: &Arc<str>) -> Result<&'d Arc<Resource>, PatchError> {
        let resource = self.earlier.get(&(kind, Arc::clone(name))).or_else(|| self.unpatched.get(kind, name));
        resource.ok_or_else(|| PatchError::NotFound(kind, Arc::clone(name)))
    }
}

/// The name in a resource's JSON. Empty if it has none.
fn resource_name(kind: ResourceType, document: &Value) -> &str {
    let fields: &[&str] =
        if kind == ResourceType::Endpoints { &["cluster_name", "clusterName"] } else { &["name"] };
    fields.iter().find_map(|field| document.get(field)?.as_str()).unwrap_or_default()
}
