//! Envoys that take what they serve from the controller. They run on the host, without pods: this test does what a kubelet
//! would.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use portcullis_fleet::{
    authority::Authority,
    bootstrap::{AUTHORITY, CERTIFICATE},
    cluster::{ADMIN_SOCKET, BOOTSTRAP_FOLDER, CERTIFICATES},
};
use portcullis_golang::Module;
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    client::{Visitor, get},
    site::{BYSTANDER, SITE, route, service},
    stage::{CONTROLLER, Stage, condition, status, verdict},
};

/// Where the controller gives Envoys what they serve.
const PORT: u16 = 18_000;
/// How long a new authority is trusted before it signs.
const OVERLAP: &str = "40s";
/// The Envoy of the Gateway `web`, as a program of the cluster.
const ENVOY: &str = "envoy";
/// One that has the certificate of `web`, and asks for what is the Gateway `other`'s.
const STRANGER: &str = "stranger";

/// The folder that a kubelet would mount a Secret at.
struct Mounted(PathBuf);

impl Mounted {
    /// Replaces all files at once, as a kubelet does: by a link to a folder with the new ones.
    fn write(&self, secret: &Secret) {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_nanos();
        let (version, link, data) = (format!("..{now}"), self.0.join("..data_tmp"), self.0.join("..data"));
        fs::create_dir_all(self.0.join(&version)).unwrap();
        for (name, bytes) in secret.data.as_ref().unwrap() {
            fs::write(self.0.join(&version).join(name), &bytes.0).unwrap();
            let _ = symlink(Path::new("..data").join(name), self.0.join(name)); // there since the first time
        }
        symlink(&version, &link).unwrap();
        fs::rename(&link, &data).unwrap();
    }
}

impl Stage {
    /// Starts a controller whose fleets are Envoys.
    fn start_fleet_controller(&mut self) {
        let address = self.cluster.network().address();
        let mut command = self.cluster.network().command(&self.program);
        command.args(["controller", "--data-plane", "fleet", "--kubeconfig"]).arg(&self.kubeconfig);
        command.args(["--xds-listen", &format!("{address}:{PORT}"), "--xds-ca-overlap", OVERLAP]);
        command.args(["--xds-address", &format!("{address}:{PORT}")]);
        command.env("POD_NAMESPACE", "portcullis").env("POD_NAME", CONTROLLER);
        self.cluster.run(CONTROLLER, &mut command).unwrap();
    }

    /// Starts an Envoy with the bootstrap of a fleet's pods, whose files are in `folder` here. It says that it is of `fleet`.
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

/// Gateways `web` and `other` on the same port, whose Services are of the cluster alone.
fn site(stage: &Stage) -> String {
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
        service("echo", stage.cluster.network().address(), 3000),
        route("bystander", BYSTANDER)
    )
}

/// An authority that is about to end, which the controller has to replace while all goes on.
async fn old_authority(stage: &Stage) {
    let old = Authority::new(SystemTime::now() - Duration::from_secs(300 * 24 * 3600)).unwrap();
    let secret = Secret {
        metadata: kube::api::ObjectMeta { name: Some("portcullis-xds".to_owned()), ..Default::default() },
        string_data: Some(old.data().into_iter().map(|(name, text)| (name.to_owned(), text)).collect()),
        ..Secret::default()
    };
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), "portcullis");
    secrets.create(&Default::default(), &secret).await.unwrap();
}

/// A cluster with a controller of fleets, and a site to serve.
async fn prepared() -> Option<Stage> {
    let mut stage = Stage::prepare("fleets", Some(Default::default())).await?;
    for plural in ["backends", "envoyproxies"] {
        let definition = Module::envoy_gateway_crd(plural).unwrap();
        stage.cluster.apply(&fs::read_to_string(definition).unwrap()).unwrap();
    }
    let rights = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/rbac-fleets.yaml");
    stage.cluster.apply(&fs::read_to_string(rights).unwrap()).unwrap();
    old_authority(&stage).await;
    let address = stage.cluster.network().address();
    let mut echo = stage.cluster.network().command(&stage.program);
    stage.cluster.run("echo", echo.args(["echo", &format!("{address}:3000")])).unwrap();
    stage.start_fleet_controller();
    stage.cluster.apply(&site(&stage)).unwrap();
    Some(stage)
}

fn since(object: &kube::api::DynamicObject) -> Value {
    condition(status(object), "Programmed").unwrap()["lastTransitionTime"].clone()
}

/// A Gateway of the Envoy class is programmed when its Envoy serves it, and not before; its certificate opens nothing of
/// another Gateway; and no client notices that the authority is replaced, or the controller.
#[tokio::test(flavor = "multi_thread")]
async fn envoys_serve_what_is_theirs_whatever_becomes_of_authority_and_controller() {
    let Some(mut stage) = prepared().await else { return };
    let address = stage.cluster.network().address();
    // Nobody serves yet, and the Gateway says what it waits for.
    let waits = |status: &Value| {
        condition(status, "Programmed")
            .is_some_and(|found| found["status"] == "False" && found["reason"] == "Pending")
    };
    let gateway = stage.when("Gateway", SITE, "web", "waiting for its Envoys", waits).await;
    eprintln!("{}", condition(status(&gateway), "Programmed").unwrap()["message"]);

    let folder = tempfile::tempdir().unwrap();
    let mounted = Mounted(folder.path().join("certificates"));
    let first = stage.secret(SITE, "web-envoys-xds").await;
    mounted.write(&first);
    stage.start_envoy(ENVOY, &format!("{SITE}/web"), folder.path(), "1").await;
    let reached = stage.address(SITE, "web").await;
    assert!(reached.starts_with("10.96."), "{reached} is the Service's address");
    let is_accepted = |status: &Value| verdict(&status["parents"][0], "Accepted") == Some("True");
    stage.when("HTTPRoute", SITE, "bystander", "accepted", is_accepted).await;
    let address = address.to_string();
    let asks = async |host: &str| get(&address, host, "/").await.ok().filter(|(status, _)| *status == 200);
    wait_for_async("the bystander is served", async || asks(BYSTANDER).await).await;
    let programmed = since(&stage.objects("v1", "Gateway", SITE).get("web").await.unwrap());

    // Its certificate opens nothing of another Gateway.
    let other = tempfile::tempdir().unwrap();
    symlink(&mounted.0, other.path().join("certificates")).unwrap();
    stage.start_envoy(STRANGER, &format!("{SITE}/other"), other.path(), "1").await;
    let refused = "does not speak for its node";
    wait_for_async("the stranger is refused", async || stage.log(CONTROLLER).contains(refused).then_some(()))
        .await;
    let other = stage.objects("v1", "Gateway", SITE).get("other").await.unwrap();
    assert_eq!(verdict(status(&other), "Programmed"), Some("False"));
    assert!(stage.cluster.terminate(STRANGER));

    // The authority is replaced; all get to know of it in time.
    let visitor = Visitor::start(&address, BYSTANDER);
    let signs = async || {
        let secret = stage.secret(SITE, "web-envoys-xds").await;
        let chain = |secret: &Secret| secret.data.as_ref().unwrap()["tls.crt"].clone();
        if chain(&secret) == chain(&first) {
            mounted.write(&secret); // whom to trust changes before
            return None;
        }
        mounted.write(&secret);
        Some(())
    };
    wait_for_async("another authority signs", signs).await;
    // Only who starts anew has to show the new certificate.
    stage.cluster.kill(CONTROLLER);
    stage.start_fleet_controller();
    stage.cluster.apply(&route("late", "late.example")).unwrap();
    wait_for_async("the late route is served", async || asks("late.example").await).await;
    stage.when("HTTPRoute", SITE, "late", "accepted", is_accepted).await;
    let gateway = stage.objects("v1", "Gateway", SITE).get("web").await.unwrap();
    assert_eq!(since(&gateway), programmed, "the Gateway was said not to be served meanwhile");
    let (wrong, right) = visitor.end().await;
    eprintln!("{right} requests");
    assert_eq!(wrong, Vec::<String>::new());
    assert!(right > 100);
}
