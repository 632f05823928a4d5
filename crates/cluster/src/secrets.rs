//! [`ManagedSecret`]: reads, watches and writes a Secret that Portcullis itself maintains, such as the certificates of its proxies.
//!
//! Every replica of the controller can watch such a Secret, so that they all share its content. The leader maintains it.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::Client;
use kube::core::{ApiResource, ObjectMeta};
use portcullis_fleet::cluster::{FLEET, MANAGED_BY};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::watch::Receiver;

use crate::adoption::{confirm_owner, controller};
use crate::collection::Collection;
use crate::requests::{self, ApiError};
use crate::watch;

/// A Secret as stored by the API server.
#[derive(Clone, Debug, PartialEq)]
pub struct ObservedSecret {
    object: Secret,
}

impl ObservedSecret {
    /// The Secret's data, by key.
    #[must_use]
    pub fn data(&self) -> BTreeMap<String, Vec<u8>> {
        let data = self.object.data.iter().flatten();
        data.map(|(name, value)| (name.clone(), value.0.clone())).collect()
    }
}

/// A handle for reading, watching and writing one Secret.
#[derive(Clone)]
pub struct ManagedSecret {
    client: Client,
    /// The metadata that the Secret is created with.
    metadata: ObjectMeta,
    /// The type that the Secret is created with. `None` for `Opaque`.
    secret_type: Option<&'static str>,
}

impl ManagedSecret {
    /// The Secret with this name.
    #[must_use]
    pub fn new(client: Client, namespace: &str, name: &str) -> ManagedSecret {
        let metadata = ObjectMeta {
            name: Some(name.to_owned()),
            namespace: Some(namespace.to_owned()),
            ..ObjectMeta::default()
        };
        ManagedSecret { client, metadata, secret_type: None }
    }

    /// The Secret with this name, which is created with the type `kubernetes.io/tls`.
    #[must_use]
    pub fn tls(client: Client, namespace: &str, name: &str) -> ManagedSecret {
        ManagedSecret { secret_type: Some("kubernetes.io/tls"), ..Self::new(client, namespace, name) }
    }

    /// A Secret that another object owns, and that is garbage-collected with it.
    ///
    /// # Errors
    /// If `metadata` is not valid object metadata.
    pub fn owned(client: Client, metadata: &Value) -> Result<ManagedSecret, serde_json::Error> {
        let metadata = ObjectMeta::deserialize(metadata)?;
        Ok(ManagedSecret { client, metadata, secret_type: None })
    }

    fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    fn collection_path(&self) -> String {
        format!("/api/v1/namespaces/{}/secrets", self.namespace())
    }

    fn path(&self) -> String {
        format!("{}/{}", self.collection_path(), self.name())
    }

    async fn replace(&self, object: &Secret) -> Result<(), ApiError> {
        requests::put::<Value>(&self.client, &self.path(), &requests::to_json(object)?).await.map(drop)
    }

    async fn create(&self, object: &Secret) -> Result<(), ApiError> {
        let object = requests::to_json(object)?;
        requests::post::<Value>(&self.client, &self.collection_path(), &object).await.map(drop)
    }

    /// Reads the Secret once. `None` if it does not exist.
    ///
    /// # Errors
    /// A one-line cause, if the read fails or the Secret belongs to another owner.
    pub async fn read(&self) -> Result<Option<ObservedSecret>, String> {
        let object = match requests::get::<Secret>(&self.client, &self.path()).await {
            Ok(object) => object,
            Err(ApiError::NotFound) => return Ok(None),
            Err(error) => return Err(error.to_string()),
        };

        let expects_owner = !self.owners().is_empty();
        if expects_owner && !self.has_our_owner(&object) && !self.is_restored(&object) {
            return Err("a Secret with this name belongs to another owner".to_owned());
        }
        Ok(Some(ObservedSecret { object }))
    }

    /// Whether a live Secret has one of the owners that we would create it with.
    fn has_our_owner(&self, object: &Secret) -> bool {
        let live_owners = object.metadata.owner_references.as_deref().unwrap_or_default();
        live_owners.iter().any(|live| self.owners().iter().any(|ours| ours.uid == live.uid))
    }

    /// Whether a live Secret looks as if it was restored from a backup, which drops owner references.
    ///
    /// That is the case if it has no controlling owner, but has the labels that we would give it: `managed-by`, and the label that names
    /// its fleet (the proxy pods of one Gateway or GatewayClass).
    fn is_restored(&self, object: &Secret) -> bool {
        let has_our_label = |name: &str| {
            let our_value = label(&self.metadata, name);
            our_value.is_some() && label(&object.metadata, name) == our_value
        };
        controller(&object.metadata).is_none() && has_our_label(MANAGED_BY.0) && has_our_label(FLEET)
    }

    /// If the Secret was restored from a backup without its owner reference, sets the owner again. Otherwise does nothing.
    ///
    /// # Errors
    /// A one-line cause, if the write fails. If the cluster runs the admission plugin `OwnerReferencesPermissionEnforcement`, setting an
    /// owner needs the permission to delete the Secret.
    pub async fn adopt(&self, observed: &ObservedSecret) -> Result<(), String> {
        let Some(owner) = controller(&self.metadata) else { return Ok(()) };
        if !self.is_restored(&observed.object) {
            return Ok(());
        }
        confirm_owner(&self.client, self.namespace(), owner).await.map_err(|error| error.to_string())?;

        let mut object = observed.object.clone();
        object.metadata.owner_references.get_or_insert_default().push(owner.clone());
        self.replace(&object).await.map_err(|error| error.to_string())
    }

    fn owners(&self) -> &[OwnerReference] {
        self.metadata.owner_references.as_deref().unwrap_or_default()
    }

    /// Watches the Secret on the current runtime until the receiver is dropped. The outer `Option` is `None` until the
    /// API server has responded; the inner one is `None` if the Secret does not exist.
    #[must_use]
    pub fn watch(&self) -> Receiver<Option<Option<ObservedSecret>>> {
        let namespace = self.namespace();
        let secrets =
            Collection::new(self.client.clone(), Some(namespace), &ApiResource::erase::<Secret>(&()));
        let subject = format!("Secret {namespace}/{}", self.name());
        watch::single_object(secrets, self.name(), subject, |secret| {
            secret.map(|object| ObservedSecret { object })
        })
    }

    /// Writes the data, unless the Secret has changed since `observed` was read. If `observed` is `None`, creates the Secret.
    ///
    /// # Errors
    /// A one-line cause, if the write fails.
    pub async fn write(
        &self,
        observed: Option<&ObservedSecret>,
        data: &BTreeMap<&'static str, String>,
    ) -> Result<(), String> {
        let to_entry =
            |(name, text): (&&str, &String)| ((*name).to_owned(), ByteString(text.clone().into_bytes()));
        let data = Some(data.iter().map(to_entry).collect());

        let written = match observed {
            Some(observed) => {
                let object = Secret { data, ..observed.object.clone() };
                self.replace(&object).await
            }
            None => {
                let type_ = self.secret_type.map(str::to_owned);
                let object = Secret { metadata: self.metadata.clone(), type_, data, ..Secret::default() };
                self.create(&object).await
            }
        };
        written.map_err(|error| error.to_string())
    }
}

fn label<'a>(metadata: &'a ObjectMeta, name: &str) -> Option<&'a String> {
    metadata.labels.as_ref()?.get(name)
}
