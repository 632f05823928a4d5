//! API discovery: tracks which kinds the API server serves, and in which versions.
//!
//! The CRD watch in [`crds`] triggers a refresh, and the discovery API says what is served. A kind counts as
//! removed only when its own endpoint also returns 404, because a freshly started API server serves discovery
//! before it has loaded all CRDs.

mod crds;

use crate::backoff::Backoff;
use crate::kinds::{is_built_in, resource};
use crate::limits::{DISCOVERY_AFTER_CHANGE, DISCOVERY_INTERVAL, INITIAL_BACKOFF};
use crate::message::{ReadError, ServedKinds, WatcherMessage};
use crate::raw::RawObject;
use crate::scope::NamespaceScope;
use crate::watch;
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::core::discovery::v2::APIGroupDiscoveryList;
use kube::{Api, Client};
use portcullis_api::Kind;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::sync::mpsc::Sender;
use tokio::time::timeout;

/// Reports the served kinds and their CRDs' bundle versions, at the start and on every change. `refresh` triggers a
/// new discovery request.
pub(crate) async fn run(
    client: Client,
    scope: NamespaceScope,
    messages: Sender<WatcherMessage>,
    refresh: Arc<Notify>,
) {
    let crd_watch = crds::run(client.clone(), &messages, &refresh);
    tokio::join!(crd_watch, poll(client, &scope, &messages, &refresh));
}

/// Requests discovery periodically and on `refresh`. Reports a result if it is new or follows a failure.
async fn poll(client: Client, scope: &NamespaceScope, messages: &Sender<WatcherMessage>, refresh: &Notify) {
    let mut reported: Option<ServedKinds> = None;
    let mut has_failed = false;
    let mut backoff = Backoff::new(INITIAL_BACKOFF);
    // Discovery may lag behind a CRD change, so a refresh starts a series of requests with these delays.
    let mut delays_after_change = [].iter();
    loop {
        let mut failed = None;
        let message = match served(&client, scope, reported.as_ref()).await {
            Ok(current) => {
                backoff.reset();
                (has_failed || reported.as_ref() != Some(&current)).then(|| {
                    reported = Some(current.clone());
                    WatcherMessage::Served(current)
                })
            }
            Err(failure) => {
                failed = Some(failure.clone());
                Some(WatcherMessage::DiscoveryFailed(failure))
            }
        };
        has_failed = failed.is_some();
        if let Some(message) = message
            && messages.send(message).await.is_err()
        {
            return;
        }
        if let Some(failure) = failed {
            backoff.wait_after(&failure).await;
            continue;
        }
        let wait = delays_after_change.next().copied().unwrap_or(DISCOVERY_INTERVAL);
        if timeout(wait, refresh.notified()).await.is_ok() {
            delays_after_change = DISCOVERY_AFTER_CHANGE.iter();
            tokio::time::sleep(delays_after_change.next().copied().unwrap_or(Duration::ZERO)).await;
        }
    }
}

/// The kinds served now. A previously served kind is kept unless its removal is confirmed.
async fn served(
    client: &Client,
    scope: &NamespaceScope,
    previous: Option<&ServedKinds>,
) -> Result<ServedKinds, ReadError> {
    let document = client.list_api_groups_aggregated().await.map_err(|error| ReadError::from(&error))?;
    if document.items.is_empty() {
        let message =
            "the API server has no aggregated discovery (it needs Kubernetes 1.27 or later)".to_owned();
        return Err(ReadError { message, code: None });
    }
    let mut served = preferred_versions(&document);
    for kind in Kind::ALL.iter().copied() {
        if let Some(former) = kind.former()
            && !served.contains_key(&kind)
            && is_served(&document, kind, former.version)
            && is_permitted(client, scope, kind, former.version, previous).await?
        {
            served.insert(kind, former.version);
        }
    }
    for kind in [Kind::IngressClass, Kind::Ingress, Kind::InferencePool] {
        if let Some(version) = served.get(&kind).copied()
            && !is_permitted(client, scope, kind, version, previous).await?
        {
            served.remove(&kind);
        }
    }
    for (kind, version) in previous.into_iter().flatten() {
        if !served.contains_key(kind) && !is_removed(client, scope, *kind, version).await {
            served.insert(*kind, version);
        }
    }
    Ok(served)
}

/// Whether a kind may be listed that the roles of earlier releases do not allow. The controller must still start with them.
async fn is_permitted(
    client: &Client,
    scope: &NamespaceScope,
    kind: Kind,
    version: &str,
    previous: Option<&ServedKinds>,
) -> Result<bool, ReadError> {
    if previous.and_then(|previous| previous.get(&kind)).is_some_and(|watched| *watched == version) {
        return Ok(true);
    }
    // The releases that lack the other kinds had no limited scope.
    if scope.is_limited() && kind.is_namespaced() && kind != Kind::InferencePool {
        return Ok(true);
    }
    match probe_scope(client, scope, kind, version).await {
        Err(error) if error.is_forbidden() => {
            if previous.is_none() {
                let resource = resource(kind, version).plural;
                tracing::warn!(resource, error = %error.message, "the controller may not list this kind, so it is not read");
            }
            Ok(false)
        }
        result => result.map(|()| true),
    }
}

/// Whether the kind's endpoint returns 404.
async fn is_removed(client: &Client, scope: &NamespaceScope, kind: Kind, version: &str) -> bool {
    probe_scope(client, scope, kind, version).await.is_err_and(|error| error.is_not_found())
}

/// Lists one object: of the cluster, or in a limited scope of the first named namespace that allows it.
async fn probe_scope(
    client: &Client,
    scope: &NamespaceScope,
    kind: Kind,
    version: &str,
) -> Result<(), ReadError> {
    if !scope.is_limited() || !kind.is_namespaced() {
        return probe(client, None, kind, version).await;
    }
    let mut result = Ok(());
    for namespace in scope.names() {
        result = probe(client, Some(namespace), kind, version).await;
        if !result.as_ref().is_err_and(ReadError::is_denied) {
            break;
        }
    }
    result
}

/// Lists one object.
async fn probe(client: &Client, namespace: Option<&str>, kind: Kind, version: &str) -> Result<(), ReadError> {
    let api: Api<PartialObjectMeta<RawObject>> =
        watch::objects(client.clone(), namespace, &resource(kind, version));
    api.list(&ListParams::default().limit(1)).await.map(drop).map_err(|error| ReadError::from(&error))
}

/// Our preferred version of each kind, among those served.
fn preferred_versions(document: &APIGroupDiscoveryList) -> ServedKinds {
    let mut served = ServedKinds::new();
    for kind in Kind::ALL.iter().copied() {
        let preferred = kind.versions().iter().copied();
        let best = if is_built_in(kind) {
            preferred.into_iter().next()
        } else {
            preferred.into_iter().find(|version| is_served(document, kind, version))
        };
        served.extend(best.map(|version| (kind, version)));
    }
    served
}

fn is_served(document: &APIGroupDiscoveryList, kind: Kind, version: &str) -> bool {
    let names = resource(kind, version);
    let groups = document.items.iter().filter(|group| {
        group.metadata.as_ref().and_then(|metadata| metadata.name.as_deref()) == Some(&names.group)
    });
    let mut versions = groups.flat_map(|group| &group.versions);
    versions.any(|served| {
        served.version.as_deref() == Some(version)
            && served.resources.iter().any(|resource| resource.resource.as_deref() == Some(&names.plural))
    })
}
