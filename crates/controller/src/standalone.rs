//! Standalone mode: a gateway on one machine, configured from files.
//!
//! The traffic is served by our own (*native*) proxy in this process, or by an Envoy that this process starts. The native proxy supports a hot restart,
//! called a *takeover*: a new process gets the listening sockets from the old one, which then drains.

mod envoy;
mod files;
mod trusted_proxies;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::Diagnostic;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_controller_core::Startup;
use portcullis_files::{LoadResult, Loader, Watcher};
use portcullis_fleet::cluster::native_log_level;
use portcullis_proxy::{Drain, InheritedFds, ProxyHandle, ProxyOptions, Report};
use portcullis_resolve::{Engine, process_settings};
use portcullis_store::{self as store, Change, Store};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::address::default_addresses;
use crate::dashboard::{DashboardFactory, PageHandler, native_reader};
use crate::echo::EchoBackends;
use crate::native;
use crate::oidc_key::{KeyFile, KeySource};
use crate::reconciler::{DataPlane, Reconciler};
use crate::signals::{SignalAction, Signals};
use crate::systemd;
use crate::takeover::{self, Predecessor, TakeoverListener};
use crate::{FatalError, GlobalRateLimits, ProcessOverrides};
use files::Files;
use trusted_proxies::PeerAddressWarning;

/// A gateway on one machine, configured from files.
#[derive(Debug)]
pub struct Standalone {
    /// The addresses of Gateways that request none. Empty means all addresses.
    pub bind: Vec<IpAddr>,
    /// Added to the port of every listener.
    pub port_offset: u16,
    /// Where echo backends for Services without endpoints listen, if they are enabled.
    pub echo: Option<SocketAddr>,
    /// The Unix socket for hot restarts. Native engine only.
    pub takeover: Option<PathBuf>,
    /// The directory for automatic certificates and the key of OIDC sessions. It is created when one of them needs it.
    pub state_dir: Option<PathBuf>,
    /// The listener ports that expect a PROXY protocol header.
    pub proxy_protocol_ports: Vec<u16>,
    /// Settings that take precedence over an EnvoyProxy.
    pub overrides: ProcessOverrides,
    /// The settings of global rate limits.
    pub rate_limits: GlobalRateLimits,
    /// Whether EnvoyPatchPolicies are enabled.
    pub applies_patches: bool,
    /// Whether the Lua scripts and Wasm modules of policies are refused.
    pub refuses_lua_and_wasm: bool,
    /// Creates the pages below `/ui/` on the admin address.
    pub dashboard: DashboardFactory,
}

/// The manifests as they were at startup, and the watcher for later changes.
pub struct Manifests {
    loaded: LoadResult,
    watcher: Watcher,
    /// The objects from which the settings of the process are read at startup, such as the number of workers. Routes are left out: they are many, and do not
    /// affect those settings.
    store: Store,
    dns_program: Option<PathBuf>,
}

impl Manifests {
    /// Reads files and directories with a loader's settings, and starts to watch them.
    ///
    /// # Errors
    /// If they cannot be watched. Errors in their content are [`diagnostics`](Self::diagnostics).
    pub fn open(loader: &Loader, paths: &[PathBuf]) -> Result<Self, FatalError> {
        let (loaded, watcher) = loader
            .watch(paths)
            .map_err(|error| FatalError::new(format!("cannot watch the files: {error}")))?;

        let without_routes = loaded.objects.iter().filter(|object| !object.kind().has_rules());
        let mut store = Store::new();
        store.apply(without_routes.cloned().map(Change::Put));
        Ok(Self { loaded, watcher, store, dns_program: None })
    }

    /// Sets the program that publishes DNS records for listeners with `acmeDNSProvider: program`.
    #[must_use]
    pub fn with_dns_program(self, dns_program: Option<PathBuf>) -> Self {
        Self { dns_program, ..self }
    }

    /// The parse and admission diagnostics.
    pub fn diagnostics(&self) -> &[Diagnostic] {
        &self.loaded.diagnostics
    }

    /// The log level that an EnvoyProxy sets for the native engine.
    pub fn native_log_level(&self) -> Option<String> {
        native_log_level(self.native_settings().as_deref()).map(str::to_owned)
    }

    fn native_settings(&self) -> Option<Arc<EnvoyProxySpec>> {
        process_settings(&self.store, &Engine::native_from_files())
    }
}

impl Standalone {
    /// Serves with the native engine until a signal arrives or a new process takes over, then drains.
    ///
    /// # Errors
    /// If the proxy cannot start, the takeover fails, or `on_startup` fails.
    pub async fn run_native(
        &self,
        manifests: Manifests,
        mut options: ProxyOptions,
        on_startup: impl FnOnce(&Startup) -> Result<(), FatalError>,
    ) -> Result<(), FatalError> {
        let settings = manifests.native_settings();
        let Manifests { loaded, watcher, store, dns_program } = manifests;

        // This store was only needed to read `settings`.
        drop(store);
        options.workers = self.overrides.workers(settings.as_deref()).unwrap_or(options.workers);
        let mut files = Files::new(watcher, &loaded.diagnostics);
        let mut signals = Signals::listen()?;

        let (predecessor, mut inherited) = self.inherit().await?;
        if let Some(directory) = &self.state_dir {
            inherited = inherited.with_state_dir(directory);
        }
        let mut peer_warning = PeerAddressWarning::new(&options);
        let (proxy, mut reports) = native::start(options, inherited)?;

        let data_plane = Arc::clone(&proxy) as Arc<dyn DataPlane>;
        let mut reconciler =
            self.reconciler(Engine::native_from_files(), data_plane, loaded, dns_program).await?;
        proxy.report_controller_metrics(reconciler.metrics().reader());
        let reader = native_reader(reconciler.snapshot_reader(), &proxy);
        proxy.serve_ui(PageHandler::new(self.dashboard, reader));

        // In a takeover, the previous process must keep serving until this one has bound its ports. So wait for that first.
        let startup = self.wait_for_binds(&mut reconciler, &mut reports, proxy.admin()).await?;
        on_startup(&startup)?;
        drop(startup); // it would keep the first model in memory
        let takeover_listener = self.complete_takeover(predecessor, &proxy).await?;
        let mut wait_for_takeover = pin!(wait_for_takeover(takeover_listener.as_ref(), &proxy));
        let drain = loop {
            peer_warning.update(&reconciler.model());
            tokio::select! {
                action = signals.next() => match action {
                    SignalAction::Shutdown => {
                        systemd::stopping();
                        break self.overrides.drain(settings.as_deref());
                    }
                    SignalAction::Reload => native::reload(&proxy),
                },
                // The new process is already accepting, so load balancers need no delay.
                () = &mut wait_for_takeover => {
                    break Drain { delay: Duration::ZERO, ..self.overrides.drain(settings.as_deref()) };
                }
                Some(report) = reports.recv() => drop(reconciler.apply_bind_reports(vec![report]).await?),
                update = files.next() => drop(reconciler.reload(update).await?),
                changes = reconciler.next_reports() => drop(reconciler.apply(changes).await?),
            }
        };

        // Stop ordering ACME certificates. A draining process no longer receives the CA's challenge requests, and the locks of its orders would hold up its
        // successor.
        reconciler.cancel_orders();
        native::shutdown(&proxy, drain, &mut signals).await;
        Ok(())
    }

    /// Creates the reconciler and applies the initial manifests.
    async fn reconciler(
        &self,
        engine: Engine,
        data_plane: Arc<dyn DataPlane>,
        mut loaded: LoadResult,
        dns_program: Option<PathBuf>,
    ) -> Result<Reconciler, FatalError> {
        let engine = Engine {
            applies_patches: self.applies_patches,
            refuses_lua_and_wasm: self.refuses_lua_and_wasm,
            ..engine
        };
        let reuse_port = self.takeover.is_some();
        let (engine, data_plane) = self.rate_limits.attach(engine, data_plane, reuse_port)?;
        let echo_backends = self.echo.map(EchoBackends::new);
        let objects = loaded.take_changes();
        let oidc_key = KeySource::Directory(self.state_dir.clone().map(KeyFile::new));
        let mut reconciler = Reconciler::new(
            engine,
            data_plane,
            self.port_offset,
            echo_backends,
            loaded.sources,
            oidc_key,
            self.state_dir.clone(),
        );
        reconciler.set_dns_program(dns_program);
        reconciler.set_admission(loaded.diagnostics);

        let addresses = Change::Report(store::Report::DefaultAddresses(default_addresses(&self.bind)));
        reconciler.apply(std::iter::once(addresses).chain(objects).collect()).await?;
        Ok(reconciler)
    }

    /// Waits for the bind result of every address, applies those, and returns what is served.
    async fn wait_for_binds(
        &self,
        reconciler: &mut Reconciler,
        reports: &mut UnboundedReceiver<Report>,
        admin: Option<SocketAddr>,
    ) -> Result<Startup, FatalError> {
        // The proxy reports each address exactly once, and the configuration cannot change meanwhile. So counting the reports is enough.
        let mut results = Vec::new();
        while results.len() < reconciler.model().ports.len()
            && let Some(report) = reports.recv().await
        {
            results.push(report);
        }
        reconciler.apply_bind_reports(results).await?;
        self.warn_about_unused_proxy_protocol_ports(reconciler);

        let model = reconciler.model();
        let bound = model.ports.keys().copied().filter(|address| reconciler.is_bound(*address)).collect();
        Ok(Startup {
            model,
            bound,
            port_offset: self.port_offset,
            echo_backends: reconciler.echo_backends(),
            admin,
        })
    }

    /// The listening sockets from systemd and from a previous process, and the connection to that process.
    async fn inherit(&self) -> Result<(Option<Predecessor>, InheritedFds), FatalError> {
        let mut sockets = systemd::sockets()?;
        let received = match &self.takeover {
            Some(path) => takeover::request(path).await?,
            None => None,
        };

        let unusable = |error| FatalError::new(format!("cannot use an inherited socket: {error}"));
        let Some(received) = received else {
            return Ok((None, InheritedFds::new(sockets).map_err(unusable)?));
        };
        sockets.extend(received.sockets);
        let inherited = InheritedFds::new(sockets).map_err(unusable)?;
        Ok((Some(received.predecessor), inherited.with_quic_identity(received.identity)))
    }

    /// Tells systemd that we are ready, tells the previous process to drain, and listens for the next takeover. Call this once this process is serving.
    async fn complete_takeover(
        &self,
        predecessor: Option<Predecessor>,
        proxy: &Arc<ProxyHandle>,
    ) -> Result<Option<TakeoverListener>, FatalError> {
        systemd::serving();
        if let Some(predecessor) = predecessor {
            // The previous process still has QUIC connections on the UDP sockets that we have taken over. We relay their packets to it.
            let relays = predecessor.release(&proxy.quic_addresses()).await;
            proxy.take_over_quic(relays);

            // Close the inherited sockets that no listener of ours uses.
            proxy.close_unclaimed();
        }
        self.takeover.as_deref().map(TakeoverListener::listen).transpose()
    }

    /// Warns about a `--proxy-protocol` port that no listener has, which is probably a typo.
    fn warn_about_unused_proxy_protocol_ports(&self, reconciler: &Reconciler) {
        let model = reconciler.model();
        for port in &self.proxy_protocol_ports {
            let has_listener = model.ports.keys().any(|address| address.port == *port);
            if !has_listener {
                tracing::warn!("--proxy-protocol {port}: no listener has this port");
            }
        }
    }
}

/// Waits until a new process has taken over. Never completes without `--takeover`.
async fn wait_for_takeover(takeover_listener: Option<&TakeoverListener>, proxy: &Arc<ProxyHandle>) {
    match takeover_listener {
        Some(takeover_listener) => takeover_listener.wait_for_takeover(proxy).await,
        None => std::future::pending().await,
    }
}
