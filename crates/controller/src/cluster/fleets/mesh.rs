//! Configures the proxies of the service mesh, of which there is one on each node.
//!
//! A pod is *enrolled* if it is a client of the mesh, which a label on its namespace decides. All proxies get the same routes. Each
//! proxy must also know the enrolled pods of its node, so it gets its own *variant* of the xDS snapshot. A proxy's `node.id` is the name
//! of its node.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_ads::{Audience, Resource, Server, Snapshot, SnapshotUpdate, Variants};
use portcullis_api::{Kind, Object};
use portcullis_cluster::{Client, ClientPod, MeshDescription, maintain_xmesh, watch_client_pods, zone_of};
use portcullis_model::{Locality, Model};
use portcullis_resolve::{MESH_FEATURES, MESH_LABEL, is_enrolled, mesh_fleet};
use portcullis_store::{ChangeSet, Store};
use portcullis_wire::{EnrolledPod, NativeTranslator};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

/// The `node.cluster` of the mesh's proxies. It cannot collide with the name under which a Gateway's or GatewayClass's proxies connect.
pub(super) const MESH_CLUSTER: &str = "mesh/";

/// What the control loop knows of the mesh. Each part is `None` until the cluster has been read.
#[derive(Clone, Default)]
struct MeshInputs {
    model: Option<Arc<Model>>,
    enrolled_namespaces: Option<Arc<BTreeSet<Arc<str>>>>,
}

/// Passes changes to the task that configures the proxies.
pub(super) struct Mesh(watch::Sender<MeshInputs>);

impl Mesh {
    /// Spawns the mesh's tasks on the current runtime. `controller` is the `controllerName` of its XMesh.
    pub(super) fn start(
        server: Server,
        controller: &str,
        client: Client,
        leading: watch::Receiver<bool>,
    ) -> Mesh {
        let description = MeshDescription {
            name: mesh_fleet().name.to_string(),
            // The description needs a `&'static str`. The leak is harmless, because a process starts only one mesh.
            controller: controller.to_owned().leak(),
            features: &MESH_FEATURES,
        };
        tokio::spawn(maintain_xmesh(client.clone(), description, leading));

        let (sender, inputs) = watch::channel(MeshInputs::default());
        tokio::spawn(publish(server, client, inputs));
        Mesh(sender)
    }

    pub(super) fn set_model(&self, model: &Model) {
        self.0.send_modify(|inputs| inputs.model = model.of_fleet(&mesh_fleet()).map(Arc::new));
    }

    /// Updates the set of enrolled namespaces, at the first call and whenever a Namespace has changed.
    pub(super) fn track_namespaces(&self, store: &Store, changes: &ChangeSet) {
        let is_known = self.0.borrow().enrolled_namespaces.is_some();
        if is_known && !changes.objects.iter().any(|key| key.kind == Kind::Namespace) {
            return;
        }

        let enrolled = store
            .list(Kind::Namespace)
            .filter(|object| matches!(object, Object::Namespace(namespace) if is_enrolled(namespace)));
        let names = Arc::new(enrolled.map(|namespace| Arc::clone(&namespace.key().name)).collect());
        self.0.send_modify(|inputs| inputs.enrolled_namespaces = Some(names));
    }
}

/// Publishes the snapshots of the mesh's proxies whenever the routes, the pods or the zones change.
///
/// Nothing is published before all inputs are known. Otherwise a restarted controller would at first publish no pods, and the proxies
/// would take them all out of the mesh.
async fn publish(server: Server, client: Client, mut inputs: watch::Receiver<MeshInputs>) {
    let mut pods = watch_client_pods(client.clone(), MESH_LABEL);
    let mut zones = Zones { client, by_node: HashMap::new(), lookups: JoinSet::new() };
    let mut translator = MeshTranslator::default();
    loop {
        let MeshInputs { model, enrolled_namespaces } = inputs.borrow_and_update().clone();
        let client_pods = pods.borrow_and_update().clone();
        if let (Some(model), Some(namespaces), Some(client_pods)) = (model, enrolled_namespaces, client_pods)
        {
            let common = Arc::new(translator.routes.update(&model).clone());
            let enrolled = client_pods.iter().filter(|(_, pod)| namespaces.contains(&pod.namespace));
            let variants = translator.variants_by_node(&common, enrolled, &mut zones);
            server.update(
                SnapshotUpdate::new(Audience::Cluster(MESH_CLUSTER.into()), common).variants(variants),
            );
        }
        let changed = tokio::select! {
            changed = inputs.changed() => changed,
            changed = pods.changed() => changed,
            () = zones.changed() => Ok(()),
        };
        if changed.is_err() {
            return;
        }
    }
}

/// The zones of the nodes that have enrolled pods, for topology-aware routing.
struct Zones {
    client: Client,
    by_node: HashMap<Arc<str>, NodeZone>,
    /// The running lookups. Each returns its node and that node's zone.
    lookups: JoinSet<(Arc<str>, Option<Arc<str>>)>,
}

struct NodeZone {
    /// `None` until the lookup has ended, and if the node has no zone.
    zone: Option<Arc<str>>,
    lookup: AbortHandle,
}

impl Zones {
    /// A node's locality, as far as it is known. Starts to look up the zone of a new node.
    fn locality(&mut self, node: &Arc<str>) -> Locality {
        let entry = self.by_node.entry(Arc::clone(node)).or_insert_with(|| {
            let client = self.client.clone();
            let node = Arc::clone(node);
            let lookup = self.lookups.spawn(async move {
                let zone = zone_of(client, &node).await;
                (node, zone)
            });
            NodeZone { zone: None, lookup }
        });
        Locality { zone: entry.zone.clone(), node: Some(Arc::clone(node)) }
    }

    /// Forgets the nodes that are not used, and cancels their lookups.
    fn retain(&mut self, is_used: impl Fn(&Arc<str>) -> bool) {
        for (_, unused) in self.by_node.extract_if(|node, _| !is_used(node)) {
            unused.lookup.abort();
        }
    }

    /// Waits until a zone has been found.
    async fn changed(&mut self) {
        while let Some(result) = self.lookups.join_next().await {
            if let Ok((node, Some(zone))) = result
                && let Some(entry) = self.by_node.get_mut(&node)
            {
                entry.zone = Some(zone);
                return;
            }
        }
        std::future::pending::<()>().await;
    }
}

/// Builds the snapshots of the mesh's proxies, and keeps what need not be encoded again.
#[derive(Default)]
struct MeshTranslator {
    routes: NativeTranslator,
    /// The resource of each enrolled pod, by UID.
    pods: HashMap<Arc<str>, Arc<Resource>>,
}

impl MeshTranslator {
    /// The snapshots of the nodes that have enrolled pods.
    fn variants_by_node<'p>(
        &mut self,
        common: &Snapshot,
        enrolled: impl Iterator<Item = (&'p Arc<str>, &'p ClientPod)>,
        zones: &mut Zones,
    ) -> Variants {
        let pods_by_node = self.encode_pods(enrolled);

        zones.retain(|node| pods_by_node.contains_key(node));
        let localities: Vec<Locality> = pods_by_node.keys().map(|node| zones.locality(node)).collect();
        self.routes.set_localities(&localities);

        let mut variants = Variants::new();
        for (node, pods) in pods_by_node {
            let mut snapshot =
                self.routes.snapshot_in(&zones.locality(&node)).unwrap_or_else(|| common.clone());
            for pod in pods {
                snapshot.insert(EnrolledPod::KIND, pod);
            }
            variants.insert(node, Arc::new(snapshot));
        }
        variants
    }

    /// The resources of the enrolled pods, by node. Only new pods are encoded, and those that are gone are forgotten.
    fn encode_pods<'p>(
        &mut self,
        enrolled: impl Iterator<Item = (&'p Arc<str>, &'p ClientPod)>,
    ) -> HashMap<Arc<str>, Vec<Arc<Resource>>> {
        let mut previous = std::mem::take(&mut self.pods);
        let mut by_node: HashMap<_, Vec<_>> = HashMap::new();
        for (uid, ClientPod { namespace, name, node }) in enrolled {
            let encode =
                || EnrolledPod { namespace: Arc::clone(namespace), name: Arc::clone(name) }.resource(uid);
            let resource = previous.remove(uid).unwrap_or_else(encode);
            self.pods.insert(Arc::clone(uid), Arc::clone(&resource));
            by_node.entry(Arc::clone(node)).or_default().push(resource);
        }
        by_node
    }
}
