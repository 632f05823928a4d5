//! Connects a node's proxy in the service mesh to that node's *agent*, a privileged process that can enter the pods' network namespaces.
//!
//! A *frontend* is an address at which clients call a Service that the mesh handles: a cluster IP and a port. The
//! controller tells the proxy which frontends exist, and which pods on the node are clients of the mesh. The proxy passes
//! both on to the agent. When a pod connects to a frontend, the agent's rules redirect that connection to a listening
//! socket. The agent hands those sockets to the proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use portcullis_ads::{ReceivedResource, RejectedResource};
use portcullis_mesh_agent::{AgentClient, AgentEvent};
use portcullis_model::{ConsumerNamespace, Model};
use portcullis_proxy::{MeshPod, PodSockets, ProxyHandle};
use portcullis_telemetry::{MeshReport, PodState, ReportedPod};
use portcullis_wire::EnrolledPod;
use tokio::sync::mpsc::UnboundedReceiver;

/// The frontends, by the clients that they apply to. A route can be limited to the clients in its own namespace (a *consumer* route), so the key is
/// that namespace, or `None` for all clients.
type Frontends = BTreeMap<Option<ConsumerNamespace>, BTreeSet<SocketAddr>>;

/// The pods that the controller has named, by UID.
#[derive(Clone, Default)]
struct Pods(Arc<Mutex<BTreeMap<Arc<str>, ReportedPod>>>);

impl Pods {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, ReportedPod>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets a pod's state, and returns the pod. `None` if it has been removed in the meantime.
    fn set_state(&self, uid: &str, state: PodState, reason: Option<String>) -> Option<ReportedPod> {
        let mut pods = self.lock();
        let pod = pods.get_mut(uid)?;
        pod.state = state;
        pod.reason = reason;
        Some(pod.clone())
    }
}

/// Tells the agent what to intercept.
pub(super) struct Interception {
    agent: AgentClient,
    pods: Pods,
    /// The frontends that were last sent to the agent. `None` if none were sent yet, or if the pods have changed since.
    announced: Option<Frontends>,
}

impl Interception {
    /// Spawns a task that passes the agent's sockets to the proxy.
    pub(super) fn start(socket: PathBuf, node: &str, proxy: &Arc<ProxyHandle>) -> Interception {
        let (agent, events) = AgentClient::start(socket);
        let pods = Pods::default();

        let node = node.to_owned();
        let reported_pods = pods.clone();
        proxy.report_mesh(move || MeshReport {
            node: node.clone(),
            pods: reported_pods.lock().values().cloned().collect(),
        });

        tokio::spawn(handle_agent_events(events, agent.clone(), pods.clone(), Arc::clone(proxy)));
        Interception { agent, pods, announced: None }
    }

    pub(super) fn agent(&self) -> AgentClient {
        self.agent.clone()
    }

    /// Takes the pods out of an update's changed and removed resources, and records them. Returns those that cannot be
    /// decoded.
    pub(super) fn take_pods(
        &mut self,
        changed: &mut Vec<ReceivedResource>,
        removed: &mut Vec<String>,
    ) -> Vec<RejectedResource> {
        let mut pods = self.pods.lock();
        for name in removed.extract_if(.., |name| EnrolledPod::uid(name).is_some()) {
            if let Some(uid) = EnrolledPod::uid(&name) {
                pods.remove(uid);
            }
            self.announced = None;
        }

        let mut rejected = Vec::new();
        for resource in changed.extract_if(.., |resource| EnrolledPod::uid(&resource.name).is_some()) {
            match EnrolledPod::decode(&resource) {
                Ok(EnrolledPod { namespace, name }) => {
                    let uid = EnrolledPod::uid(&resource.name).unwrap_or_default();
                    // A pod that is known already keeps its state.
                    let pod = ReportedPod { namespace, name, state: PodState::Pending, reason: None };
                    pods.entry(uid.into()).or_insert(pod);
                    self.announced = None;
                }
                Err(why) => rejected.push(RejectedResource { name: resource.name, why }),
            }
        }
        rejected
    }

    /// Whether pods have changed since the last [`announce`](Self::announce).
    pub(super) fn is_stale(&self) -> bool {
        self.announced.is_none()
    }

    /// Tells the agent which frontends to intercept in each pod. `model` is the configuration that the proxy serves.
    pub(super) fn announce(&mut self, model: &Model) {
        let frontends = frontends(model);
        if self.announced.as_ref() != Some(&frontends) {
            self.agent.set_pods(frontends_by_pod(&self.pods.lock(), &frontends));
            self.announced = Some(frontends);
        }
    }
}

fn frontends(model: &Model) -> Frontends {
    let mut frontends = Frontends::new();
    for (address, port) in &model.ports {
        for listener in &port.listeners {
            let addresses = frontends.entry(listener.consumer_namespace.clone()).or_default();
            addresses.insert(SocketAddr::new(address.ip, address.port));
        }
    }
    frontends
}

/// The frontends to intercept in each pod, by the pod's UID: the frontends for all clients, plus those for the pod's namespace.
///
/// To save memory, pods with the same frontends share one set.
fn frontends_by_pod(
    pods: &BTreeMap<Arc<str>, ReportedPod>,
    frontends: &Frontends,
) -> BTreeMap<Arc<str>, Arc<BTreeSet<SocketAddr>>> {
    let common = Arc::new(frontends.get(&None).cloned().unwrap_or_default());
    let frontends_in = |namespace: &Arc<str>| {
        let consumer = Some(ConsumerNamespace::new(Arc::clone(namespace)));
        match frontends.get(&consumer) {
            Some(consumer_frontends) => Arc::new(consumer_frontends | &*common),
            None => Arc::clone(&common),
        }
    };

    let mut by_namespace = BTreeMap::new();
    let mut by_pod = BTreeMap::new();
    for (uid, pod) in pods {
        let addresses = by_namespace.entry(Arc::clone(&pod.namespace)).or_insert_with_key(frontends_in);
        by_pod.insert(Arc::clone(uid), Arc::clone(addresses));
    }
    by_pod
}

/// Records what the agent has done for each pod, and gives the proxy the pod's sockets or takes them away.
async fn handle_agent_events(
    mut events: UnboundedReceiver<AgentEvent>,
    agent: AgentClient,
    pods: Pods,
    proxy: Arc<ProxyHandle>,
) {
    let enroll = |uid: Arc<str>, listeners: Vec<TcpListener>| {
        if let Some(ReportedPod { namespace, name, .. }) = pods.set_state(&uid, PodState::Enrolled, None) {
            let sockets = Arc::new(AgentSockets { agent: agent.clone(), pod: Arc::clone(&uid) });
            proxy.enroll(MeshPod { uid, namespace, name, listeners, sockets });
        }
    };

    while let Some(event) = events.recv().await {
        match event {
            AgentEvent::Enrolled { pod, listeners } => enroll(pod, listeners),
            // The node's next proxy has taken this pod's listening sockets. We finish the open connections, but accept no more.
            AgentEvent::HandedOver { pod } => {
                pods.set_state(&pod, PodState::HandedOver, None);
                proxy.stop_accepting(&pod);
            }
            AgentEvent::Removed { pod } => {
                pods.set_state(&pod, PodState::Pending, None);
                proxy.unenroll(&pod);
            }
            AgentEvent::Failed { pod, reason } => {
                pods.set_state(&pod, PodState::Failed, Some(reason));
                proxy.unenroll(&pod);
            }
        }
    }
}

/// Asks the agent for sockets in one pod's network namespace, which the proxy uses for that pod's outgoing connections.
struct AgentSockets {
    agent: AgentClient,
    pod: Arc<str>,
}

impl PodSockets for AgentSockets {
    fn socket(&self, is_ipv6: bool) -> Pin<Box<dyn Future<Output = io::Result<OwnedFd>> + Send>> {
        Box::pin(self.agent.socket(&self.pod, is_ipv6))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_gets_the_frontends_of_producers_and_of_its_own_namespace() {
        let address = |port| SocketAddr::from(([10, 96, 0, 1], port));
        let frontends = [(None, 80), (Some("web"), 81), (Some("batch"), 82)];
        let frontends = frontends
            .map(|(namespace, port)| (namespace.map(ConsumerNamespace::new), [address(port)].into()))
            .into();
        let pod = |namespace: &str| {
            (
                namespace.into(),
                ReportedPod {
                    namespace: namespace.into(),
                    name: "a".into(),
                    state: PodState::Pending,
                    reason: None,
                },
            )
        };
        let by_pod = frontends_by_pod(&["web", "shop"].map(pod).into(), &frontends);
        assert_eq!(
            (&*by_pod["web"], &*by_pod["shop"]),
            (&[address(80), address(81)].into(), &[address(80)].into())
        );
    }
}
