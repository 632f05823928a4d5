//! Confirms that a kind which is missing in API discovery is really absent.
//!
//! A starting API server responds to discovery before it has loaded the CRDs. If we believed it, we would drop all objects of
//! those kinds. So the first check is that the API server is ready.
//!
//! Behind a load balancer, the instance that says it is ready may not be the one that responded to discovery. So there is a second
//! check. We look for the kind's CRD, which every instance reads from etcd. If the kind was served until now, or if we may not
//! list CRDs, we also try to list the kind itself.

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
/// A 403 or 404 counts as ready. It means that our role or a proxy hides `/readyz`, so we have to rely on the other checks.
///
/// Call this only after the API server has responded to discovery. Before that, it may not have loaded its RBAC roles, and a 403
/// would just mean that it is starting.
pub(super) async fn check_readiness(client: &Client) -> Result<(), ReadError> {
    let mut request = Request::new(Vec::new());
    *request.uri_mut() = http::Uri::from_static("/readyz");
    let Err(error) = client.request_text(request).await else { return Ok(()) };

    let failure = ReadError::from(&error);
    match failure.code {
        Some(403 | 404) => Ok(()),
        // The message is replaced because the body lists all of the API server's checks.
        Some(_) => Err(ReadError { message: "the API server is not ready".to_owned(), ..failure }),
        None => Err(failure),
    }
}

impl Discovery {
    /// Succeeds if a kind that discovery does not list is really absent. The error says why that is in doubt. `readiness` is
    /// the result of `check_readiness`.
    pub(super) async fn confirm_absence(
        &self,
        kind: Kind,
        readiness: &Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        // For a kind that was already confirmed as absent, the API server need not be ready. Its CRD is still looked for.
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

        // A kind that was served until now must also be gone from its own endpoint.
        if let Some(version) = self.reported_version(kind) {
            return self.confirm_not_found(kind, version).await;
        }

        // If we may not list the CRDs, the only second check left is to try to list the kind in each version.
        if installed == InstalledCrds::Forbidden && !was_absent {
            for version in known_versions(kind) {
                // The API server checks permissions before it looks up the path. So a 403 does not suggest that the kind exists,
                // and we trust the discovery of a ready API server.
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
        // We list the CRD by its name, because our RBAC roles do not allow `get` on CRDs.
        let crds = Collection::new(self.client.clone(), None, &crds::resource());
        let matching = crds.named(&crds::name(kind, version)).list().await?;
        Ok(matching.iter().any(|crd| serves(crd, version)))
    }

    /// Succeeds if listing the kind in this version fails with 404.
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

/// Whether a CRD is going to be served in this version. A CRD whose names conflict with another CRD's is never served.
fn serves(crd: &RawObject, version: &str) -> bool {
    let Some(versions) = crd.content.pointer("/spec/versions").and_then(Value::as_array) else {
        return false;
    };
    let has_served_version =
        versions.iter().any(|item| has_field(item, "name", version) && has_field(item, "served", true));
    let is_rejected =
        has_condition(crd, "NamesAccepted", "False") && !has_condition(crd, "Established", "True");
    has_served_version && !is_rejected
}

fn has_condition(crd: &RawObject, condition_type: &str, status: &str) -> bool {
    let conditions = crd.status.as_ref().and_then(|crd_status| crd_status.get("conditions")?.as_array());
    let Some(conditions) = conditions else { return false };
    conditions.iter().any(|condition| {
        has_field(condition, "type", condition_type) && has_field(condition, "status", status)
    })
}

fn has_field(object: &Value, field: &str, expected: impl Into<Value>) -> bool {
    object.get(field) == Some(&expected.into())
}
