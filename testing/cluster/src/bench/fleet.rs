//! The proxy fleet, for benchmarks in which the controller does not serve traffic itself.

use std::net::Ipv4Addr;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::ListParams};

use super::{Stage, objects::GATEWAY};
use crate::{
    Error,
    conformance::{Engine, install_fleet_prerequisites},
    programs,
};

/// The number of replicas.
const PROXIES: u8 = 3;

/// The pods' metrics port.
const METRICS_PORT: u16 = 19_001;

/// A label of the fleet's pods.
const LABEL: &str = "portcullis.dev/fleet";

impl Stage {
    /// Installs what the fleet needs.
    pub(super) fn install_fleet(&self) -> Result<(), Error> {
        install_fleet_prerequisites(&self.cluster, self.engine, &envoy_proxy_manifest())
    }

    /// Waits until all of the Gateway's proxies are ready.
    pub(super) fn await_fleet(&self) -> Result<(), Error> {
        if self.engine.fleets().is_none() {
            return Ok(());
        }
        let deployment = format!("deployment/{GATEWAY}-{}", self.engine.class());
        self.cluster.wait(&[&deployment], &format!("jsonpath={{.status.readyReplicas}}={PROXIES}"))
    }

    /// The bytes that each proxy has received from the controller so far. Empty in embedded mode.
    ///
    /// # Errors
    /// If a proxy does not report the metric.
    pub async fn received(&self) -> Result<Vec<u64>, Error> {
        let pods = self.proxy_pods().await?;
        let addresses = pods.iter().filter_map(|pod| pod.status.as_ref()?.pod_ip.as_deref()?.parse().ok());
        addresses.map(|address| self.received_by(address)).collect()
    }

    /// The process IDs of the proxies. Empty in embedded mode.
    ///
    /// # Errors
    /// If one is not running.
    pub async fn proxies(&self) -> Result<Vec<u32>, Error> {
        let process = |pod: &Pod| {
            let container = pod.spec.as_ref().and_then(|spec| spec.containers.first());
            let name = container.map_or_default(|container| container.name.as_str());
            self.cluster.container_process(pod, name).map(i32::unsigned_abs)
        };
        self.proxy_pods().await?.iter().map(process).collect()
    }

    async fn proxy_pods(&self) -> Result<Vec<Pod>, Error> {
        let pods: Api<Pod> = Api::default_namespaced(self.cluster.client().await?);
        Ok(pods.list(&ListParams::default().labels(LABEL)).await?.items)
    }

    fn received_by(&self, pod: Ipv4Addr) -> Result<u64, Error> {
        let mut curl = self.cluster.network().command("curl");
        curl.args(["--silent", "--show-error", "--fail", &format!("http://{pod}:{METRICS_PORT}/metrics")]);
        let metrics = programs::output(&mut curl)?;
        let metric = received_metric(self.engine);
        let value = metrics
            .lines()
            .find_map(|line| line.strip_prefix(metric)?.strip_prefix(' ')?.trim().parse().ok());
        value.ok_or_else(|| Error::Measurement(format!("pod {pod} does not report the bytes it received")))
    }
}

/// The metric for received bytes. Envoy counts bytes on the connection; the native proxy counts message bytes.
fn received_metric(engine: Engine) -> &'static str {
    match engine {
        Engine::Envoy => {
            "envoy_cluster_upstream_cx_rx_bytes_total{envoy_cluster_name=\"portcullis_discovery\"}"
        }
        Engine::Native | Engine::NativeFleet => "portcullis_configuration_bytes_total",
    }
}

/// The EnvoyProxy that the class refers to.
fn envoy_proxy_manifest() -> String {
    format!(
        "
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {{namespace: portcullis, name: brief}}
spec:
  concurrency: 1
  shutdown: {{drainTimeout: 1s, minDrainDuration: 0s}}
  provider: {{type: Kubernetes, kubernetes: {{envoyDeployment: {{replicas: {PROXIES}}}}}}}
"
    )
}
