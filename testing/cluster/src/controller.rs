//! Runs Portcullis as a cluster's controller, with only the RBAC permissions in `deploy/`.

use std::{
    env,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{
    Api,
    api::DynamicObject,
    core::{ApiResource, GroupVersionKind},
};
use serde::Deserialize;

use portcullis_testkit::workspace;

use crate::{
    Cluster, Error, cluster::start::wait_for_object, control_plane, kubeconfig, network::FIRST_NODE,
    programs, static_binary,
};

/// The class of `deploy/gateway-class.yaml`.
pub const CLASS: &str = "portcullis";

/// The class of `deploy/envoy/gateway-class.yaml`.
pub const ENVOY_CLASS: &str = "portcullis-envoy";

/// The controller's xDS port.
pub(crate) const XDS_PORT: u16 = 18_000;

/// The namespace and the ServiceAccount of `deploy/controller.yaml`.
const ACCOUNT: &str = "portcullis";

impl Cluster {
    /// Installs the namespace, ServiceAccount, RBAC and GatewayClass for embedded mode, but not the Deployment.
    /// Returns a kubeconfig for the ServiceAccount that is valid for a day.
    ///
    /// # Errors
    /// If the API server rejects an object.
    pub fn install_controller(&self) -> Result<PathBuf, Error> {
        self.deploy(&["embedded", "rbac.yaml", "gateway-class.yaml"])?;
        let mut create = self.kubectl();
        create.args(["create", "token", ACCOUNT, "--namespace", ACCOUNT, "--duration=24h"]);
        let token = programs::output(&mut create)?;
        let path = self.folder().join("controller.kubeconfig");
        let server = SocketAddr::from((self.network().address(), control_plane::API_PORT));
        kubeconfig::write(&path, server, &self.folder().join("ca.crt"), token.trim())?;
        Ok(path)
    }

    /// Starts `portcullis controller` as the process `name` in the cluster's network namespace, with the cluster's
    /// address pool and a kubeconfig from [`Self::install_controller`].
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn start_controller(&mut self, name: &str, program: &Path, kubeconfig: &Path) -> Result<(), Error> {
        let mut command = self.controller_command(name, program, kubeconfig);
        self.run(name, &mut command)
    }

    /// The command that [`Self::start_controller`] runs, for callers that add options.
    #[must_use]
    pub fn controller_command(&self, name: &str, program: &Path, kubeconfig: &Path) -> Command {
        let mut command = self.command_with_dns(program);
        command.arg("controller").arg("--kubeconfig").arg(kubeconfig);
        command.args(["--address-pool", &self.network().cidrs(|ranges| ranges.gateways)]);
        command.args(["--node", FIRST_NODE]);
        // Normally set through the downward API. Leader election uses these names.
        command.env("POD_NAMESPACE", ACCOUNT).env("POD_NAME", name);
        command
    }

    /// Installs the additional RBAC for fleets, and the Envoy GatewayClass.
    ///
    /// # Errors
    /// If the API server rejects an object.
    pub fn install_fleets(&self) -> Result<(), Error> {
        self.deploy(&["envoy", "rbac-fleets.yaml"])
    }

    /// Applies parts of `deploy/`, except the Deployment and its Service, which are the only objects with the
    /// label.
    fn deploy(&self, parts: &[&str]) -> Result<(), Error> {
        let mut apply = self.kubectl();
        apply.args(["apply", "--server-side", "--selector=!app.kubernetes.io/name"]);
        for part in parts {
            apply.arg("--filename").arg(workspace::root().join("deploy").join(part));
        }
        programs::output(&mut apply).map(drop)
    }

    /// Like [`Self::controller_command`], in fleet mode with this engine (`envoy` or `native`).
    #[must_use]
    pub fn fleet_controller_command(
        &self,
        name: &str,
        engine: &str,
        program: &Path,
        kubeconfig: &Path,
    ) -> Command {
        self.fleet_controller_command_on(XDS_PORT, name, engine, program, kubeconfig)
    }

    /// Like [`Self::fleet_controller_command`], with another xDS port.
    pub(crate) fn fleet_controller_command_on(
        &self,
        xds_port: u16,
        name: &str,
        engine: &str,
        program: &Path,
        kubeconfig: &Path,
    ) -> Command {
        let mut command = self.command_with_dns(program);
        command.args(["controller", "--data-plane", "fleet", "--engine", engine]);
        command.arg("--kubeconfig").arg(kubeconfig);
        let address = SocketAddr::new(self.network().address_for_pods(), xds_port).to_string();
        command.args(["--xds-listen", &address, "--xds-address", &address]);
        command.env("POD_NAMESPACE", ACCOUNT).env("POD_NAME", name);
        command
    }

    /// Waits until a controller that was started under this name has accepted a class.
    ///
    /// # Errors
    /// If the controller exits or the wait times out.
    pub async fn await_class(&self, name: &str, class: &str) -> Result<(), Error> {
        let kind = GroupVersionKind::gvk("gateway.networking.k8s.io", "v1", "GatewayClass");
        let resource = ApiResource::from_gvk_with_plural(&kind, "gatewayclasses");
        let classes: Api<DynamicObject> = Api::all_with(self.client().await?, &resource);
        self.wait_until_ready(name, wait_for_object(classes, class, is_accepted)).await
    }
}

/// The binary that `PORTCULLIS_PROGRAM` names, or else the static `dist` build, which is rebuilt if needed.
///
/// # Errors
/// When it does not build.
pub fn program() -> Result<PathBuf, Error> {
    program_override().map_or_else(static_binary::build, Ok)
}

/// The path of [`program`], without building it.
pub(crate) fn path() -> PathBuf {
    program_override().unwrap_or_else(portcullis_workspace::cargo::static_binary_path)
}

fn program_override() -> Option<PathBuf> {
    env::var_os("PORTCULLIS_PROGRAM").map(PathBuf::from)
}

fn is_accepted(class: Option<&DynamicObject>) -> bool {
    #[derive(Deserialize)]
    struct Status {
        #[serde(default)]
        conditions: Vec<Condition>,
    }
    let status = class.and_then(|class| class.data.get("status")).map(Status::deserialize);
    let conditions = status.and_then(Result::ok).map_or_default(|status| status.conditions);
    conditions.iter().any(|condition| condition.type_ == "Accepted" && condition.status == "True")
}
