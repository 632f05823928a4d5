//! The options of a local Envoy, and the arguments and *bootstrap* that follow from them. The bootstrap is the
//! configuration file that Envoy reads when it starts.
//!
//! A user can patch the bootstrap in an EnvoyProxy. The real bootstrap has paths in a temporary directory, which differ on every run. So the patch is
//! applied to the *canonical* bootstrap, which has fixed placeholders instead. The placeholders are replaced afterwards.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Map, Value};

use crate::bootstrap::{
    Bootstrap, Discovery, IGNORE_UNKNOWN_FIELDS, Metrics, ResourceLimits, apply_limits, forward_dashboard,
    set_listener_address,
};

/// The placeholder for Envoy's directory in the canonical bootstrap.
const PLACEHOLDER_DIRECTORY: &str = "/run/portcullis";
/// The placeholder for the xDS socket.
const PLACEHOLDER_XDS_SOCKET: &str = "/run/portcullis/discovery.sock";

/// The placeholder for the metrics and health address.
const PLACEHOLDER_METRICS_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9975);

/// Our default for Envoy's limit on downstream connections. It is the same as that of our own (*native*) proxy.
pub const MAX_CONNECTIONS: u64 = 50_000;

/// The options of a local Envoy.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// `node.id`, which identifies this Envoy.
    pub node: String,
    /// `node.cluster`, shared by all Envoys with the same configuration.
    pub cluster: String,
    /// The xDS server.
    pub discovery: Discovery,
    /// The number of worker threads. Defaults to one per hardware thread.
    pub concurrency: Option<NonZeroU32>,
    /// How long a removed or changed listener drains its connections. Rounded down to seconds.
    pub drain_time: Duration,
    /// Envoy's log level: `trace`, `debug`, `info`, `warning`, `error`, `critical` or `off`.
    pub log_level: String,
    /// Per-component log levels, such as `upstream:debug,connection:trace`. May be empty.
    pub component_log_level: String,
    /// The maximum number of downstream connections, across all listeners. It is lowered to fit the limit on file
    /// descriptors.
    pub max_connections: u64,
    /// The address of an unauthenticated listener that exposes only metrics and health (`/metrics`, `/readyz`,
    /// `/livez`), and nothing else of the admin endpoint. `None` disables it.
    pub observed_at: Option<SocketAddr>,
    /// The address of Portcullis's dashboard. The listener at `observed_at` forwards requests for `/ui` and `/tap` to
    /// it, with the client's address in [`PEER_HEADER`](crate::bootstrap::PEER_HEADER).
    pub dashboard_at: Option<SocketAddr>,
    /// Which metrics are kept, and how they are exported.
    pub metrics: Metrics,
    /// Runtime keys that extend or override [`runtime`](crate::bootstrap::runtime).
    pub runtime: Map<String, Value>,
    /// The user's modified version of [`Options::canonical_bootstrap`], if any. Its placeholder sockets and metrics
    /// address are replaced with this Envoy's.
    pub changed_bootstrap: Option<Value>,
    /// Additional arguments, appended last.
    pub extra_args: Vec<String>,
    /// A wrapper command that makes Envoy exit when this process does. Envoy's path and arguments are appended to it, and it should call
    /// [`exec_with_parent_death_signal`](super::exec_with_parent_death_signal). If empty, Envoy is started directly, and survives when this process is
    /// killed.
    pub launcher: Vec<OsString>,
}

impl Options {
    /// The default options: Envoy's own, except for a drain time of 60 seconds and the limit `MAX_CONNECTIONS`. `discovery` is the
    /// xDS server's Unix socket.
    #[must_use]
    pub fn new(
        node: impl Into<String>,
        cluster: impl Into<String>,
        discovery: impl Into<PathBuf>,
    ) -> Options {
        Options {
            node: node.into(),
            cluster: cluster.into(),
            discovery: Discovery::Socket(discovery.into()),
            concurrency: None,
            drain_time: Duration::from_secs(60),
            log_level: "info".to_owned(),
            component_log_level: String::new(),
            max_connections: MAX_CONNECTIONS,
            observed_at: None,
            dashboard_at: None,
            metrics: Metrics::default(),
            runtime: Map::new(),
            changed_bootstrap: None,
            extra_args: Vec::new(),
            launcher: Vec::new(),
        }
    }

    /// The bootstrap for these options.
    #[must_use]
    pub fn bootstrap(&self, paths: &Paths) -> Bootstrap {
        Bootstrap {
            node: Some((self.node.clone(), self.cluster.clone())),
            admin: paths.admin(),
            discovery: self.discovery.clone(),
            max_connections: self.max_connections,
            observed_at: self.observed_at,
            metrics: self.metrics.clone(),
            runtime: self.runtime.clone(),
        }
    }

    /// The bootstrap with fixed placeholders for the paths and the metrics address. Users' overrides apply to this.
    #[must_use]
    pub fn canonical_bootstrap(&self) -> Value {
        let discovery = Discovery::Socket(PLACEHOLDER_XDS_SOCKET.into());
        let observed_at = Some(PLACEHOLDER_METRICS_ADDRESS);
        let with_placeholders = Options { discovery, observed_at, ..self.clone() };
        with_placeholders.bootstrap(&Paths::new(PLACEHOLDER_DIRECTORY)).json()
    }

    /// The bootstrap that Envoy reads: with the user's changes, fitted to `limits`, and forwarding to the dashboard.
    pub(crate) fn final_bootstrap(&self, paths: &Paths, limits: ResourceLimits) -> Value {
        let mut bootstrap = self.bootstrap_with_changes(paths);
        apply_limits(&mut bootstrap, self.max_connections, limits);
        if let Some(address) = self.dashboard_at {
            forward_dashboard(&mut bootstrap, address);
        }
        bootstrap
    }

    /// The user's `changed_bootstrap` with its placeholders replaced, or the plain bootstrap if there is none.
    fn bootstrap_with_changes(&self, paths: &Paths) -> Value {
        let Some(mut changed) = self.changed_bootstrap.clone() else { return self.bootstrap(paths).json() };

        set_listener_address(&mut changed, self.observed_at);
        let placeholder_admin_socket = Paths::new(PLACEHOLDER_DIRECTORY).admin();
        replace_strings(
            &mut changed,
            &placeholder_admin_socket.to_string_lossy(),
            &paths.admin().to_string_lossy(),
        );
        if let Discovery::Socket(socket) = &self.discovery {
            replace_strings(&mut changed, PLACEHOLDER_XDS_SOCKET, &socket.to_string_lossy());
        }
        changed
    }

    /// Envoy's arguments.
    pub(crate) fn arguments(&self, paths: &Paths) -> Vec<OsString> {
        let mut arguments: Vec<OsString> = vec!["--config-path".into(), paths.bootstrap().into()];
        let mut add = |name: &str, value: String| arguments.extend([name.into(), value.into()]);
        add("--drain-time-s", self.drain_time.as_secs().max(1).to_string());
        add("--log-level", self.log_level.clone());
        add("--log-format", super::logs::FORMAT.to_owned());
        if !self.component_log_level.is_empty() {
            add("--component-log-level", self.component_log_level.clone());
        }
        if let Some(concurrency) = self.concurrency {
            add("--concurrency", concurrency.to_string());
        }

        // We do not use Envoy's hot restart. If it were enabled, a second Envoy on this host would collide with this one over their shared memory.
        arguments.push("--disable-hot-restart".into());
        arguments.push(IGNORE_UNKNOWN_FIELDS.into());
        arguments.extend(self.extra_args.iter().map(OsString::from));
        arguments
    }
}

/// Replaces every string that equals `from` with `to`.
fn replace_strings(json: &mut Value, from: &str, to: &str) {
    match json {
        Value::String(text) if text == from => to.clone_into(text),
        Value::Array(items) => items.iter_mut().for_each(|item| replace_strings(item, from, to)),
        Value::Object(fields) => fields.values_mut().for_each(|field| replace_strings(field, from, to)),
        _ => {}
    }
}

/// The paths of an Envoy's files, in its own directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paths {
    folder: PathBuf,
}

impl Paths {
    /// The files in this directory.
    #[must_use]
    pub fn new(folder: impl Into<PathBuf>) -> Paths {
        Paths { folder: folder.into() }
    }

    /// The path of Envoy's bootstrap.
    #[must_use]
    pub fn bootstrap(&self) -> PathBuf {
        self.folder.join("bootstrap.json")
    }

    /// The path of the Unix socket of Envoy's admin endpoint.
    #[must_use]
    pub fn admin(&self) -> PathBuf {
        self.folder.join("admin.sock")
    }

    /// The directory.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }
}
