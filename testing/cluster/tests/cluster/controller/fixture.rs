//! The fixture: a cluster with the controller, and functions to change it and wait for statuses.

use std::{path::PathBuf, time::Duration};

use kube::{
    Api, Client,
    api::DynamicObject,
    core::{ApiResource, GroupVersionKind},
    runtime::wait::await_condition,
};
use portcullis_api::{Kind, kind::GATEWAY_API};
use portcullis_cluster_testing::{Bundle, Networking, controller, is_possible};
use serde_json::Value;
use tokio::time::timeout;

use crate::shared::ClusterGuard;

/// The timeout for anything that is not being measured.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// The name under which the controller runs.
pub(crate) const CONTROLLER: &str = "portcullis";

pub(crate) struct Fixture {
    pub(crate) cluster: ClusterGuard,
    pub(crate) client: Client,
    pub(crate) program: PathBuf,
    pub(crate) kubeconfig: PathBuf,
}

impl Fixture {
    /// The shared cluster with a running controller. `None` if this machine cannot run clusters.
    pub(crate) async fn start() -> Option<Self> {
        Some(Self::shared().await?.with_controller().await)
    }

    /// Like [`Self::start`], in a cluster of the test's own.
    pub(crate) async fn start_dedicated(name: &str) -> Option<Self> {
        Some(Self::dedicated(name, Bundle::default()).await?.with_controller().await)
    }

    /// The shared cluster with the controller's ServiceAccount, RBAC and GatewayClass, but no controller yet.
    pub(crate) async fn shared() -> Option<Self> {
        Self::prepare(ClusterGuard::shared()).await
    }

    /// Like [`Self::shared`], in a cluster of the test's own with these CRDs.
    pub(crate) async fn dedicated(name: &str, bundle: Bundle) -> Option<Self> {
        Self::prepare(ClusterGuard::dedicated(name, Some(bundle))).await
    }

    /// Like [`Self::shared`], in a cluster of the test's own with IPv6 or cluster DNS.
    pub(crate) async fn with_networking(name: &str, networking: Networking) -> Option<Self> {
        Self::prepare(ClusterGuard::with_networking(name, Some(Bundle::default()), networking)).await
    }

    /// Like [`Self::shared`], in a cluster of the test's own that has the images for InferencePools.
    pub(crate) async fn for_inference(name: &str) -> Option<Self> {
        Self::prepare(ClusterGuard::for_inference(name)).await
    }

    async fn prepare(cluster: impl Future<Output = ClusterGuard>) -> Option<Self> {
        if !is_possible() {
            return None;
        }
        let cluster = cluster.await;
        let program = controller::program().unwrap();
        let client = cluster.client().await.unwrap();
        let kubeconfig = cluster.install_controller().unwrap();
        Some(Self { cluster, client, program, kubeconfig })
    }

    /// Starts the embedded controller, and waits until it has accepted its class.
    pub(crate) async fn with_controller(mut self) -> Self {
        self.start_controller();
        self.cluster.await_class(CONTROLLER, controller::CLASS).await.unwrap();
        self
    }

    pub(crate) fn start_controller(&mut self) {
        self.cluster.start_controller(CONTROLLER, &self.program, &self.kubeconfig).unwrap();
    }

    /// Runs kubectl and asserts that it succeeds.
    pub(crate) fn kubectl(&self, arguments: &[&str]) {
        assert!(self.cluster.kubectl().args(arguments).status().unwrap().success(), "{arguments:?}");
    }

    /// Starts a controller beside the first one.
    pub(crate) fn start_standby(&mut self, name: &str) {
        let mut command = self.cluster.controller_command(name, &self.program, &self.kubeconfig);
        self.cluster.run(name, command.args(["--admin", "off"])).unwrap();
    }

    /// A client for a Gateway API kind in this version, or for an experimental or Envoy Gateway kind. An empty
    /// namespace means cluster scope.
    pub(crate) fn objects(&self, version: &str, kind: &str, namespace: &str) -> Api<DynamicObject> {
        let extension = Kind::ALL.iter().find(|known| known.as_str() == kind && known.group() != GATEWAY_API);
        let resource = match extension {
            Some(extension) => {
                let kind = GroupVersionKind::gvk(extension.group(), "v1alpha1", kind);
                ApiResource::from_gvk_with_plural(&kind, extension.plural())
            }
            None => ApiResource::from_gvk(&GroupVersionKind::gvk(GATEWAY_API, version, kind)),
        };
        match namespace {
            "" => Api::all_with(self.client.clone(), &resource),
            _ => Api::namespaced_with(self.client.clone(), namespace, &resource),
        }
    }

    /// Waits until an object's status satisfies `predicate`, and returns the object.
    pub(crate) async fn wait_for_status(
        &self,
        kind: &str,
        namespace: &str,
        name: &str,
        what: &str,
        predicate: impl Fn(&Value) -> bool,
    ) -> DynamicObject {
        let objects = self.objects("v1", kind, namespace);
        let is_satisfied =
            |object: Option<&DynamicObject>| object.is_some_and(|object| predicate(status(object)));
        match timeout(TIMEOUT, await_condition(objects.clone(), name, is_satisfied)).await {
            Ok(object) => object.unwrap().unwrap(),
            Err(_) => {
                let status = objects.get(name).await.unwrap().data.get("status").cloned();
                panic!("{name} is not {what}: {status:#?}\n{}", self.log_tail(CONTROLLER));
            }
        }
    }

    /// Waits until a Gateway is programmed; returns its first address.
    pub(crate) async fn address(&self, namespace: &str, gateway: &str) -> String {
        let programmed = |status: &Value| condition_status(status, "Programmed") == Some("True");
        let gateway = self.wait_for_status("Gateway", namespace, gateway, "programmed", programmed).await;
        status(&gateway)["addresses"][0]["value"].as_str().unwrap().to_owned()
    }

    /// Waits until our controller has accepted a route.
    pub(crate) async fn accepted(&self, namespace: &str, route: &str) -> DynamicObject {
        self.wait_for_status("HTTPRoute", namespace, route, "accepted", is_accepted).await
    }

    /// The log of a process.
    pub(crate) fn log(&self, program: &str) -> String {
        std::fs::read_to_string(self.cluster.log(program).unwrap()).unwrap()
    }

    fn log_tail(&self, program: &str) -> String {
        // A controller that runs in a pod has no log file.
        let log = self.cluster.log(program).map_or_default(|_| self.log(program));
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }
}

/// An object's status.
pub(crate) fn status(object: &DynamicObject) -> &Value {
    object.data.get("status").unwrap_or(&Value::Null)
}

/// The status (`True`, `False` or `Unknown`) of the condition of this type in `owner.conditions`.
pub(crate) fn condition_status<'a>(owner: &'a Value, condition: &str) -> Option<&'a str> {
    self::condition(owner, condition)?["status"].as_str()
}

/// The condition of this type in `owner.conditions`.
pub(crate) fn condition<'a>(owner: &'a Value, condition_type: &str) -> Option<&'a Value> {
    owner.get("conditions")?.as_array()?.iter().find(|condition| condition["type"] == condition_type)
}

/// Our controller's entry in a route's `status.parents`.
pub(crate) fn our_parent(status: &Value) -> Option<&Value> {
    let parents = status.get("parents")?.as_array()?;
    parents.iter().find(|parent| parent["controllerName"] == "portcullis.dev/gateway-controller")
}

/// Whether our controller has accepted a route.
pub(crate) fn is_accepted(status: &Value) -> bool {
    our_parent(status).and_then(|parent| condition_status(parent, "Accepted")) == Some("True")
}
