//! `portcullis run`: files to the store, the store to resolution, resolution to the proxy, and its reports back.

mod announce;
mod envoy;
mod files;
mod options;
mod serving;

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::{Diagnostic, Severity};
use portcullis_files::{Loaded, Watcher};
use portcullis_fleet::cluster::native_level;
use portcullis_proxy::{Drain, Inherited, ProxyHandle, Report};
use portcullis_resolve::{Engine, process_settings};
use portcullis_store::{self as store, Change, Store};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::address::default_addresses;
use crate::control::{Control, DataPlane, StandIns};
use crate::data_plane;
use crate::exit::{Failure, Outcome};
use crate::logs::{self, Level};
use crate::output;
use crate::render::{Paint, diagnostics_text, tally};
use crate::service_manager;
use crate::signals::{self, Signals, Told};
use crate::takeover::{self, Predecessor, Succession};
use announce::{Progress, announcement, logs_to_stdout};
use files::Files;
pub(crate) use options::Run;
use serving::{has_routes, samples};

/// What the files hold when this process starts, but for the many objects that say nothing about a process.
fn store(loaded: &Loaded) -> Store {
    let mut store = Store::new();
    store.apply(loaded.objects.iter().filter(|object| !object.kind().is_route()).cloned().map(Change::Put));
    store
}

impl Run {
    pub(crate) fn run(&self) -> Result<Outcome, Failure> {
        let level = self.logs.start()?;
        let runtime = signals::runtime()?;
        match &self.envoy.envoy {
            Some(program) => runtime.block_on(self.serve_with_envoy(program)),
            None => runtime.block_on(self.serve(level)),
        }
    }

    async fn serve(&self, level: Level) -> Result<Outcome, Failure> {
        let mut options = self.proxy()?;
        let offset = options.port_offset;
        let (loaded, watcher) = self.load()?;
        if loaded.diagnostics.iter().any(Diagnostic::is_error) {
            return refuse(&loaded.diagnostics);
        }
        let settings = process_settings(&store(&loaded), &Engine::native_from_files());
        level.set(native_level(settings.as_deref()));
        options.workers = self.data_plane.workers(settings.as_deref()).unwrap_or(options.workers);
        let mut files = Files::new(watcher, &loaded.diagnostics);
        let mut signals = Signals::listen()?;
        let (predecessor, inherited) = self.inherit().await?;
        let (proxy, mut reports) = data_plane::start(options, inherited)?;
        let data_plane = Arc::clone(&proxy) as Arc<dyn DataPlane>;
        let mut control = self.control(Engine::native_from_files(), data_plane, loaded).await?;
        self.settle(&mut control, &mut reports, offset, proxy.admin()).await?;
        let succession = self.succeed(predecessor, &proxy).await?;
        let mut succeeded = pin!(succeeded(succession.as_ref(), &proxy));
        let drain = loop {
            tokio::select! {
                told = signals.next() => match told {
                    Told::End => {
                        service_manager::stopping();
                        break self.data_plane.drain(settings.as_deref());
                    }
                    Told::Reload => data_plane::reload(&proxy),
                },
                // Who comes after accepts already: there is nothing that load balancers have to notice.
                () = &mut succeeded => break Drain { delay: Duration::ZERO, ..self.data_plane.drain(settings.as_deref()) },
                Some(report) = reports.recv() => drop(control.hear(vec![report]).await?),
                changes = files.next() => drop(control.reload(changes).await?),
            }
        };
        data_plane::end(&proxy, drain, &mut signals).await;
        Ok(Outcome::Clean)
    }
}

impl Run {
    fn load(&self) -> Result<(Loaded, Watcher), Failure> {
        portcullis_files::watch(&self.paths)
            .map_err(|error| Failure::new(format!("files cannot be watched: {error}")))
    }

    /// Takes what the files hold, and has it served.
    async fn control(
        &self,
        engine: Engine,
        data_plane: Arc<dyn DataPlane>,
        mut loaded: Loaded,
    ) -> Result<Control, Failure> {
        let stand_ins = self.echo.map(|address| StandIns::on(address.0));
        let objects = loaded.take_changes();
        let mut control = Control::new(engine, data_plane, self.port_offset, stand_ins, loaded.sources);
        let addresses = Change::Report(store::Report::DefaultAddresses(default_addresses(&self.bind)));
        control.take(std::iter::once(addresses).chain(objects).collect()).await?;
        Ok(control)
    }

    /// Waits until every address is bound or cannot be, and tells what is served.
    async fn settle(
        &self,
        control: &mut Control,
        reports: &mut UnboundedReceiver<Report>,
        offset: u16,
        admin: Option<SocketAddr>,
    ) -> Result<(), Failure> {
        // Every address is reported once before anything can change.
        let mut heard = Vec::new();
        while heard.len() < control.model().ports.len()
            && let Some(report) = reports.recv().await
        {
            heard.push(report);
        }
        control.hear(heard).await?;
        self.warn_of_ports(control);
        let (model, is_bound) = (control.model(), |address| control.is_bound(address));
        let progress = if has_routes(&model, is_bound) {
            Progress::Routes
        } else if model.ports.is_empty() {
            Progress::NoListener
        } else if model.ports.keys().copied().all(is_bound) {
            Progress::NoRoute
        } else {
            Progress::PortUnbound
        };
        let samples = samples(&model, offset, is_bound);
        let text = |paint| announcement(samples, progress, control.stand_ins(), admin, paint);
        if self.data_plane.logs_json_to_stdout() || logs_to_stdout(&model) {
            self.logs.announce(text);
            return Ok(());
        }
        logs::print(&text(Paint::stdout()))
            .map_err(|error| Failure::new(format!("cannot start a thread: {error}")))
    }

    /// The listening sockets that this process is given, and the process that it takes over from.
    async fn inherit(&self) -> Result<(Option<Predecessor>, Inherited), Failure> {
        let mut sockets = service_manager::sockets()?;
        let taken = match &self.takeover {
            Some(path) => takeover::ask(path).await?,
            None => None,
        };
        let of_no_use = |error| Failure::new(format!("a socket that was taken over is of no use: {error}"));
        let Some(taken) = taken else {
            return Ok((None, Inherited::new(sockets).map_err(of_no_use)?));
        };
        sockets.extend(taken.sockets);
        let inherited = Inherited::new(sockets).map_err(of_no_use)?;
        Ok((Some(taken.predecessor), inherited.identified(taken.identity)))
    }

    /// Now that this process serves: lets the predecessor go, and listens for a successor.
    async fn succeed(
        &self,
        predecessor: Option<Predecessor>,
        proxy: &Arc<ProxyHandle>,
    ) -> Result<Option<Succession>, Failure> {
        service_manager::serving();
        if let Some(predecessor) = predecessor {
            proxy.succeed(predecessor.release(&proxy.quic_addresses()).await);
            proxy.close_unclaimed();
        }
        self.takeover.as_deref().map(Succession::listen).transpose()
    }

    /// A port of `--proxy-protocol` that no listener has is probably mistyped.
    fn warn_of_ports(&self, control: &Control) {
        let model = control.model();
        let has = |port: u16| model.ports.keys().any(|address| address.port == port);
        for port in self.data_plane.proxy_protocol_ports().iter().filter(|port| !has(**port)) {
            tracing::warn!("--proxy-protocol {port}: no listener has this port");
        }
    }
}

/// Waits for a successor, if there may be one.
async fn succeeded(succession: Option<&Succession>, proxy: &Arc<ProxyHandle>) {
    match succession {
        Some(succession) => succession.succeeded(proxy).await,
        None => std::future::pending().await,
    }
}

/// Prints all that is wrong at once; nothing is served. Notes are for `check`.
fn refuse(diagnostics: &[Diagnostic]) -> Result<Outcome, Failure> {
    let is_wrong = |diagnostic: &&Diagnostic| diagnostic.severity() > Severity::Info;
    let wrong: Vec<Diagnostic> = diagnostics.iter().filter(is_wrong).cloned().collect();
    // Not queued, so that a slow reader gets all of it. No signal is handled yet, so SIGTERM ends the wait.
    logs::flush();
    output::print_error(&format!(
        "{}{}: nothing is served\n",
        diagnostics_text(&wrong, Paint::stderr()),
        tally(&wrong)
    ));
    Ok(Outcome::Refused)
}
