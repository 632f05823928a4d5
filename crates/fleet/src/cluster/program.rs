//! Describes the proxy that a Gateway's pods run, which is Envoy or our own (*native*) proxy, and where its files are in the pod.

use std::collections::BTreeMap;

/// The mount path of the pods' mTLS credentials: `tls.crt`, `tls.key` and `ca.crt`. They may be renewed in place.
pub const CERTIFICATES: &str = "/etc/portcullis/xds";
/// The name of the container port for metrics and health checks.
pub const METRICS_PORT_NAME: &str = "observed";
/// The Unix socket of Envoy's admin endpoint in its pod.
pub const ADMIN_SOCKET: &str = "/run/portcullis/admin.sock";
/// The only directory that Envoy can write to.
pub(super) const RUN_FOLDER: &str = "/run/portcullis";
/// The directory in which the native proxy saves its last configuration.
pub const STATE_FOLDER: &str = "/var/lib/portcullis";
/// The directory in which the native proxy buffers large request bodies. It is the default of `--spool-dir`.
pub(super) const SPOOL_FOLDER: &str = "/var/tmp";
/// The directory of Envoy's bootstrap.
pub const BOOTSTRAP_FOLDER: &str = "/etc/portcullis/bootstrap";
/// The file name of Envoy's bootstrap in [`BOOTSTRAP_FOLDER`].
pub(super) const BOOTSTRAP_FILE: &str = "bootstrap.json";
/// The port for health and metrics, unless a listener uses it. It is above the usual listener ports, and below the
/// node port and ephemeral ranges.
pub(super) const FIRST_METRICS_PORT: u16 = 19_001;

/// The proxy that a fleet's pods run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Program {
    /// Envoy.
    Envoy(Envoy),
    /// The native proxy.
    Native(Native),
}

/// An Envoy in a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envoy {
    /// Envoy's image, which must have `envoy` on its `PATH`.
    pub image: String,
    /// The Portcullis image, whose binary drains Envoy.
    pub own_image: String,
    /// Envoy's bootstrap, the same for all pods. It has the admin endpoint at [`ADMIN_SOCKET`], serves `/readyz`,
    /// `/livez` and `/metrics` on [`metrics_port`](super::Fleet::metrics_port), and leaves Envoy's `node` to the
    /// pod's arguments.
    pub bootstrap: String,
    /// Other files in [`BOOTSTRAP_FOLDER`] that the bootstrap refers to, by name.
    pub files: BTreeMap<&'static str, String>,
    /// `node.cluster`, shared by all Envoys with the same configuration.
    pub cluster: String,
}

/// The native proxy in a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Native {
    /// The proxy's image.
    pub image: String,
    /// The proxy's arguments, except those derived from the settings: `--drain-delay`, `--drain-timeout`, `--workers`
    /// and `--log`.
    pub arguments: Vec<String>,
}

impl Program {
    /// The default image. The settings may override its repository or tag.
    pub(super) fn image(&self) -> &str {
        match self {
            Self::Envoy(envoy) => &envoy.image,
            Self::Native(native) => &native.image,
        }
    }

    /// The container's name. For Envoy it is the same as in Envoy Gateway, so that patches written for Envoy Gateway still apply.
    pub(super) fn container(&self) -> &'static str {
        match self {
            Self::Envoy(_) => "envoy",
            Self::Native(_) => "portcullis",
        }
    }
}
