//! A cluster with two nodes and a user's objects, and a shell in which the manual's commands run.
//!
//! The commands are changed only where a user would change them, and for the download of the CRDs.

use std::{
    env, fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    time::Duration,
};

use k8s_openapi::api::core::v1::Pod;
use portcullis_cluster_testing::{
    Additions, Cluster, Networking, Options,
    control_plane::{self, Kubernetes},
    controller, image, is_possible,
    registry::Image,
};
use portcullis_golang::{GATEWAY_API, Module};
use portcullis_testkit::{CertAndKey, wait_within, workspace};
use portcullis_workspace::releases;
use serde_json::{Value, json};

use crate::{
    load_balancer::LoadBalancer,
    manual::{INSTALL, Page},
    traffic::Traffic,
};

/// The repository in the manual's commands.
const REPOSITORY: &str = "registry.example/portcullis";

/// The chart in the install page's command.
const PUBLISHED_CHART: &str = "oci://IMAGE/charts/portcullis --version VERSION";

/// The selector of the controllers' pods.
pub(crate) const CONTROLLERS: &str = "app.kubernetes.io/name=portcullis";
/// The selector of all fleets' pods.
pub(crate) const FLEETS: &str = "portcullis.dev/fleet";

/// For the controllers and then the fleets to be replaced, one pod at a time.
pub(crate) const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Engine {
    Native,
    Envoy,
}

#[derive(Clone, Copy)]
pub(crate) enum KubernetesRelease {
    Newest,
    Oldest,
}

/// A release of Portcullis.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Release {
    Current,
    Earlier { commit: &'static str },
}

impl Release {
    pub(crate) const V0_2_0: Self = Self::Earlier { commit: releases::THIRD };
    pub(crate) const V0_3_0: Self = Self::Earlier { commit: releases::FOURTH };
    pub(crate) const V0_4_0: Self = Self::Earlier { commit: releases::FIFTH };

    /// An earlier release's tag is its commit, because its version may still be the current one.
    fn image(self) -> String {
        match self {
            Self::Current => image::NAME.to_owned(),
            Self::Earlier { commit } => format!("portcullis:{commit}"),
        }
    }
}

pub(crate) struct Installation {
    pub(crate) cluster: Cluster,
    engine: Engine,
    /// The shell's working directory.
    folder: PathBuf,
    /// The user's objects as they were created.
    users_objects: Value,
}

impl Installation {
    /// `None` if this machine cannot run clusters.
    pub(crate) async fn start(engine: Engine, release: KubernetesRelease) -> Option<Self> {
        if !is_possible() {
            return None;
        }
        let kubernetes = match release {
            KubernetesRelease::Newest => Kubernetes::Built(control_plane::program().unwrap()),
            KubernetesRelease::Oldest => {
                Kubernetes::Installed(provided(releases::OLDEST_KUBERNETES_VARIABLE))
            }
        };
        let earlier_image = |commit| {
            let binary = releases::binary(&provided(releases::DIRECTORY_VARIABLE), commit);
            (Release::Earlier { commit }.image(), Image::Portcullis(binary))
        };
        let additions = Additions {
            images: [releases::THIRD, releases::FOURTH, releases::FIFTH].map(earlier_image).into(),
            kubernetes: Some(kubernetes),
            ..Additions::default()
        };
        Self::start_with(engine, additions).await
    }

    /// Like [`Self::start`], but with these additions in place of the earlier releases' images.
    pub(crate) async fn start_with(engine: Engine, additions: Additions) -> Option<Self> {
        if !is_possible() {
            return None;
        }
        let kubernetes =
            additions.kubernetes.clone().unwrap_or_else(|| Kubernetes::default_release().unwrap());
        let additions = Additions { second_node: true, ..additions };
        let options = Options { name: format!("manual-{}", std::process::id()), bundle: None };
        let networking = Networking { dns: true, ..Networking::default() };
        let cluster = Cluster::start_with_additions(options, networking, additions).await.unwrap();
        let folder = cluster.folder().join("shell");
        prepare_folder(&folder, &kubernetes);
        let mut installation = Self { cluster, engine, folder, users_objects: Value::Null };
        installation.create_users_objects();
        installation.users_objects = installation.read_users_objects();
        Some(installation)
    }

    /// ingress-nginx itself does not run. The Ingresses have the status that it would write.
    fn create_users_objects(&self) {
        self.save("users.yaml", include_str!("users.yaml"));
        self.run("kubectl apply -f users.yaml");
        let certificate = CertAndKey::self_signed(&["default.example"]);
        self.save("tls.crt", &certificate.certificate);
        self.save("tls.key", &certificate.key);
        self.run("kubectl create secret tls default-certificate --namespace ingress-nginx --cert tls.crt --key tls.key");
        let status =
            json!({"status": {"loadBalancer": {"ingress": [{"hostname": "ingress-nginx.example"}]}}});
        self.run(&format!(
            "kubectl patch ingress shop internal admin --subresource status --type merge --patch '{status}'"
        ));
        self.run("kubectl rollout status deployment/shop --timeout 120s");
    }

    /// Installs the Gateway API's CRDs as the install page says, and Envoy Gateway's with these plural names.
    pub(crate) fn install_crds(&self, extensions: &[&str]) {
        let crds = INSTALL.block("standard-install.yaml");
        let (command, url) = crds.trim().rsplit_once(' ').unwrap();
        let module = GATEWAY_API.at(url.rsplit('/').nth(1).unwrap()).folder().unwrap();
        self.run(&format!("{command} {}/config/crd/standard", module.display()));
        for plural in extensions {
            let crd = Module::envoy_gateway_crd(plural).unwrap();
            self.run(&format!("kubectl apply --server-side -f {}", crd.display()));
        }
        self.cluster.wait_for_crds().unwrap();
    }

    /// Runs commands that name the published chart, with the chart of this clone.
    pub(crate) fn run_helm(&self, commands: &str) {
        self.run(&commands.replace(PUBLISHED_CHART, &chart_of_clone()));
    }

    /// Runs the install page's `helm install` with more options.
    pub(crate) fn install_chart(&self, options: &str) {
        let install = INSTALL.block("helm install");
        self.run_helm(&install.replace("--create-namespace", &format!("--create-namespace {options}")));
    }

    /// Installs the CRDs and that release's chart, as its install page says.
    pub(crate) fn install(&self, release: Release) {
        self.install_crds(&[]);
        let of_clone = chart_of_clone();
        let Release::Earlier { commit } = release else {
            assert!(INSTALL.0.contains(&of_clone), "the page says how to use the chart of a clone");
            self.install_chart("");
            return;
        };

        let archive = format!("git -C {} archive {commit} deploy docs", workspace::root().display());
        self.run(&format!("mkdir earlier; {archive} | tar -x -C earlier"));
        self.run(&format!("sed -i 's/^appVersion: .*/appVersion: {commit}/' earlier/deploy/helm/Chart.yaml"));
        let page = self.run("cat earlier/docs/start/install.md");
        let install = Page(&page).block("helm install").replace(PUBLISHED_CHART, &of_clone);
        self.run(&format!("cd earlier; {install}"));
    }

    /// Runs commands in the cluster's network, asserts that they succeed, and returns their output.
    pub(crate) fn run(&self, commands: &str) -> String {
        let mut shell = self.cluster.command("bash");
        shell.args(["-e", "-o", "pipefail", "-c", &self.for_engine(commands)]).current_dir(&self.folder);
        shell.env("PATH", format!("{}/bin:{}", self.folder.display(), env::var("PATH").unwrap()));
        let output = shell.env("HOME", &self.folder).output().unwrap();
        let stdout = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{commands}\n{stdout}{}", String::from_utf8_lossy(&output.stderr));
        stdout
    }

    /// Saves a file in the shell's working directory.
    pub(crate) fn save(&self, name: &str, text: &str) {
        fs::write(self.folder.join(name), self.for_engine(text)).unwrap();
    }

    /// The manual shows native fleets, and says what to change for Envoy.
    fn for_engine(&self, text: &str) -> String {
        if self.engine == Engine::Native {
            return text.to_owned();
        }
        text.replace(" --set fleet.engine=native", "")
            .replace("gatewayclass portcullis", "gatewayclass portcullis-envoy")
            .replace("gatewayClassName: portcullis", "gatewayClassName: portcullis-envoy")
            .replace("portcullis check", "portcullis check --envoy")
    }

    pub(crate) fn list(&self, arguments: &str) -> Vec<Value> {
        let list: Value =
            serde_json::from_str(&self.run(&format!("kubectl get {arguments} --output json"))).unwrap();
        list["items"].as_array().unwrap().clone()
    }

    /// Waits until both Gateways have their fleets, and every pod of Portcullis is ready and has this release's image.
    pub(crate) fn await_fleets(&self, release: Release) {
        let image = format!("/{}\"", release.image());
        wait_within(ROLLOUT_TIMEOUT, "the controllers and the fleets are rolled out", || {
            let mut deployments = self.list("deployments --all-namespaces");
            deployments.retain(|deployment| deployment["spec"].to_string().contains(REPOSITORY));
            let mut pods = self.list("pods --all-namespaces");
            pods.retain(|pod| pod["spec"].to_string().contains(REPOSITORY));
            let is_current = |pod: &Value| {
                pod["spec"].to_string().contains(&image) && pod["metadata"]["deletionTimestamp"].is_null()
            };
            let is_ready =
                |deployment: &Value| deployment["status"]["readyReplicas"] == deployment["spec"]["replicas"];
            if deployments.len() == 3 && deployments.iter().all(is_ready) && pods.iter().all(is_current) {
                return Ok(());
            }
            // Each poll starts kubectl twice, which takes processor time from the rollout.
            std::thread::sleep(Duration::from_secs(1));
            Err(self.run("kubectl get pods --all-namespaces --output wide"))
        });
    }

    /// Applies manifests.
    pub(crate) fn apply(&self, manifests: &str) {
        self.save("manifests.yaml", manifests);
        self.run("kubectl apply -f manifests.yaml");
    }

    /// Waits until the Gateway `web` is programmed and its fleet is rolled out, and returns its load balancer.
    pub(crate) fn await_gateway(&self, namespace: &str) -> LoadBalancer {
        self.gateway_address(namespace);
        let fleet = format!("deployment --namespace {namespace} --selector portcullis.dev/fleet");
        self.run(&format!("kubectl rollout status {fleet} --timeout 180s"));
        self.load_balancer(namespace)
    }

    /// The pods of a namespace that a selector matches.
    pub(crate) fn pods(&self, namespace: &str, selector: &str) -> Vec<Pod> {
        let pods = self.list(&format!("pods --namespace {namespace} --selector '{selector}'"));
        serde_json::from_value(pods.into()).unwrap()
    }

    /// The ID of the process in a pod's only container.
    pub(crate) fn process(&self, pod: &Pod) -> i32 {
        self.cluster.container_process(pod, &pod.spec.as_ref().unwrap().containers[0].name).unwrap()
    }

    /// The nodes of the fleet's pods in a namespace, sorted.
    pub(crate) fn nodes_of_fleet(&self, namespace: &str) -> Vec<String> {
        let pods = self.list(&format!("pods --namespace {namespace} --selector portcullis.dev/fleet"));
        let mut nodes: Vec<String> = pods.iter().map(|pod| text(&pod["spec"]["nodeName"])).collect();
        nodes.sort();
        nodes
    }

    /// Waits until the Gateway `web` is programmed, and returns its address.
    pub(crate) fn gateway_address(&self, namespace: &str) -> String {
        let gateway = format!("gateway/web --namespace {namespace}");
        self.run(&format!("kubectl wait {gateway} --for condition=Programmed --timeout 120s"));
        self.run(&format!("kubectl get {gateway} --output 'jsonpath={{.status.addresses[0].value}}'"))
    }

    /// The address in the status of each of the user's Ingresses.
    pub(crate) fn ingress_addresses(&self) -> Vec<String> {
        let address = |ingress: &Value| {
            let entry = &ingress["status"]["loadBalancer"]["ingress"][0];
            text(entry.get("ip").unwrap_or(&entry["hostname"]))
        };
        self.list("ingresses").iter().map(address).collect()
    }

    /// The load balancer of the fleet in a namespace, for its port 80.
    pub(crate) fn load_balancer(&self, namespace: &str) -> LoadBalancer {
        let address = |node: &Value| text(&node["status"]["addresses"][0]["address"]).parse().unwrap();
        let nodes = self.list("nodes").iter().map(address).collect();
        let services =
            self.list(&format!("services --namespace {namespace} --selector portcullis.dev/fleet"));
        let spec = &services[0]["spec"];
        let http = spec["ports"].as_array().unwrap().iter().find(|port| port["port"] == 80).unwrap();
        let port = |number: &Value| u16::try_from(number.as_u64().unwrap()).unwrap();
        LoadBalancer::new(nodes, port(&http["nodePort"]), port(&spec["healthCheckNodePort"]))
    }

    /// Asserts that no preStop hook and no request has failed so far, and that the user's objects are unchanged.
    pub(crate) fn assert_unharmed(&self, traffic: &Traffic, step: &str) {
        // An Envoy that is not drained loses requests only if it exits before kube-proxy has removed it.
        let events = self.list("events --all-namespaces --field-selector reason=FailedPreStopHook");
        let pods: Vec<String> = events.iter().map(|event| text(&event["involvedObject"]["name"])).collect();
        assert_eq!(pods, [""; 0], "preStop hooks failed during {step}");
        traffic.assert_no_failure(step);
        self.assert_users_objects_are_unchanged(step);
    }

    pub(crate) fn assert_users_objects_are_unchanged(&self, step: &str) {
        assert_eq!(self.read_users_objects(), self.users_objects, "after {step}");
    }

    /// The objects with the label of `users.yaml`, without their statuses.
    fn read_users_objects(&self) -> Value {
        let mut objects = self
            .list("ingresses,deployments,services,secrets,configmaps --all-namespaces --selector owner=user");
        assert_eq!(objects.len(), 7, "an object has lost its label");
        for object in &mut objects {
            object["status"].take();
            object["metadata"]["resourceVersion"].take();
        }
        objects.into()
    }
}

fn chart_of_clone() -> String {
    format!("deploy/helm --set image.repository={REPOSITORY}")
}

/// Creates a directory that has `deploy`, as a clone does, and the programs that the manual needs in `bin`.
fn prepare_folder(folder: &Path, kubernetes: &Kubernetes) {
    let bin = folder.join("bin");
    fs::create_dir_all(&bin).unwrap();
    symlink(workspace::root().join("deploy"), folder.join("deploy")).unwrap();
    symlink(provided(releases::HELM_VARIABLE), bin.join("helm")).unwrap();
    symlink(controller::program().unwrap(), bin.join("portcullis")).unwrap();
    let words: Vec<String> =
        kubernetes.command_line("kubectl").iter().map(|word| format!("'{}'", word.display())).collect();
    fs::write(bin.join("kubectl"), format!("#!/bin/sh\nexec {} \"$@\"\n", words.join(" "))).unwrap();
    fs::set_permissions(bin.join("kubectl"), fs::Permissions::from_mode(0o755)).unwrap();
}

pub(crate) fn provided(variable: &str) -> PathBuf {
    env::var_os(variable).expect("run `cargo xtask test --only manual`").into()
}

pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}
