//! Reads the Secrets and ConfigMaps that a SecurityPolicy or EnvoyExtensionPolicy refers to.
//!
//! The ReferenceGrant is checked before the object is read. Otherwise the error would tell a user without a grant whether
//! an object exists in another namespace. A method that returns `None` has reported why.

use portcullis_api::kind::canonical_group;
use portcullis_api::names::{Namespace, ObjectName};
use portcullis_api::references::{LocalObjectKeyRef, LocalObjectRef, SecretObjectRef};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::Origin;

use super::PolicyContext;
use crate::base::origin::{namespace_or, origin};
use crate::references::grants::{Referrer, permits};
use crate::references::object_data::{self, ObjectData, missing_key};

const SECRET_OR_CONFIG_MAP: &[Kind] = &[Kind::Secret, Kind::ConfigMap];

impl PolicyContext<'_> {
    /// The Secret that a reference names, if the policy may read it.
    pub(crate) fn permitted_secret(
        &mut self,
        path: &FieldPath,
        reference: &SecretObjectRef,
    ) -> Option<ObjectKey> {
        self.permitted_object(path, reference, &[Kind::Secret])
    }

    /// All values of a Secret.
    pub(crate) fn secret(&mut self, path: &FieldPath, reference: &SecretObjectRef) -> Option<ObjectData> {
        let object = self.permitted_secret(path, reference)?;
        object_data::read(self, path, &object)
    }

    /// The value of a key of a Secret, which must not be empty.
    pub(crate) fn secret_value(
        &mut self,
        path: &FieldPath,
        reference: &SecretObjectRef,
        key: &str,
    ) -> Option<Vec<u8>> {
        let object = self.permitted_secret(path, reference)?;
        object_data::value(self, path, &object, key)
    }

    /// All values of a Secret or ConfigMap.
    pub(crate) fn object_data(
        &mut self,
        path: &FieldPath,
        reference: &SecretObjectRef,
    ) -> Option<ObjectData> {
        let object = self.permitted_object(path, reference, SECRET_OR_CONFIG_MAP)?;
        object_data::read(self, path, &object)
    }

    /// The text under `key` in a ConfigMap. If the ConfigMap lacks that key, the text under its first key.
    pub(crate) fn config_map_text(
        &mut self,
        path: &FieldPath,
        reference: &LocalObjectRef,
        key: &str,
    ) -> Option<String> {
        let LocalObjectRef { group, kind, name } = reference.clone();
        let reference = SecretObjectRef { group, kind, name, namespace: None };
        let object = self.permitted_object(path, &reference, &[Kind::ConfigMap])?;
        let mut data = object_data::read(self, path, &object)?;

        let value = data.remove(key).or_else(|| data.into_values().next());
        let text = value.and_then(|value| String::from_utf8(value).ok());
        if text.is_none() {
            return missing_key(self, path, &object, key);
        }
        text
    }

    /// The value of a key of a Secret or ConfigMap, to be sent to the external authorization service.
    pub(crate) fn key_value(&mut self, path: &FieldPath, reference: &LocalObjectKeyRef) -> Option<Vec<u8>> {
        let LocalObjectKeyRef { group, kind, name, key } = reference.clone();
        let reference = SecretObjectRef { group, kind, name, namespace: None };
        let object = self.permitted_object(path, &reference, SECRET_OR_CONFIG_MAP)?;

        // A policy can inherit this reference from its parent, and replace the service with one of its own. Its service
        // would then be sent the parent's Secret. So the policy that chooses the service must be allowed to read the
        // Secret too.
        if object.kind == Kind::Secret {
            let service_author = self.author(&FieldPath::of("spec").field("extAuth"));
            self.require_grant(path, &service_author, &object)?;
        }

        let mut data = object_data::read(self, path, &object)?;
        match data.remove(&*key) {
            Some(value) => Some(value),
            None => missing_key(self, path, &object, &key),
        }
    }

    /// The Secret that the reference at `path` names, whether or not it may be read.
    pub(crate) fn secret_origin(
        &self,
        path: &FieldPath,
        namespace: Option<&Namespace>,
        name: &ObjectName,
    ) -> Origin {
        let namespace = namespace_or(namespace, &self.author(path).namespace);
        origin(&ObjectKey::new(Kind::Secret, namespace, name.shared()))
    }

    /// The object that a reference names, if it has one of these kinds and the policy may read it.
    fn permitted_object(
        &mut self,
        path: &FieldPath,
        reference: &SecretObjectRef,
        kinds: &[Kind],
    ) -> Option<ObjectKey> {
        let kind = Kind::of(canonical_group(reference.group.as_str()), reference.kind.as_str());
        let Some(kind) = kind.filter(|kind| kinds.contains(kind)) else {
            let names: Vec<&str> = kinds.iter().map(|kind| kind.as_str()).collect();
            return self.invalid(path, format_args!("must refer to a {}", names.join(" or ")));
        };

        let author = self.author(path);
        let namespace = namespace_or(reference.namespace.as_ref(), &author.namespace);
        let object = ObjectKey::new(kind, namespace, reference.name.shared());
        self.require_grant(path, &author, &object)?;
        Some(object)
    }

    /// Reports an error and returns `None` unless `policy` may refer to `object`, a Secret or ConfigMap.
    fn require_grant(&mut self, path: &FieldPath, policy: &ObjectKey, object: &ObjectKey) -> Option<()> {
        let core_group = "";
        let referrer = Referrer::from_key(policy);
        if permits(self.view, &referrer, core_group, object.kind.as_str(), &object.namespace, &object.name) {
            return Some(());
        }

        self.not_permitted(path, object, &object.namespace)
    }
}
