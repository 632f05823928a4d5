//! Binds unscheduled pods to this node and runs the pods bound to it.

use std::{
    collections::{HashMap, HashSet},
    pin::pin,
    sync::Arc,
};

use futures::StreamExt;
use k8s_openapi::{
    api::core::v1::{Binding, ObjectReference, Pod},
    apimachinery::pkg::apis::meta::v1::Status,
};
use kube::{
    Api,
    api::PostParams,
    runtime::{
        WatchStreamExt,
        watcher::{self, Event},
    },
};
use tokio::{sync::watch, task::JoinSet, time::sleep};

use super::{Node, limits::RETRY, pod};

/// Watches and runs this node's pods. Dropping the future stops them all.
pub(crate) async fn run(node: Arc<Node>) {
    let pods: Api<Pod> = Api::all(node.client.clone());
    let mut events = pin!(watcher::watcher(pods, watcher::Config::default()).default_backoff());
    let mut pods = Pods { node, workers: HashMap::new(), tasks: JoinSet::new(), listed: HashSet::new() };
    loop {
        tokio::select! {
            event = events.next() => match event {
                Some(Ok(event)) => pods.handle_event(event),
                Some(Err(error)) => tracing::warn!(%error, "the pod watch failed; retrying"),
                None => return,
            },
            Some(ended) = pods.tasks.join_next() => if let Err(error) = ended {
                tracing::error!(%error, "a pod's task failed");
            },
        }
    }
}

/// The pods that run here.
struct Pods {
    node: Arc<Node>,
    /// The channel to each pod's task, by UID. Dropping it signals that the pod was deleted.
    workers: HashMap<String, watch::Sender<Arc<Pod>>>,
    tasks: JoinSet<()>,
    /// The UIDs seen in the current relist.
    listed: HashSet<String>,
}

impl Pods {
    fn handle_event(&mut self, event: Event<Pod>) {
        match event {
            Event::Init => self.listed.clear(),
            Event::InitApply(pod) => {
                self.listed.extend(pod.metadata.uid.clone());
                self.apply(pod);
            }
            Event::InitDone => {
                let listed = std::mem::take(&mut self.listed);
                self.workers.retain(|uid, _| listed.contains(uid));
            }
            Event::Apply(pod) => self.apply(pod),
            Event::Delete(pod) => {
                self.workers.remove(pod.metadata.uid.as_deref().unwrap_or_default());
            }
        }
    }

    fn apply(&mut self, pod: Pod) {
        let assigned = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        if assigned == Some(&self.node.name) {
            self.run(pod);
        } else if assigned.is_none() && may_bind(&pod) {
            self.tasks.spawn(bind(Arc::clone(&self.node), pod));
        }
    }

    /// Passes the new version of a pod to its task, or starts the task if the pod is new.
    fn run(&mut self, pod: Pod) {
        let uid = pod.metadata.uid.clone().unwrap_or_default();
        let pod = Arc::new(pod);
        if let Some(worker) = self.workers.get(&uid) {
            worker.send_replace(pod);
            return;
        }
        let (worker, receiver) = watch::channel(pod);
        self.workers.insert(uid, worker);
        self.tasks.spawn(pod::run(Arc::clone(&self.node), receiver));
    }
}

/// Whether a pod can be scheduled: it is not being deleted and has no `PodSpec.schedulingGates`.
fn may_bind(pod: &Pod) -> bool {
    let gated = pod.spec.as_ref().is_some_and(|spec| spec.scheduling_gates.iter().flatten().next().is_some());
    pod.metadata.deletion_timestamp.is_none() && !gated
}

/// Binds a pod to this node.
async fn bind(node: Arc<Node>, pod: Pod) {
    let (Some(namespace), Some(name)) = (&pod.metadata.namespace, &pod.metadata.name) else { return };
    let pods: Api<Pod> = Api::namespaced(node.client.clone(), namespace);
    let mut binding = Binding::default();
    binding.metadata.name = Some(name.clone());
    binding.metadata.uid.clone_from(&pod.metadata.uid);
    binding.target = ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("Node".to_owned()),
        name: Some(node.name.clone()),
        ..ObjectReference::default()
    };
    loop {
        let bound: kube::Result<Status> =
            pods.create_subresource("binding", name, &PostParams::default(), &binding).await;
        match bound {
            Ok(_) => return,
            // It is already bound, was deleted, or may not be bound.
            Err(kube::Error::Api(status)) if (400..500).contains(&status.code) && status.code != 429 => {
                return tracing::debug!(namespace, name, %status, "pod is not bound");
            }
            Err(error) => tracing::warn!(namespace, name, %error, "cannot bind the pod; retrying"),
        }
        sleep(RETRY).await;
    }
}
