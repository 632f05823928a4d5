//! The mesh's proxies, one on each node. All get the same routes, and each gets the enrolled pods of its node.
//!
//! A proxy's `node.id` is the name of its node.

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

/// The `node.cluster` of the mesh's proxies. No Gateway or GatewayClass has such a name.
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
    /// Spawns its tasks on the current runtime. `controller` is the `controllerName` of its XMesh.
    pub(super) fn start(
        server: Server,
        controller: &str,
        client: Client,
        leading: watch::Receiver<bool>,
    ) -> Mesh {
        let description = MeshDescription {
            name: mesh_fleet().name.to_string(),
            // A process has one mesh, until it ends.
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

    pub(super) fn track_namespaces(&self, store: &Store, changes: &ChangeSet) {
        let is_known = self.0.borrow().enrolled_namespaces.is_some();
        if is_known && !changes.objects.iter().any(|key| key.kind == Kind::Namespace) {
            return;
        }
        let enrolled = store
            .list(Kind::Namespace)
            .filter(|object| matches!(object, Object::Namespace(it) if is_enrolled(it)));
        let names = Arc::new(enrolled.map(|namespace| Arc::clone(&namespace.key().name)).collect());
        self.0.send_modify(|inputs| inputs.enrolled_namespaces = Some(names));
    }
}

/// Nothing is published before all inputs are known, so that a restarted controller unenrols no pod.
async fn publish(server: Server, client: Client, mut inputs: watch::Receiver<MeshInputs>) {
    let mut pods = watch_client_pods(client.clone(), MESH_LABEL);
    let mut zones = Zones { client, by_node: HashMap::new(), lookups: JoinSet::new() };
    let mut translator = MeshTranslator::default();
    loop {
        let known = (inputs.borrow_and_update().clone(), pods.borrow_and_update().clone());
        if let (MeshInputs { model: Some(model), enrolled_namespaces: Some(namespaces) }, Some(pods)) = known
        {
            let common = Arc::new(translator.routes.update(&model).clone());
            let enrolled = pods.iter().filter(|(_, pod)| namespaces.contains(&pod.namespace));
            let variants = translator.by_node(&common, enrolled, &mut zones);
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
    /// Each zone is `None` until its lookup has ended.
    by_node: HashMap<Arc<str>, (Option<Arc<str>>, AbortHandle)>,
    lookups: JoinSet<(Arc<str>, Option<Arc<str>>)>,
}

impl Zones {
    /// Starts a lookup for a new node.
    fn locality(&mut self, node: &Arc<str>) -> Locality {
        let (zone, _) = self.by_node.entry(Arc::clone(node)).or_insert_with(|| {
            let (client, node) = (self.client.clone(), Arc::clone(node));
            (None, self.lookups.spawn(async move { (Arc::clone(&node), zone_of(client, &node).await) }))
        });
        Locality { zone: zone.clone(), node: Some(Arc::clone(node)) }
    }

    fn retain(&mut self, is_used: impl Fn(&Arc<str>) -> bool) {
        self.by_node.extract_if(|node, _| !is_used(node)).for_each(|(_, (_, lookup))| lookup.abort());
    }

    /// Waits until a zone has been found.
    async fn changed(&mut self) {
        while let Some(result) = self.lookups.join_next().await {
            if let Ok((node, zone @ Some(_))) = result
                && let Some((known, _)) = self.by_node.get_mut(&node)
            {
                *known = zone;
                return;
            }
        }
        std::future::pending::<()>().await;
    }
}

#[derive(Default)]
struct MeshTranslator {
    routes: NativeTranslator,
    /// The resource of each enrolled pod, by UID.
    pods: HashMap<Arc<str>, Arc<Resource>>,
}

impl MeshTranslator {
    /// The snapshots of the nodes that have enrolled pods.
    fn by_node<'p>(
        &mut self,
        common: &Snapshot,
        enrolled: impl Iterator<Item = (&'p Arc<str>, &'p ClientPod)>,
        zones: &mut Zones,
    ) -> Variants {
        let (mut previous, mut by_node) = (std::mem::take(&mut self.pods), HashMap::<_, Vec<_>>::new());
        for (uid, ClientPod { namespace, name, node }) in enrolled {
            let encode =
                || EnrolledPod { namespace: Arc::clone(namespace), name: Arc::clone(name) }.resource(uid);
            let resource = previous.remove(uid).unwrap_or_else(encode);
            self.pods.insert(Arc::clone(uid), Arc::clone(&resource));
            by_node.entry(Arc::clone(node)).or_default().push(resource);
        }
        zones.retain(|node| by_node.contains_key(node));
        self.routes.set_localities(&by_node.keys().map(|node| zones.locality(node)).collect::<Vec<_>>());
        let snapshot = |(node, pods): (Arc<str>, Vec<Arc<Resource>>)| {
            let mut snapshot =
                self.routes.snapshot_in(&zones.locality(&node)).unwrap_or_else(|| common.clone());
            pods.into_iter().for_each(|pod| snapshot.insert(EnrolledPod::KIND, pod));
            (node, Arc::new(snapshot))
        };
        by_node.into_iter().map(snapshot).collect()
    }
}
