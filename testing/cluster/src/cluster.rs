//! The handle to a running test cluster: its clients, kubectl, and the processes in its network namespace.

mod cert_manager;
mod dns;
mod faults;
mod node;
mod pods;
mod reset;
pub(crate) mod start;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig},
};

pub use self::{reset::Baseline, start::Additions};
use crate::{
    Bundle, Cgroup, Error,
    control_plane::Kubernetes,
    network::Network,
    processes::{Component, ProcessId},
    programs, state,
};

/// How long to wait for a condition of an object.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// If this variable is set, clusters are left running when dropped, to examine a failure.
const KEEP_VARIABLE: &str = "PORTCULLIS_KEEP_CLUSTER";

/// Options for starting a cluster.
#[derive(Clone, Debug)]
pub struct Options {
    /// The cluster's name, also used for its directory.
    pub name: String,
    /// The CRDs to install; `None` for a cluster without the Gateway API.
    pub bundle: Option<Bundle>,
}

impl Default for Options {
    /// Named after this process, with the CRDs of the release that Portcullis implements.
    fn default() -> Self {
        Self { name: format!("process-{}", std::process::id()), bundle: Some(Bundle::default()) }
    }
}

/// A running cluster. It is removed when dropped, unless [`Self::leave_running`] was called or
/// `PORTCULLIS_KEEP_CLUSTER` is set.
#[derive(Debug)]
pub struct Cluster {
    name: String,
    folder: PathBuf,
    network: Network,
    /// The parents of its nodes' cgroups.
    cgroups: Vec<Cgroup>,
    /// Provides etcd and kubectl, whichever release the other components are of.
    default_release: Kubernetes,
    kubernetes: Kubernetes,
    components: Vec<Component>,
    remove_on_drop: bool,
}

impl Cluster {
    /// Attaches to a cluster that was left running.
    ///
    /// # Errors
    /// If there is none with this name, or its binaries cannot be found.
    pub fn attach(name: &str) -> Result<Self, Error> {
        let record = state::read(name).ok_or_else(|| Error::Absent(name.to_owned()))?;
        let folder = state::folder(name);
        let attach = |(name, id): (String, _)| Component::attach(name.clone(), id, log_file(&folder, &name));
        let network = record.network();
        let default_release = Kubernetes::default_release()?;
        Ok(Self {
            name: name.to_owned(),
            network,
            cgroups: record.cgroups,
            kubernetes: default_release.clone(),
            default_release,
            components: record.processes.into_iter().map(attach).collect(),
            remove_on_drop: false,
            folder,
        })
    }

    /// Keeps the cluster running after this process exits.
    ///
    /// # Errors
    /// If the cluster's record cannot be written.
    pub fn leave_running(mut self) -> Result<(), Error> {
        self.remove_on_drop = false;
        self.record(None)
    }

    /// The admin kubeconfig. It works on the host and in the cluster's network namespace.
    #[must_use]
    pub fn kubeconfig(&self) -> PathBuf {
        self.folder.join("kubeconfig")
    }

    /// An admin client.
    ///
    /// # Errors
    /// When the kubeconfig cannot be used.
    pub async fn client(&self) -> Result<Client, Error> {
        let invalid = |error| Error::Kubeconfig(Box::new(error));
        let kubeconfig = Kubeconfig::read_from(self.kubeconfig()).map_err(invalid)?;
        let options = KubeConfigOptions::default();
        let config = Config::from_custom_kubeconfig(kubeconfig, &options).await.map_err(invalid)?;
        Ok(Client::try_from(config)?)
    }

    /// A kubectl command with the admin kubeconfig.
    #[must_use]
    pub fn kubectl(&self) -> Command {
        let mut command = Command::new("env");
        command.args(self.default_release.command_line("kubectl")).envs(self.client_environment());
        command
    }

    /// The variables that point kubectl and Helm at this cluster. Their default cache is shared by all clusters that
    /// have had the same address, so it could list the API versions of another release of Kubernetes.
    fn client_environment(&self) -> [(&'static str, PathBuf); 2] {
        [("KUBECONFIG", self.kubeconfig()), ("KUBECACHEDIR", self.folder.join("kubectl-cache"))]
    }

    /// Applies manifests, YAML or JSON, as `kubectl apply --server-side` does.
    ///
    /// # Errors
    /// If the API server rejects a manifest.
    pub fn apply(&self, manifests: &str) -> Result<(), Error> {
        let mut command = self.kubectl();
        programs::feed(command.args(["apply", "--server-side", "--force-conflicts", "-f", "-"]), manifests)
            .map(drop)
    }

    /// Installs or replaces a release's CRDs, and waits until they are established.
    ///
    /// # Errors
    /// If the API server rejects a CRD.
    pub fn install(&self, bundle: &Bundle) -> Result<(), Error> {
        let mut command = self.kubectl();
        command.args(["apply", "--server-side", "--force-conflicts"]);
        for file in bundle.files()? {
            command.arg("--filename").arg(file);
        }
        programs::output(&mut command)?;
        self.wait_for_crds()
    }

    /// Runs `kubectl wait --for` with a timeout of one minute.
    ///
    /// # Errors
    /// If it times out.
    pub fn wait(&self, objects: &[&str], condition: &str) -> Result<(), Error> {
        let mut command = self.kubectl();
        let timeout = format!("--timeout={}s", WAIT_TIMEOUT.as_secs());
        command.args(["wait", &timeout, &format!("--for={condition}")]).args(objects);
        programs::output(&mut command).map(drop)
    }

    /// Waits until all CRDs are established.
    ///
    /// # Errors
    /// If it times out.
    pub fn wait_for_crds(&self) -> Result<(), Error> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            match self.wait(&["crd", "--all"], "condition=Established") {
                // kubectl fails instead of waiting while a new CRD's conditions are still null.
                Err(Error::Exit { said: stderr, .. })
                    if stderr.contains("accessor error") && Instant::now() < deadline => {}
                result => return result,
            }
        }
    }

    /// The cluster's network.
    #[must_use]
    pub const fn network(&self) -> Network {
        self.network
    }

    /// A command that runs a program in the cluster's network, with an administrator's kubeconfig. It uses the
    /// cluster's DNS, if there is one.
    #[must_use]
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = self.command_with_dns(program);
        command.envs(self.client_environment());
        command
    }

    /// Starts a process that runs until the cluster is removed or it is [killed](Self::kill). Its output goes to a
    /// [log](Self::log). No process with this name may be running.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn run(&mut self, name: &str, command: &mut Command) -> Result<(), Error> {
        let component = Component::start(name, command, log_file(&self.folder, name))?;
        self.components.retain(|other| other.name != name);
        self.components.push(component);
        self.record(self.remove_on_drop.then(ProcessId::current))
    }

    /// Kills a control plane component or a process started by [`Self::run`], to simulate a crash.
    pub fn kill(&mut self, name: &str) {
        self.components.iter_mut().filter(|component| component.name == name).for_each(Component::kill);
    }

    /// The ID of the named process. For a command in the cluster's network namespace, this is the program itself,
    /// not a wrapper.
    #[must_use]
    pub fn process(&self, name: &str) -> Option<i32> {
        self.components.iter().find(|component| component.name == name).map(|component| component.id.number())
    }

    /// The resident memory of the named process, in bytes; `None` if it is not running.
    #[must_use]
    pub fn resident_memory(&self, name: &str) -> Option<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.process(name)?)).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
        let kibibytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
        Some(kibibytes * 1024)
    }

    /// Sends SIGTERM to the named process and waits until it exits. Returns whether it was running.
    pub fn terminate(&mut self, name: &str) -> bool {
        let component = self.components.iter_mut().find(|component| component.name == name);
        component.is_some_and(Component::terminate)
    }

    /// The cluster's directory, which is removed with it.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The log file of `etcd`, `kube-apiserver`, `kube-controller-manager`, `kube-scheduler`, `registry`, `load-balancer`,
    /// `node` (the kubelet and containerd), `node-kube-proxy`, or a process started by [`Self::run`].
    /// The name `audit` gives the audit log of ServiceAccounts' requests, as JSON lines.
    #[must_use]
    pub fn log(&self, name: &str) -> Option<PathBuf> {
        let log = log_file(&self.folder, name);
        log.exists().then_some(log)
    }

    fn record(&self, owner: Option<ProcessId>) -> Result<(), Error> {
        let ids = self.components.iter().map(|component| (component.name.clone(), component.id.clone()));
        let record = state::Record {
            number: self.network.number(),
            networking: self.network.options(),
            cgroups: self.cgroups.clone(),
            owner,
            processes: ids.collect(),
        };
        state::write(&self.name, &record)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if !self.remove_on_drop {
            return;
        }
        if std::env::var_os(KEEP_VARIABLE).is_some() && self.record(None).is_ok() {
            return eprintln!(
                "cluster {} is still running: KUBECONFIG={}",
                self.name,
                self.kubeconfig().display()
            );
        }
        // If this fails, the next cluster to start cleans up.
        if let Err(error) = state::remove(&self.name) {
            eprintln!("cluster {}: {error}", self.name);
        }
        self.components.iter_mut().for_each(Component::reap);
    }
}

fn log_file(folder: &Path, component: &str) -> PathBuf {
    folder.join("logs").join(format!("{component}.log"))
}

/// Creates a subdirectory of the cluster's directory.
fn make_folder(folder: &Path, name: &str) -> Result<PathBuf, Error> {
    let path = folder.join(name);
    fs::create_dir_all(&path).map_err(Error::file(&path))?;
    Ok(path)
}
