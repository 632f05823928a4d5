//! Envoys that get their configuration from the controller. They run without pods: the test does the kubelet's
//! work.

use std::{
    fs,
    net::SocketAddrV4,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use portcullis_fleet::{
    bootstrap::{AUTHORITY, CERTIFICATE},
    ca::CertificateAuthority,
    cluster::{ADMIN_SOCKET, BOOTSTRAP_FOLDER, CERTIFICATES},
};
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    client::{TrafficLoop, get},
    connections::admin_get,
    fixture::{CONTROLLER, Fixture, condition, condition_status, status},
    site::{BYSTANDER, SITE, route, service},
};

/// The controller's xDS port.
const PORT: u16 = 18_000;
/// The controller's admin port.
const ADMIN_PORT: u16 = 9975;
/// How long a new CA is trusted before it signs.
const CA_OVERLAP: &str = "40s";
/// The process name of the Envoy for the Gateway `web`.
const ENVOY: &str = "envoy";
/// An Envoy that has the certificate of `web` and requests the configuration of the Gateway `other`.
const IMPOSTOR: &str = "stranger";

/// The directory at which a kubelet would mount a Secret.
struct SecretMount(PathBuf);

impl SecretMount {
    /// Replaces all files atomically by swapping a symlink, as the kubelet does.
    fn write(&self, secret: &Secret) {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_nanos();
        let (version, link, data) = (format!("..{now}"), self.0.join("..data_tmp"), self.0.join("..data"));
        fs::create_dir_all(self.0.join(&version)).unwrap();
        for (name, bytes) in secret.data.as_ref().unwrap() {
            fs::write(self.0.join(&version).join(name), &bytes.0).unwrap();
            let _ = symlink(Path::new("..data").join(name), self.0.join(name)); // it exists after the first write
        }
        symlink(&version, &link).unwrap();
        fs::rename(&link, &data).unwrap();
    }
}

impl Fixture {
    /// Starts a controller whose fleets are Envoys.
    fn start_fleet_controller(&mut self) {
        let address = self.cluster.network().address();
        let mut command = self.cluster.network().command(&self.program);
        command.args(["controller", "--data-plane", "fleet", "--kubeconfig"]).arg(&self.kubeconfig);
        command.args(["--xds-listen", &format!("{address}:{PORT}"), "--xds-ca-overlap", CA_OVERLAP]);
        command.args(["--xds-address", &format!("{address}:{PORT}")]);
        let peer = self.cluster.network().machine_address().to_string();
        command.args(["--admin", &format!("{address}:{ADMIN_PORT}")]);
        command.args(["--admin-allow-from", &peer, "--admin-allow-host", "admin"]);
        command.env("POD_NAMESPACE", "portcullis").env("POD_NAME", CONTROLLER);
        self.cluster.run(CONTROLLER, &mut command).unwrap();
    }

    /// Starts an Envoy with a fleet's bootstrap, whose files are put in `folder`. It claims to belong to `fleet`.
    async fn start_envoy(&mut self, name: &str, fleet: &str, folder: &Path, concurrency: &str) {
        let program = portcullis_envoy::program().unwrap();
        let files: Api<ConfigMap> = Api::namespaced(self.client.clone(), SITE);
        let files =
            wait_for_async("the bootstrap is there", async || files.get_opt("web-envoys").await.unwrap())
                .await;
        let folder_of = |name: &str| folder.join(name).display().to_string();
        for file in ["bootstrap.json", CERTIFICATE, AUTHORITY] {
            let text = files.data.as_ref().unwrap()[file]
                .replace(CERTIFICATES, &folder_of("certificates"))
                .replace(BOOTSTRAP_FOLDER, &folder.display().to_string())
                .replace(ADMIN_SOCKET, &folder_of(&format!("{name}.sock")));
            fs::write(folder.join(file), text).unwrap();
        }
        let mut command = self.cluster.network().command(program);
        command.arg("--config-path").arg(folder.join("bootstrap.json")).args(["--service-node", name]);
        command.args(["--service-cluster", fleet, "--concurrency", concurrency, "--disable-hot-restart"]);
        self.cluster.run(name, &mut command).unwrap();
    }

    async fn secret(&self, namespace: &str, name: &str) -> Secret {
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), namespace);
        wait_for_async("the Secret is there", async || secrets.get_opt(name).await.unwrap()).await
    }
}

/// Gateways `web` and `other` on the same port, with ClusterIP Services.
fn site(fixture: &Fixture) -> String {
    let gateway = |name: &str| {
        format!(
            "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{namespace: {SITE}, name: {name}}}
spec:
  gatewayClassName: envoys
  listeners: [{{name: http, protocol: HTTP, port: 80}}]
---
"
        )
    };
    format!(
        "apiVersion: v1
kind: Namespace
metadata: {{name: {SITE}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {{namespace: {SITE}, name: proxy}}
spec:
  provider:
    type: Kubernetes
    kubernetes: {{envoyService: {{type: ClusterIP}}, envoyDeployment: {{replicas: 0}}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {{name: envoys}}
spec:
  controllerName: portcullis.dev/envoy-gateway-controller
  parametersRef: {{group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: {SITE}, name: proxy}}
---
{}{}{}---
{}",
        gateway("web"),
        gateway("other"),
        service("echo", fixture.cluster.network().address(), 3000),
        route("bystander", BYSTANDER)
    )
}

/// Installs a CA that is about to expire, which the controller must rotate without disruption.
async fn install_expiring_ca(fixture: &Fixture) {
    let old = CertificateAuthority::new(SystemTime::now() - Duration::from_secs(300 * 24 * 3600)).unwrap();
    let secret = Secret {
        metadata: kube::api::ObjectMeta { name: Some("portcullis-xds".to_owned()), ..Default::default() },
        string_data: Some(old.data().into_iter().map(|(name, text)| (name.to_owned(), text)).collect()),
        ..Secret::default()
    };
    let secrets: Api<Secret> = Api::namespaced(fixture.client.clone(), "portcullis");
    secrets.create(&Default::default(), &secret).await.unwrap();
}

/// A cluster with a controller in fleet mode and a site to serve.
async fn start_fixture() -> Option<Fixture> {
    let mut fixture = Fixture::shared().await?;
    fixture.install_crds(&["backends", "envoyproxies"]);
    let rights = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/rbac-fleets.yaml");
    fixture.cluster.apply(&fs::read_to_string(rights).unwrap()).unwrap();
    install_expiring_ca(&fixture).await;
    let address = fixture.cluster.network().address();
    let mut echo = fixture.cluster.network().command(&fixture.program);
    fixture.cluster.run("echo", echo.args(["echo", &format!("{address}:3000")])).unwrap();
    fixture.start_fleet_controller();
    fixture.cluster.apply(&site(&fixture)).unwrap();
    Some(fixture)
}

fn programmed_since(object: &kube::api::DynamicObject) -> Value {
    condition(status(object), "Programmed").unwrap()["lastTransitionTime"].clone()
}

/// The controller's dashboard shows and explains what its fleets serve. These Envoys are in no pod, so it reads none.
async fn check_dashboard(fixture: &Fixture) {
    let admin = SocketAddrV4::new(fixture.cluster.network().address(), ADMIN_PORT);
    for (path, text) in [
        ("/ui/".to_owned(), "Envoy engine · controller of fleets"),
        ("/ui/".to_owned(), "The figures are the sums of 0 proxy pods."),
        ("/ui/".to_owned(), BYSTANDER),
        ("/ui/routes".to_owned(), BYSTANDER),
        (format!("/ui/gateway?id=Gateway/{SITE}/web"), "HTTP :80"),
        (format!("/ui/explain?url={BYSTANDER}"), &*format!("{SITE}/bystander</a>, rule 0")),
        ("/ui/tap".to_owned(), "There is nothing to tap"),
    ] {
        wait_for_async(&format!("{path} shows {text}"), async || {
            let page = admin_get(admin, &path).await;
            if page.starts_with("HTTP/1.1 200") && page.contains(text) { Ok(()) } else { Err(page) }
        })
        .await;
    }
}

/// An Envoy Gateway is programmed only once its Envoy serves it. Its certificate gives no access to another
/// Gateway's configuration. CA rotation and a controller restart cause no failed request.
#[tokio::test(flavor = "multi_thread")]
async fn envoys_are_isolated_and_survive_ca_rotation_and_controller_restart() {
    let Some(mut fixture) = start_fixture().await else { return };
    let address = fixture.cluster.network().address();
    // No proxy is connected yet, and the Gateway's status says so.
    let is_pending = |status: &Value| {
        condition(status, "Programmed")
            .is_some_and(|found| found["status"] == "False" && found["reason"] == "Pending")
    };
    let gateway = fixture.wait_for_status("Gateway", SITE, "web", "waiting for its Envoys", is_pending).await;
    eprintln!("{}", condition(status(&gateway), "Programmed").unwrap()["message"]);

    let folder = tempfile::tempdir().unwrap();
    let mounted = SecretMount(folder.path().join("certificates"));
    let first = fixture.secret(SITE, "web-envoys-xds").await;
    mounted.write(&first);
    fixture.start_envoy(ENVOY, &format!("{SITE}/web"), folder.path(), "1").await;
    let gateway_address = fixture.address(SITE, "web").await;
    assert!(gateway_address.starts_with("10.96."), "{gateway_address} is the Service's address");
    let is_accepted = |status: &Value| condition_status(&status["parents"][0], "Accepted") == Some("True");
    fixture.wait_for_status("HTTPRoute", SITE, "bystander", "accepted", is_accepted).await;
    let address = address.to_string();
    let fetch_ok =
        async |host: &str| get(&address, host, "/").await.ok().filter(|(status, _)| *status == 200);
    wait_for_async("the bystander is served", async || fetch_ok(BYSTANDER).await).await;
    let programmed = programmed_since(&fixture.objects("v1", "Gateway", SITE).get("web").await.unwrap());
    check_dashboard(&fixture).await;

    // Its certificate gives no access to another Gateway's configuration.
    let other = tempfile::tempdir().unwrap();
    symlink(&mounted.0, other.path().join("certificates")).unwrap();
    fixture.start_envoy(IMPOSTOR, &format!("{SITE}/other"), other.path(), "1").await;
    let rejection = "is not valid for its node";
    wait_for_async("the impostor is rejected", async || {
        fixture.log(CONTROLLER).contains(rejection).then_some(())
    })
    .await;
    let other = fixture.objects("v1", "Gateway", SITE).get("other").await.unwrap();
    assert_eq!(condition_status(status(&other), "Programmed"), Some("False"));
    assert!(fixture.cluster.terminate(IMPOSTOR));

    // The CA is rotated, and every party trusts the new one in time.
    let traffic = TrafficLoop::start(&address, BYSTANDER);
    let is_reissued = async || {
        let secret = fixture.secret(SITE, "web-envoys-xds").await;
        let chain = |secret: &Secret| secret.data.as_ref().unwrap()["tls.crt"].clone();
        if chain(&secret) == chain(&first) {
            mounted.write(&secret); // the trust bundle changes first
            return None;
        }
        mounted.write(&secret);
        Some(())
    };
    wait_for_async("the new CA has signed the certificate", is_reissued).await;
    // Only a new connection has to present the new certificate.
    fixture.cluster.kill(CONTROLLER);
    fixture.start_fleet_controller();
    fixture.cluster.apply(&route("late", "late.example")).unwrap();
    wait_for_async("the late route is served", async || fetch_ok("late.example").await).await;
    fixture.wait_for_status("HTTPRoute", SITE, "late", "accepted", is_accepted).await;
    let gateway = fixture.objects("v1", "Gateway", SITE).get("web").await.unwrap();
    assert_eq!(
        programmed_since(&gateway),
        programmed,
        "the Gateway was reported as not programmed meanwhile"
    );
    let (failures, successes) = traffic.stop().await;
    assert_eq!(failures, Vec::<String>::new());
    assert!(successes > 100, "{successes} requests");
}
