//! Reads the objects of a Kubernetes cluster once, so that a command can inspect them as it would inspect files.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::Kind;
use portcullis_api::admission::admit;
use portcullis_cluster::addresses::status_addresses;
use portcullis_cluster::{
    Batch, ClusterWatcher, ConnectOptions, Observation, ProblemSubject, ReadProblem, WatchOptions,
};
use portcullis_controller_core::{FatalError, Installation, bootstrap, connect, runtime};
use portcullis_files::SourceMap;
use portcullis_model::UpstreamScope;
use portcullis_resolve::{ENVOY_CONTROLLER, Engine, NATIVE_CONTROLLER, Placement, Source};
use portcullis_store::{Change, Report, Store, each_target};
use tokio::time::timeout;

use super::{Offline, ServingOptions, resolve, selects_envoy};

/// How long the initial sync may take.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

/// A cluster, and which of the Portcullis installations in it to inspect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClusterSource {
    /// The cluster to connect to.
    pub access: ConnectOptions,
    /// The `controllerName`s that the installation serves besides its own.
    pub controller_names: Vec<Arc<str>>,
    /// The installation.
    pub installation: Installation,
    /// Whether the installation runs Envoy. This is only used if the installation has a custom controller name. With
    /// the built-in controller names, the GatewayClasses show which proxy is used.
    pub envoy: bool,
}

impl ClusterSource {
    /// The view of an installation that has the built-in controller names, and also serves `controller_names`.
    #[must_use]
    pub fn new(access: &ConnectOptions, controller_names: &[Arc<str>]) -> Self {
        Self {
            access: access.clone(),
            controller_names: controller_names.to_vec(),
            installation: Installation::default(),
            envoy: false,
        }
    }

    /// The settings with which to resolve the cluster's objects, for the native proxy or for Envoy.
    /// `Placement::Machine` (all ports on one proxy, instead of a fleet of proxies for each Gateway) is used for Envoy
    /// too, so that a request can be looked up by the address of its Gateway.
    fn engine(&self, store: &Store) -> Engine {
        // The controller's `--allow-backend` option is not known here, so its default is assumed.
        let scope = UpstreamScope::Network { allowed: [].into(), unix: false };
        let own_name = self.installation.own_controller_name.as_ref();
        let is_envoy = if own_name.is_some() { self.envoy } else { selects_envoy(store) };

        let engine = if is_envoy {
            Engine {
                source: Source::Cluster(vec![NATIVE_CONTROLLER.into(), ENVOY_CONTROLLER.into()]),
                placement: Placement::Machine,
                ..bootstrap::with_validation(Engine::envoy_fleets(scope))
            }
        } else {
            Engine::native_in_cluster(scope)
        };
        engine.with_own_controller_name(own_name).with_controller_names(&self.controller_names)
    }
}

/// Reads a cluster once.
pub(super) fn read(source: &ClusterSource, options: ServingOptions) -> Result<Offline, FatalError> {
    let batch = runtime()?.block_on(initial_sync(source))?;
    let mut store = Store::new();
    store.apply(batch.changes);
    store.apply(batch.seen.iter().filter_map(allocated_addresses));
    let resolver = resolve(source.engine(&store), options, &mut store);
    Ok(Offline { store, sources: SourceMap::default(), admission: Vec::new(), resolver })
}

/// Reads these ConfigMaps into the store, and also the ConfigMaps that they refer to.
pub(super) fn add_config_maps(
    access: &ConnectOptions,
    mut keys: Vec<portcullis_api::ObjectKey>,
    store: &mut Store,
) -> Result<(), FatalError> {
    runtime()?.block_on(async {
        let client = connect(access).await?;
        while let Some(key) = keys.pop() {
            if !store.is_watched(&key.namespace) {
                continue;
            }

            let manifest = portcullis_cluster::read_config_map(&client, &key)
                .await
                .map_err(|error| FatalError::new(format!("cannot read {key}: {error}")))?;
            // Skip a ConfigMap that the store already has. That also ends a cycle of references.
            if store.get(&key).is_some() {
                continue;
            }
            if let Some(object) = manifest.and_then(|manifest| admit(manifest).object) {
                each_target(&object, &mut |target| keys.push(target));
                store.apply([Change::Put(object)]);
            }
        }
        Ok(())
    })
}

/// Waits for the initial sync. On a timeout, the error lists the read problems.
async fn initial_sync(source: &ClusterSource) -> Result<Batch, FatalError> {
    let client = connect(&source.access).await?;
    let mut watcher =
        ClusterWatcher::spawn(client, WatchOptions::default().scope(source.installation.namespaces.clone()))
            .for_snapshot();

    // The read problems that have not been resolved yet. The watcher reports the end of a problem with no message.
    let mut problems: BTreeMap<ProblemSubject, String> = BTreeMap::new();
    let synced = async {
        loop {
            let batch = watcher.next().await;
            for ReadProblem { subject, message } in &batch.problems {
                match message {
                    Some(message) => problems.insert(subject.clone(), message.clone()),
                    None => problems.remove(subject),
                };
            }
            if batch.synced {
                return batch;
            }
        }
    };
    if let Ok(batch) = timeout(SYNC_TIMEOUT, synced).await {
        return Ok(batch);
    }

    let causes: Vec<String> =
        problems.iter().map(|(subject, message)| format!("{subject}: {message}")).collect();
    let causes =
        if causes.is_empty() { "the API server did not respond".to_owned() } else { causes.join("; ") };
    Err(FatalError::new(format!("cannot read the cluster: {causes}"))
        .hint("check your access with `kubectl get gateways -A`, using the same kubeconfig and context"))
}

/// Recovers the addresses that the controller allocated to a Gateway from the Gateway's status, as a change to the
/// store. `None` for other kinds, and if the status has no addresses.
fn allocated_addresses(observation: &Observation) -> Option<Change> {
    if observation.key.kind != Kind::Gateway {
        return None;
    }
    let addresses = status_addresses(observation.held.as_ref());
    if addresses.is_empty() {
        return None;
    }
    Some(Change::Report(Report::Allotted(observation.key.clone(), addresses.into())))
}

#[cfg(test)]
mod tests {
    use portcullis_api::ObjectKey;
    use portcullis_cluster::ObservedObject;
    use serde_json::{Value, json};

    use portcullis_resolve::Resolver;

    use super::*;

    #[test]
    fn a_gateway_keeps_the_addresses_that_its_status_shows() {
        let seen = |kind, status: Value| {
            let held = ObservedObject {
                version: "v1",
                uid: "u".into(),
                resource_version: "1".into(),
                generation: 1,
                status: Some(portcullis_cluster::PackedJson::new(&status)),
            };
            Observation { key: ObjectKey::new(kind, "edge", "web"), held: Some(held) }
        };
        let status =
            json!({"addresses": [{"type": "IPAddress", "value": "10.0.0.7"}, {"value": "lb.example.com"}]});
        match allocated_addresses(&seen(Kind::Gateway, status.clone())) {
            Some(Change::Report(Report::Allotted(gateway, addresses))) => {
                assert_eq!(
                    (gateway.to_string().as_str(), &*addresses),
                    ("Gateway/edge/web", &["10.0.0.7".parse().unwrap()][..])
                );
            }
            other => panic!("{other:?}"),
        }
        assert!(allocated_addresses(&seen(Kind::ListenerSet, status)).is_none());
        assert!(allocated_addresses(&seen(Kind::Gateway, json!({}))).is_none());
    }

    #[test]
    fn envoy_classes_are_resolved_too() {
        let (offline, _) = Offline::of(&format!(
            "apiVersion: gateway.networking.k8s.io/v1\nkind: GatewayClass\nmetadata: {{name: e}}\n\
             spec: {{controllerName: {ENVOY_CONTROLLER}}}\n"
        ));
        let mut source = ClusterSource::new(&ConnectOptions::default(), &[]);
        let resolver = Resolver::new(source.engine(&offline.store), &offline.store);
        let with_status: Vec<&ObjectKey> = resolver.resolved().statuses.keys().collect();
        assert_eq!(with_status, [&ObjectKey::new(Kind::GatewayClass, "", "e")]);

        // The class says nothing about an installation with a name of its own.
        source.installation.own_controller_name = Some("example.com/internal".into());
        for envoy in [false, true] {
            source.envoy = envoy;
            let engine = source.engine(&offline.store);
            assert_eq!(
                (engine.is_envoy(), engine.controllers()),
                (envoy, vec!["example.com/internal".into()])
            );
        }
    }
}
