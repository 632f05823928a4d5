//! Asks a kind's own endpoint whether it is served and may be listed.

use crate::collection::Collection;
use crate::kinds::resource;
use crate::message::ReadError;
use crate::scope::NamespaceScope;
use kube::Client;
use portcullis_api::Kind;

/// Tests whether a kind can be listed, by listing at most one object.
///
/// In a limited scope, tries the named namespaces in turn until one does not deny it. Succeeds if there is none to try.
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
    collection.metadata_only().page(Some(1), None).await.map(drop)
}
