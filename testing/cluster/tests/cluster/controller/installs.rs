//! Each way to install serves traffic, from the image and under its pods' security contexts.

mod busy_cluster;
pub(super) mod process;
mod watched_namespaces;

use std::path::Path;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::ListParams};
use portcullis_cluster_testing::{
    Networking, chart,
    controller::{CLASS, ENVOY_CLASS},
};
use portcullis_testkit::{wait_for, wait_for_async};

use self::process::{Process, Restrictions};
use crate::controller::{
    certificates::{Tls, secret, send_request},
    client::get,
    fixture::Fixture,
};

/// The host that every Gateway serves.
const HOST: &str = "tls.example";

const RESTRICTED: Restrictions = Restrictions {
    uid: 65_532,
    capabilities: 0,
    no_new_privileges: true,
    seccomp: true,
    read_only_root: true,
};

/// `CAP_NET_BIND_SERVICE`.
const NET_BIND_SERVICE: u64 = 1 << 10;

/// Gives pods a UID and an `fsGroup` unless they have their own, as OpenShift does.
const ASSIGN_UIDS: &str = "apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: assign-uids}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  matchConditions:
    - name: unset
      expression: '!object.spec.?securityContext.?runAsUser.hasValue() && !object.spec.?securityContext.?fsGroup.hasValue()'
  mutations:
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: >
          Object{spec: Object.spec{securityContext: Object.spec.securityContext{runAsUser: 1000680000, fsGroup: 1000680000}}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: assign-uids}
spec: {policyName: assign-uids}
";

impl Fixture {
    /// Installs a release in a namespace of its name, which enforces this Pod Security Standard. The name must not be
    /// `portcullis`, whose ServiceAccount has the fixture's permissions.
    fn install_release(&self, release: &str, standard: &str, values: &str) {
        self.cluster.apply(&namespace(release, standard)).unwrap();
        // As with Helm, a pod does not start before its roles exist.
        let manifests = chart::render(release, release, values).unwrap();
        let mut documents = Vec::from_iter(manifests.split("\n---\n"));
        documents.sort_by_key(|document| document.lines().any(|line| line == "kind: Deployment"));
        self.cluster.apply(&documents.join("\n---\n")).unwrap();
    }

    /// Creates a Gateway and a backend in a new namespace, and asserts that ports 80 and 443 are served.
    async fn assert_serves(&self, site: &str, class: &str) {
        let tls = Tls::self_signed(HOST);
        let objects =
            [namespace(site, "restricted"), secret(site, "certificate", &tls), objects(site, class)];
        self.cluster.apply(&objects.join("---\n")).unwrap();
        let address = self.address(site, "web").await;
        wait_for_async("port 80 is served", async || match get(&address, HOST, "/").await? {
            (200, _) => Ok(()),
            other => Err(format!("{other:?}")),
        })
        .await;
        let mut connection =
            wait_for_async("port 443 is served", async || tls.connect_tls(&address).await).await;
        assert_eq!(send_request(&mut connection).await, "HTTP/1.1 200 OK");
    }

    /// The name of a ready pod with this label.
    async fn ready_pod(&self, namespace: &str, label: &str) -> String {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
        self.cluster
            .wait(&["pods", "--namespace", namespace, "--selector", label], "condition=Ready")
            .unwrap();
        let pods = pods.list(&ListParams::default().labels(label)).await.unwrap();
        pods.items[0].metadata.name.clone().unwrap()
    }

    /// The Portcullis process of a ready pod with this label.
    async fn process(&self, namespace: &str, label: &str) -> Process {
        Process::find(&self.ready_pod(namespace, label).await, "/portcullis").unwrap()
    }

    /// Installs the chart's default release and one with native fleets, and asserts that both serve.
    async fn assert_fleets_serve(&self, values: &str, expected: Restrictions) {
        self.install_release("envoy", "restricted", values);
        self.install_release("native", "restricted", &format!("{values}\nfleet: {{engine: native}}"));
        tokio::join!(self.assert_serves("envoy-site", ENVOY_CLASS), self.assert_serves("native-site", CLASS));
        for release in ["envoy", "native"] {
            let controller = self.process(release, "app.kubernetes.io/name").await;
            assert_eq!(controller.restrictions(), expected, "the controller of {release}");
            assert!(controller.has("/portcullis") && !controller.has("/bin"), "it runs from the image");
        }

        let pod = self.ready_pod("envoy-site", "portcullis.dev/fleet").await;
        assert_eq!(Process::find(&pod, "envoy").unwrap().restrictions(), expected, "Envoy");
        self.kubectl(&["delete", "pod", &pod, "--namespace=envoy-site", "--wait=false"]);
        let drain = wait_for("the preStop hook runs", || Process::find(&pod, "/opt/portcullis/portcullis"));
        assert_eq!(drain.restrictions(), expected, "the binary that the init container installed");

        let native = self.process("native-site", "portcullis.dev/fleet").await;
        assert_eq!(native.restrictions(), expected, "the native proxy");
        wait_for("the configuration is saved", || native.has("/var/lib/portcullis/configuration"));
        assert_eq!(native.mount("/var/lib/portcullis").0, "tmpfs", "private keys stay in memory");
    }

    async fn assert_embedded_serves(&self, namespace: &str) {
        self.assert_serves("site", CLASS).await;
        let controller = self.process(namespace, "app.kubernetes.io/name").await;
        assert_eq!(controller.restrictions(), Restrictions { capabilities: NET_BIND_SERVICE, ..RESTRICTED });
    }
}

fn namespace(name: &str, standard: &str) -> String {
    format!(
        "apiVersion: v1
kind: Namespace
metadata: {{name: {name}, labels: {{pod-security.kubernetes.io/enforce: {standard}}}}}
"
    )
}

/// A Gateway, and a route to `portcullis echo`.
fn objects(site: &str, class: &str) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{namespace: {site}, name: web}}
spec:
  gatewayClassName: {class}
  listeners:
    - {{name: http, protocol: HTTP, port: 80}}
    - {{name: https, protocol: HTTPS, port: 443, tls: {{certificateRefs: [{{name: certificate}}]}}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{namespace: {site}, name: echo}}
spec: {{parentRefs: [{{name: web}}], rules: [{{backendRefs: [{{name: echo, port: 3000}}]}}]}}
---
apiVersion: v1
kind: Service
metadata: {{namespace: {site}, name: echo}}
spec: {{selector: {{app: echo}}, ports: [{{port: 3000}}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{namespace: {site}, name: echo}}
spec:
  selector: {{matchLabels: {{app: echo}}}}
  template:
    metadata: {{labels: {{app: echo}}}}
    spec:
      securityContext: {{runAsNonRoot: true, seccompProfile: {{type: RuntimeDefault}}}}
      containers:
        - name: echo
          image: portcullis:0.5.0
          args: [echo, '0.0.0.0:3000']
          securityContext: {{allowPrivilegeEscalation: false, capabilities: {{drop: [ALL]}}}}
"
    )
}

/// A cluster in which proxies find their controllers by the name of a Service.
async fn with_cluster_dns(name: &str) -> Option<Fixture> {
    Fixture::with_networking(name, Networking { dns: true, ..Networking::default() }).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_charts_fleets_serve_without_privileges() {
    let Some(fixture) = with_cluster_dns("installs").await else { return };
    fixture.assert_fleets_serve("", RESTRICTED).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_charts_fleets_serve_with_uids_that_the_platform_assigns() {
    let Some(fixture) = with_cluster_dns("platform-uids").await else { return };
    fixture.cluster.apply(ASSIGN_UIDS).unwrap();
    wait_for("the policy applies", || {
        let mut run = fixture.cluster.kubectl();
        run.args(["run", "probe", "--image=none", "--dry-run=server", "--output=json"]);
        String::from_utf8_lossy(&run.output().unwrap().stdout).contains("1000680000")
    });
    fixture
        .assert_fleets_serve("platformUIDs: true", Restrictions { uid: 1_000_680_000, ..RESTRICTED })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_charts_embedded_mode_binds_ports_80_and_443_without_root() {
    let Some(fixture) = Fixture::shared().await else { return };
    fixture.install_release("embedded", "privileged", "dataPlane: embedded");
    fixture.assert_embedded_serves("embedded").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_embedded_manifests_bind_ports_80_and_443_without_root() {
    let Some(fixture) = Fixture::shared().await else { return };
    let manifests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/embedded");
    fixture.kubectl(&["apply", "--server-side", "--filename", manifests.to_str().unwrap()]);
    fixture.assert_embedded_serves("portcullis").await;
}
