//! Watches each Secret and ConfigMap that a pod references individually, as the kubelet does.

use std::{collections::BTreeSet, sync::Arc};

use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api, Client,
    runtime::{WatchStreamExt, watcher},
};
use tokio::sync::watch::Sender;

use super::{Entries, Inputs, Source};

/// Keeps the inputs up to date until dropped.
pub(crate) async fn watch(
    client: Client,
    namespace: &str,
    sources: BTreeSet<Source>,
    inputs: Sender<Inputs>,
) {
    let streams = sources.into_iter().map(|source| match &source {
        Source::Secret(name) => {
            let api: Api<Secret> = Api::namespaced(client.clone(), namespace);
            let objects = watcher::watch_object(api, name).default_backoff();
            objects
                .map(move |object| (source.clone(), object.map(|object| object.map(secret_entries))))
                .boxed()
        }
        Source::ConfigMap(name) => {
            let api: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
            let objects = watcher::watch_object(api, name).default_backoff();
            objects
                .map(move |object| (source.clone(), object.map(|object| object.map(config_map_entries))))
                .boxed()
        }
    });
    let mut changes = stream::select_all(streams);
    while let Some((source, change)) = changes.next().await {
        match change {
            Ok(entries) => inputs.send_modify(|inputs| {
                inputs.sources.insert(source, entries.map(Arc::new));
            }),
            Err(error) => tracing::debug!(namespace, %source, %error, "watch failed; retrying"),
        }
    }
    std::future::pending::<()>().await; // the pod references nothing
}

fn secret_entries(secret: Secret) -> Entries {
    secret.data.into_iter().flatten().map(|(key, value)| (key, value.0)).collect()
}

fn config_map_entries(map: ConfigMap) -> Entries {
    let binary = map.binary_data.into_iter().flatten().map(|(key, value)| (key, value.0));
    map.data.into_iter().flatten().map(|(key, value)| (key, value.into_bytes())).chain(binary).collect()
}
