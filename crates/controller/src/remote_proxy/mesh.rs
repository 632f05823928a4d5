//! Connects a proxy of the mesh to its node's agent.
//!
//! The controller names the pods and the frontends, the agent redirects the one's calls to the other, and the proxy gets the
//! sockets that come of that.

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

/// The addresses of the frontends that serve all clients (`None`), and of those that serve a namespace.
type Frontends = BTreeMap<Option<ConsumerNamespace>, BTreeSet<SocketAddr>>;

/// The pods that the controller has named, by UID.
#[derive(Clone, Default)]
struct Pods(Arc<Mutex<BTreeMap<Arc<str>, ReportedPod>>>);

impl Pods {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, ReportedPod>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the pod, unless it has been removed in the meantime.
    fn set_state(&self, uid: &str, state: PodState, reason: Option<String>) -> Option<ReportedPod> {
        let mut pods = self.lock();
        let pod = pods.get_mut(uid)?;
        (pod.state, pod.reason) = (state, reason);
        Some(pod.clone())
    }
}

/// Tells the agent what to intercept.
pub(super) struct Interception {
    agent: AgentClient,
    pods: Pods,
    /// What the agent was told. `None` if the pods have changed since.
    announced: Option<Frontends>,
}

impl Interception {
    /// Spawns a task that passes the agent's sockets to the proxy.
    pub(super) fn start(socket: PathBuf, node: &str, proxy: &Arc<ProxyHandle>) -> Interception {
        let ((agent, events), pods) = (AgentClient::start(socket), Pods::default());
        let (node, reported) = (node.to_owned(), pods.clone());
        proxy.report_mesh(move || MeshReport {
            node: node.clone(),
            pods: reported.lock().values().cloned().collect(),
        });
        tokio::spawn(follow(events, agent.clone(), pods.clone(), Arc::clone(proxy)));
        Interception { agent, pods, announced: None }
    }

    pub(super) fn agent(&self) -> AgentClient {
        self.agent.clone()
    }

    /// Takes the pods out of an update. Returns those that cannot be decoded.
    pub(super) fn take_pods(
        &mut self,
        changed: &mut Vec<ReceivedResource>,
        removed: &mut Vec<String>,
    ) -> Vec<RejectedResource> {
        let (mut pods, mut rejected) = (self.pods.lock(), Vec::new());
        for name in removed.extract_if(.., |name| EnrolledPod::uid(name).is_some()) {
            EnrolledPod::uid(&name).map(|uid| pods.remove(uid));
            self.announced = None;
        }
        for resource in changed.extract_if(.., |resource| EnrolledPod::uid(&resource.name).is_some()) {
            match EnrolledPod::decode(&resource) {
                Ok(EnrolledPod { namespace, name }) => {
                    let pod = ReportedPod { namespace, name, state: PodState::Pending, reason: None };
                    pods.entry(EnrolledPod::uid(&resource.name).unwrap_or_default().into()).or_insert(pod);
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

    /// Gives the agent each pod's frontends in the model that the proxy serves.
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
            frontends
                .entry(listener.consumer_namespace.clone())
                .or_default()
                .insert(SocketAddr::new(address.ip, address.port));
        }
    }
    frontends
}

/// Pods of namespaces without consumer routes share one set.
fn frontends_by_pod(
    pods: &BTreeMap<Arc<str>, ReportedPod>,
    frontends: &Frontends,
) -> BTreeMap<Arc<str>, Arc<BTreeSet<SocketAddr>>> {
    let common = Arc::new(frontends.get(&None).cloned().unwrap_or_default());
    let mut by_namespace = BTreeMap::new();
    let mut of_namespace = |namespace: &Arc<str>| {
        let consumer = Some(ConsumerNamespace::new(Arc::clone(namespace)));
        let own = || frontends.get(&consumer).map(|own| Arc::new(own | &*common));
        Arc::clone(
            by_namespace
                .entry(Arc::clone(namespace))
                .or_insert_with(|| own().unwrap_or_else(|| Arc::clone(&common))),
        )
    };
    pods.iter().map(|(uid, pod)| (Arc::clone(uid), of_namespace(&pod.namespace))).collect()
}

async fn follow(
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
