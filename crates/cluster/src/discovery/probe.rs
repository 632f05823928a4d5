//! Tests whether a kind is served and whether we may list it, by trying to list it. API discovery tells nothing about
//! permissions, and may be incomplete while the API server starts.

use crate::collection::Collection;
use crate::kinds::resource;
use crate::message::ReadError;
use crate::scope::NamespaceScope;
use kube::Client;
use portcullis_api::Kind;

/// Tests whether a kind can be listed, by listing at most one object.
///
/// If the controller watches only some namespaces, this tries those that are configured by name, until one does not deny the
/// request. If no namespace is configured by name, it succeeds without a request.
pub(super) async fn list_one(
    client: &Client,
    scope: &NamespaceScope,
    kind: Kind,
    version: &str,
) -> Result<(), ReadError> {
    if !scope.is_limited() || !kind.is_namespaced() {
        return list_one_in(client, None, kind, version).await;
    }

    let mut result = Ok(());
    for namespace in scope.names() {
        result = list_one_in(client, Some(namespace), kind, version).await;
        if !result.as_ref().is_err_and(ReadError::is_denied) {
            break;
        }
    }
    result
}

async fn list_one_in(
    client: &Client,
    namespace: Option<&str>,
    kind: Kind,
    version: &str,
) -> Result<(), ReadError> {
    let collection = Collection::new(client.clone(), namespace, &resource(kind, version));
    let (limit, continue_token) = (Some(1), None);
    collection.metadata_only().page(limit, continue_token).await.map(drop)
}
