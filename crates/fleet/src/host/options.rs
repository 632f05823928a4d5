//! How an Envoy is started.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Map, Value};

use crate::bootstrap::{Bootstrap, Discovery, Metrics, WITHOUT_SEARCH, move_to};

/// The folder that stands for an Envoy's own where its bootstrap is written for people.
const USUAL_FOLDER: &str = "/run/portcullis";
/// The socket that stands for that of discovery there.
const USUAL_DISCOVERY: &str = "/run/portcullis/discovery.sock";

/// The address that stands for that of metrics and health.
const USUAL_OBSERVED: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9975);

/// Connections of clients that an Envoy takes at a time unless told otherwise: as many as the native data plane.
pub const MAX_CONNECTIONS: u64 = 50_000;

/// How an Envoy is started.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// `node.id`: this Envoy.
    pub node: String,
    /// `node.cluster`: the Envoys that serve alike.
    pub cluster: String,
    /// Where it takes its resources from.
    pub discovery: Discovery,
    /// Worker threads. `None`: one for each hardware thread.
    pub concurrency: Option<NonZeroU32>,
    /// How long a listener that goes or changes lets connections finish, in whole seconds.
    pub drain_time: Duration,
    /// Envoy's log level: `trace`, `debug`, `info`, `warning`, `error`, `critical` or `off`.
    pub log_level: String,
    /// Log levels of its components, such as `upstream:debug,connection:trace`; empty for none.
    pub component_log_level: String,
    /// Connections of clients that it takes at a time, over all listeners.
    pub max_connections: u64,
    /// Where anybody may ask for metrics and health (`/metrics`, `/readyz`, `/livez`), and for nothing else that the admin
    /// endpoint has. None: nowhere.
    pub observed_at: Option<SocketAddr>,
    /// Which metrics it keeps, and how it tells them.
    pub metrics: Metrics,
    /// Runtime keys beside [`runtime`](crate::bootstrap::runtime), and in the place of equal ones.
    pub runtime: Map<String, Value>,
    /// What was made of [`Options::usual_bootstrap`], if anything; its sockets, and its address of metrics
    /// and health, stand for those of this Envoy.
    pub changed_bootstrap: Option<Value>,
    /// More arguments, after all others.
    pub extra_args: Vec<String>,
    /// A program with arguments that runs the program and the arguments that follow, in its own place: one that ties it to
    /// this process ([`exec_tied`](super::exec_tied)). Empty: Envoy is started directly, and outlives a killed starter.
    pub launcher: Vec<OsString>,
}

impl Options {
    /// Envoy's defaults, but for connections: as many as the native data plane takes. `discovery` is a Unix socket.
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
            metrics: Metrics::default(),
            runtime: Map::new(),
            changed_bootstrap: None,
            extra_args: Vec::new(),
            launcher: Vec::new(),
        }
    }

    /// What it is started with.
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

    /// The same whatever the folder and the address of metrics: for those who may change it.
    #[must_use]
    pub fn usual_bootstrap(&self) -> Value {
        let discovery = Discovery::Socket(USUAL_DISCOVERY.into());
        let observed_at = Some(USUAL_OBSERVED);
        Options { discovery, observed_at, ..self.clone() }.bootstrap(&Paths::new(USUAL_FOLDER)).json()
    }

    /// What Envoy is given to read.
    pub(crate) fn written_bootstrap(&self, paths: &Paths) -> Value {
        let Some(mut changed) = self.changed_bootstrap.clone() else { return self.bootstrap(paths).json() };
        move_to(&mut changed, self.observed_at);
        let usual = Paths::new(USUAL_FOLDER).admin();
        put(&mut changed, &usual.to_string_lossy(), &paths.admin().to_string_lossy());
        if let Discovery::Socket(socket) = &self.discovery {
            put(&mut changed, USUAL_DISCOVERY, &socket.to_string_lossy());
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
        // No successor takes its sockets: a second Envoy on this host must not look for the shared memory of this one.
        arguments.push("--disable-hot-restart".into());
        arguments.push(WITHOUT_SEARCH.into());
        arguments.extend(self.extra_args.iter().map(OsString::from));
        arguments
    }
}

/// Puts a text in the place of each that is another one.
fn put(json: &mut Value, from: &str, to: &str) {
    match json {
        Value::String(text) if text == from => to.clone_into(text),
        Value::Array(items) => items.iter_mut().for_each(|item| put(item, from, to)),
        Value::Object(fields) => fields.values_mut().for_each(|field| put(field, from, to)),
        _ => {}
    }
}

/// The files of an Envoy, in a folder of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paths {
    folder: PathBuf,
}

impl Paths {
    /// The files in this folder.
    #[must_use]
    pub fn new(folder: impl Into<PathBuf>) -> Paths {
        Paths { folder: folder.into() }
    }

    /// Its bootstrap.
    #[must_use]
    pub fn bootstrap(&self) -> PathBuf {
        self.folder.join("bootstrap.json")
    }

    /// The Unix socket of its admin endpoint.
    #[must_use]
    pub fn admin(&self) -> PathBuf {
        self.folder.join("admin.sock")
    }

    /// The folder.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }
}
