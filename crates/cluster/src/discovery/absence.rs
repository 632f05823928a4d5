//! Confirms that a kind which discovery lacks is really absent.
//!
//! The API server must be ready. Behind a load balancer, another instance may have responded to discovery, so there is a
//! second check: the kind's CRD, which every instance reads from etcd, or else the kind's own endpoint.

use super::crds::{self, InstalledCrds};
use super::{Discovery, known_versions, probe};
use crate::collection::Collection;
use crate::limits::READ_TIMEOUT;
use crate::message::ReadError;
use crate::raw::RawObject;
use http::Request;
use kube::Client;
use portcullis_api::Kind;
use serde_json::Value;
use tokio::time::timeout;

/// Fails if the API server says that it is not ready, or does not respond.
///
/// Call it only after it has responded to discovery. It has loaded its RBAC roles by then, so a denial means that a role or a
/// proxy hides the endpoint, and the other checks must do.
pub(super) async fn check_readiness(client: &Client) -> Result<(), ReadError> {
    let mut request = Request::new(Vec::new());
    *request.uri_mut() = http::Uri::from_static("/readyz");
    let Err(error) = client.request_text(request).await else { return Ok(()) };
    let failure = ReadError::from(&error);
    match failure.code {
        Some(403 | 404) => Ok(()),
        // The body lists all of its checks.
        Some(_) => Err(ReadError { message: "the API server is not ready".to_owned(), ..failure }),
        None => Err(failure),
    }
}

impl Discovery {
    /// Succeeds if a kind that discovery lacks is absent. The error says why that is in doubt.
    pub(super) async fn confirm_absence(
        &self,
        kind: Kind,
        readiness: &Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        let was_absent = self.was_absent(kind);
        if !was_absent {
            readiness.clone()?;
        }

        let installed = self.installed_crds().await?;
        for version in known_versions(kind).filter(|version| installed.has_crd_of(kind, version)) {
            if self.crd_serves(kind, version).await? {
                return Err(missing_in_discovery(kind));
            }
        }

        if let Some(version) = self.reported_version(kind) {
            return self.confirm_not_found(kind, version).await;
        }
        if installed == InstalledCrds::Forbidden && !was_absent {
            for version in known_versions(kind) {
                // Roles are checked before the path, so a denial says nothing against the ready API server.
                match self.confirm_not_found(kind, version).await {
                    Err(failure) if failure.is_forbidden() => {}
                    result => result?,
                }
            }
        }
        Ok(())
    }

    /// Waits for the first list of CRDs.
    async fn installed_crds(&self) -> Result<InstalledCrds, ReadError> {
        let mut crds = self.crds.clone();
        let listed = timeout(READ_TIMEOUT, crds.wait_for(|crds| *crds != InstalledCrds::Unknown)).await;
        match listed {
            Ok(Ok(installed)) => Ok(installed.clone()),
            _ => Err(ReadError::without_response("the CRDs are not listed yet")),
        }
    }

    /// Whether the CRD exists, and the API server is going to serve this version of it.
    async fn crd_serves(&self, kind: Kind, version: &str) -> Result<bool, ReadError> {
        // A list, because the roles do not allow `get`.
        let crds = Collection::new(self.client.clone(), None, &crds::resource());
        let found = crds.named(&crds::name(kind, version)).list().await?;
        Ok(found.iter().any(|crd| serves(crd, version)))
    }

    async fn confirm_not_found(&self, kind: Kind, version: &str) -> Result<(), ReadError> {
        match probe::list_one(&self.client, &self.scope, kind, version).await {
            Err(failure) if failure.is_not_found() => Ok(()),
            Err(failure) => Err(failure),
            Ok(()) => Err(missing_in_discovery(kind)),
        }
    }
}

fn missing_in_discovery(kind: Kind) -> ReadError {
    ReadError::with_status(404, format!("{kind} is installed, but missing in API discovery"))
}

/// A CRD whose names conflict with another's is never served.
fn serves(crd: &RawObject, version: &str) -> bool {
    let has = |item: &Value, field: &str, value: Value| item.get(field) == Some(&value);
    let versions = crd.content.pointer("/spec/versions").and_then(Value::as_array);
    let is_served = |item: &Value| has(item, "name", version.into()) && has(item, "served", true.into());
    let conditions = crd.status.as_ref().and_then(|status| status.get("conditions")?.as_array());
    let has_status = |name: &str, status: &str| {
        let mut all = conditions.into_iter().flatten();
        all.any(|item| has(item, "type", name.into()) && has(item, "status", status.into()))
    };
    let is_rejected = has_status("NamesAccepted", "False") && !has_status("Established", "True");
    versions.into_iter().flatten().any(is_served) && !is_rejected
}
