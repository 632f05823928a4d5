//! `cargo xtask bench control-plane`: the controller and a fleet of native proxies, by the method of gateway-api-bench.

use std::time::{Duration, Instant};

use clap::builder::RangedU64ValueParser;
use portcullis_cluster_testing::bench::control_plane::{attached_routes, new_routes, route_changes, scale};
use portcullis_cluster_testing::bench::{Stage, propagation};
use portcullis_cluster_testing::conformance::Engine;
use portcullis_cluster_testing::{Error, controller};
use xtask::process::Failure;
use xtask::tools::{self, CLUSTER_TOOLS};

use super::cluster::require_limit;
use super::provenance::Provenance;
use super::record::{self, CONTROL_PLANE_BLOCK};
use super::table::{number, table, thousands};
use crate::cluster::block_on;
use crate::measure::{self, CpuSnapshot};

/// The sizes of the tests. The defaults are those of the original's reports.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Attached routes: how many are created and deleted.
    #[arg(long, default_value_t = 1000, value_parser = positive())]
    attached: usize,
    /// Route propagation: how many are created, one at a time.
    #[arg(long, default_value_t = 3000, value_parser = positive())]
    new_routes: usize,
    /// Route changes: how often one route changes.
    #[arg(long, default_value_t = 20, value_parser = positive())]
    changes: usize,
    /// Route scale: how many routes there are.
    #[arg(long, default_value_t = 5000, value_parser = positive())]
    routes: usize,
    /// Route scale: for how long CPU time is measured while they change.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Replace the table in docs/internals/measurements.md.
    #[arg(long)]
    record: bool,
}

/// How many routes are created one at a time beside those of the scale test.
const NEW_ROUTES_AT_SCALE: usize = 100;

fn positive() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..)
}

/// The rows of the table so far.
#[derive(Default)]
struct Report {
    rows: Vec<Vec<String>>,
    has_wrong_responses: bool,
}

/// The CPU time of a process since a moment.
struct Meter {
    pid: u32,
    before: CpuSnapshot,
}

/// The meters of the controller and of each proxy.
struct Meters {
    controller: Meter,
    proxies: Vec<Meter>,
    started: Instant,
}

/// Runs the four tests in one cluster, and fails if a response was wrong.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    tools::need(&CLUSTER_TOOLS)?;
    let program = controller::program().map_err(Failure::other)?;
    let provenance = Provenance::of(&program)?;
    let measurement = block_on(async {
        let stage = Stage::set("control-plane", Some(program), Engine::NativeFleet, 0).await?;
        measure(&stage, options).await
    })?;
    let report = measurement.map_err(Failure::other)?;
    let head = ["test", "figure", "measured"].map(String::from).to_vec();
    let text = format!("{provenance}\n\n{}", table(&[vec![head], report.rows].concat(), 2));
    println!("\n{text}");
    if options.record {
        record::replace_measurement(CONTROL_PLANE_BLOCK, &text)?;
    }
    require_limit(!report.has_wrong_responses, "no wrong response, and a route's changes are served")
}

async fn measure(stage: &Stage, options: &Options) -> Result<Report, Error> {
    let mut report = Report::default();
    report.attached_routes(options.attached, attached_routes::measure(stage, options.attached).await?);
    let figures = new_routes::measure(stage, options.new_routes, 0).await?;
    report.propagation(&format!("Route propagation, {} routes", count(options.new_routes)), &figures);
    report.route_changes(options.changes, route_changes::measure(stage, options.changes).await?);

    let routes = count(options.routes);
    let meters = Meters::start(stage).await?;
    scale::create(stage, options.routes).await?;
    report.add(&format!("Route scale, creating {routes} routes"), meters.of_creation());
    let beside_changes = async {
        let meters = Meters::start(stage).await?;
        tokio::time::sleep(Duration::from_secs(options.seconds)).await;
        report.add(&format!("Route scale, {} s of changes", options.seconds), meters.of_changes());
        new_routes::measure(stage, NEW_ROUTES_AT_SCALE, options.routes).await
    };
    let figures = scale::while_changing(stage, options.routes, beside_changes).await?;
    report.propagation(&format!("Route propagation, {NEW_ROUTES_AT_SCALE} routes beside those"), &figures);
    Ok(report)
}

/// A figure's name and its value.
type Figure = (&'static str, String);

impl Report {
    /// Only a test's first row names it.
    fn add(&mut self, test: &str, figures: Vec<Figure>) {
        println!("Measured: {test}");
        let mut test = test.to_owned();
        for (name, value) in figures {
            self.rows.push(vec![std::mem::take(&mut test), name.to_owned(), value]);
        }
    }

    fn attached_routes(&mut self, routes: usize, figures: attached_routes::Figures) {
        let attached_routes::Figures { setup, teardown, writes } = figures;
        let figures = vec![
            ("creating them, s", number(setup.requests.as_secs_f64())),
            ("then until all are counted, ms", milliseconds(setup.delay)),
            ("deleting them, s", number(teardown.requests.as_secs_f64())),
            ("then until none is counted, ms", milliseconds(teardown.delay)),
            ("writes of the Gateway", count(writes)),
        ];
        self.add(&format!("Attached routes, {} routes", count(routes)), figures);
    }

    fn propagation(&mut self, test: &str, figures: &propagation::Figures) {
        figures.wrong.iter().for_each(|wrong| println!("wrong: {wrong}"));
        self.has_wrong_responses |= !figures.wrong.is_empty();
        let figures = vec![
            ("mean, ms", milliseconds(figures.mean())),
            ("p99, ms", milliseconds(figures.percentile(99))),
            ("longest, ms", milliseconds(figures.percentile(100))),
            ("responses other than 404 and 200", count(figures.wrong.len())),
        ];
        self.add(test, figures);
    }

    fn route_changes(&mut self, changes: usize, figures: route_changes::Figures) {
        let route_changes::Figures { requests, failed, changes_served } = figures;
        self.has_wrong_responses |= failed > 0 || changes_served == 0;
        let figures = vec![
            ("changes served", count(changes_served)),
            ("failed requests", format!("{} of {}", thousands(failed as i64), thousands(requests as i64))),
        ];
        self.add(&format!("Route changes, {} changes", count(changes)), figures);
    }
}

impl Meter {
    fn start(pid: u32) -> Meter {
        Meter { pid, before: CpuSnapshot::of(pid) }
    }

    fn cpu_seconds(&self) -> f64 {
        CpuSnapshot::of(self.pid).since(&self.before).total.as_secs_f64()
    }
}

impl Meters {
    async fn start(stage: &Stage) -> Result<Meters, Error> {
        let proxies = stage.proxies().await?.into_iter().map(Meter::start).collect();
        Ok(Meters { controller: Meter::start(stage.controller()?), proxies, started: Instant::now() })
    }

    fn highest_of_proxies(&self, figure: impl Fn(&Meter) -> f64) -> f64 {
        self.proxies.iter().map(figure).fold(0.0, f64::max)
    }

    fn of_creation(&self) -> Vec<Figure> {
        vec![
            ("until all have a status and respond, s", number(self.started.elapsed().as_secs_f64())),
            ("controller's CPU time, s", number(self.controller.cpu_seconds())),
            ("a proxy's CPU time, s", number(self.highest_of_proxies(Meter::cpu_seconds))),
        ]
    }

    fn of_changes(&self) -> Vec<Figure> {
        let seconds = self.started.elapsed().as_secs_f64();
        let percent = |meter: &Meter| meter.cpu_seconds() / seconds * 100.0;
        let resident = |meter: &Meter| measure::resident(meter.pid);
        vec![
            ("controller, % of a core", number(percent(&self.controller))),
            ("controller's RSS, MB", number(resident(&self.controller))),
            ("a proxy, % of a core", number(self.highest_of_proxies(percent))),
            ("a proxy's RSS, MB", number(self.highest_of_proxies(resident))),
        ]
    }
}

fn count(number: usize) -> String {
    thousands(number as i64)
}

fn milliseconds(time: Duration) -> String {
    number(time.as_secs_f64() * 1e3)
}
