//! `cargo xtask bench mesh`: the cost of the node's proxy and agent, for each request and for each pod.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use std::{fs, io};

use portcullis_cluster_testing::bench::mesh::{MeshStage, Services};
use portcullis_testkit::wait_for;
use xtask::process::Failure;
use xtask::tools::{self, CLUSTER_TOOLS, NGINX, WRK};

use super::case::{Case, ENVOY};
use super::cluster::require_limit;
use super::harness::{Core, Harness};
use super::metric::Metric;
use super::outcome::CaseOutcome;
use super::page;
use super::server::{Server, exchange, get};
use super::site::{BODY, HOST, Protocol, Site};
use super::workload::{Destination, Workload};
use crate::cluster::block_on;
use crate::measure::{self, CpuSnapshot};

/// Limit for the CPU time per request, as a multiple of the same binary's as a Gateway.
const MAX_TIMES_GATEWAY: f64 = 1.2;

/// Limit for the CPU time per request, as a multiple of an Envoy sidecar's.
const MAX_TIMES_SIDECAR: f64 = 0.35;

/// Limit for the RSS that an idle pod adds to the proxy and the agent.
const MAX_KB_PER_POD: f64 = 100.0;

/// Limit for the proxy's percentage of a core beside unrouted calls. Probes and timers keep it above zero.
const MAX_UNROUTED_BUSY: f64 = 1.0;

const RUN_TIME: Duration = Duration::from_secs(1);

/// Long enough to include the periodic work of the proxy and the agent.
const UNROUTED_TIME: Duration = Duration::from_secs(5);

/// Of a call that may not be served yet, whose packets are then dropped.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

const ADMIN_PORT: u16 = 19_001;
const CONNECTIONS: &str = "portcullis_connections_total";
const ENROLLED_PODS: &str = r#"portcullis_mesh_pods{state="enrolled"}"#;
const GATEWAY: &str = "Gateway";

/// Options of the mesh benchmark.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// How many idle pods are enrolled. The test node has room for 450.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=450))]
    pods: u16,
    /// Runs per proxy, of one second each.
    #[arg(long, default_value_t = 31, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
}

/// The cluster, with nginx in its backend pod.
struct Mesh<'a> {
    harness: &'a Harness,
    stage: &'a MeshStage,
    site: Site,
    backend: Server,
    services: Services,
    /// Of the proxy and the agent.
    pids: [u32; 2],
}

pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    tools::need(&CLUSTER_TOOLS)?;
    tools::need(&[NGINX, WRK])?;
    let harness = Harness::new(false)?;
    block_on(async {
        let stage = MeshStage::start().await.map_err(Failure::other)?;
        let mesh = Mesh::start(&harness, &stage).await?;
        // Memory comes first, because pods would reuse what the load has freed.
        let memory_is_met = mesh.measure_memory(options.pods).await?;
        let cpu_is_met = mesh.in_client(|| mesh.measure_cpu(options.runs))?;
        let unrouted_is_met = mesh.in_client(|| mesh.measure_unrouted())?;
        require_limit(
            memory_is_met && cpu_is_met && unrouted_is_met,
            "100 KB per pod, 1.2 times a Gateway's CPU time and 0.35 times Envoy's, and no unrouted call proxied",
        )
    })?
}

impl<'a> Mesh<'a> {
    /// Starts the backend, and waits until the client reaches it through both Services.
    async fn start(harness: &'a Harness, stage: &'a MeshStage) -> Result<Mesh<'a>, Failure> {
        let site =
            Site { backend_ip: stage.backend_ip().map_err(Failure::other)?, ..Site::new(Protocol::Http1) };
        let backend = stage.cluster.in_pod_network(&stage.backend, || Server::backend(harness, &site));
        let backend = backend.map_err(Failure::other)??;
        let services = stage.expose(backend.slot.port).await.map_err(Failure::other)?;
        let pid = |container| stage.process(container).map_err(Failure::other);
        let mesh = Mesh { harness, stage, site, backend, services, pids: [pid("proxy")?, pid("agent")?] };
        for service in [services.unrouted, services.routed] {
            wait_for("the Service responds", || mesh.in_client(|| call(service)));
        }
        Ok(mesh)
    }

    /// Reads the memory just after each new pod has made one call, while its connection to the backend is pooled.
    async fn measure_memory(&self, count: u16) -> Result<bool, Failure> {
        let enrolled = self.metric(ENROLLED_PODS)? + u64::from(count);
        let before = self.pids.map(measure::resident);
        let pods = self.stage.start_pods(count.into()).await.map_err(Failure::other)?;
        // Read only now, to leave out what the pods themselves take.
        let kernel_before = kernel_memory()?;
        self.stage.enrol_pods().await.map_err(Failure::other)?;
        wait_for("the pods are enrolled", || self.metric(ENROLLED_PODS).is_ok_and(|now| now == enrolled));
        for pod in &pods {
            self.stage
                .cluster
                .in_pod_network(pod, || call(self.services.routed))
                .map_err(Failure::other)??;
        }
        let ([proxy_before, agent_before], [proxy, agent]) = (before, self.pids.map(measure::resident));
        let growth = [proxy - proxy_before, agent - agent_before, kernel_memory()? - kernel_before];
        let [in_proxy, in_agent, in_kernel] = growth.map(|megabytes| megabytes * 1e3 / f64::from(count));
        println!(
            "{count} idle pods: RSS from {proxy_before:.1} to {proxy:.1} MB in the proxy, and from {agent_before:.1} \
             to {agent:.1} MB in the agent, or {:.1} KB per pod; the whole machine's kernel grew by {in_kernel:.0} KB \
             per pod\n",
            in_proxy + in_agent
        );
        Ok(in_proxy + in_agent <= MAX_KB_PER_POD)
    }

    /// Compares the mesh with proxies in the client's pod, in interleaved runs.
    fn measure_cpu(&self, runs: u32) -> Result<bool, Failure> {
        let mut case = Case::new("Routed calls", self.site, Workload::Wrk)
            .compared_with(GATEWAY, |_| {})
            .with_envoy()
            .at_most_times(Metric::Cpu, MAX_TIMES_GATEWAY, GATEWAY)
            .at_most_times(Metric::Cpu, MAX_TIMES_SIDECAR, ENVOY);
        case.subject.label = "mesh";
        self.pids.into_iter().try_for_each(|pid| Core::Proxy.pin(pid))?;
        let start = |other| Server::proxy(self.harness, other, self.backend.slot.port);
        let others = case.others.iter().map(start).collect::<Result<Vec<_>, _>>()?;
        let mut destinations = vec![self.warm(self.services.routed, &self.pids)?];
        for other in &others {
            other.wait_until_idle()?;
            destinations.push(self.warm(other.slot.address(), &[other.pid()])?);
        }
        let mut samples = vec![Vec::new(); destinations.len()];
        for _ in 0..runs {
            for (destination, samples) in destinations.iter().zip(&mut samples) {
                samples.push(destination.run_once(RUN_TIME)?);
            }
        }
        let outcome = CaseOutcome::new(&case, &samples);
        println!("{}", page::case(&outcome));
        Ok(outcome.passes())
    }

    /// Loads the Service without routes. A routed call then shows that the counter would have moved.
    fn measure_unrouted(&self) -> Result<bool, Failure> {
        let before = self.metric(CONNECTIONS)?;
        let destination = self.warm(self.services.unrouted, &self.pids)?;
        let snapshots = self.pids.map(|pid| (pid, CpuSnapshot::of(pid)));
        let rate = destination.run_once(UNROUTED_TIME)?.remove(&Metric::Rate).unwrap_or_default();
        let [proxy, agent] = snapshots.map(|(pid, before)| {
            CpuSnapshot::of(pid).since(&before).total.div_duration_f64(UNROUTED_TIME) * 100.0
        });
        let accepted = self.metric(CONNECTIONS)? - before;
        println!(
            "A Service without routes, at {rate:.0} requests/s: the proxy accepted {accepted} connections and used \
             {proxy:.2} % of a core, and the agent {agent:.2} %"
        );
        call(self.services.routed)?;
        if self.metric(CONNECTIONS)? == before + accepted {
            return Err(Failure::Other(format!("{CONNECTIONS} does not count a routed call")));
        }
        Ok(accepted == 0 && proxy <= MAX_UNROUTED_BUSY)
    }

    fn warm(&self, address: SocketAddr, pids: &[u32]) -> Result<Destination, Failure> {
        Destination::warm(self.harness, &self.site, address, pids)
    }

    fn in_client<T: Send>(&self, work: impl FnOnce() -> Result<T, Failure> + Send) -> Result<T, Failure> {
        self.stage.cluster.in_pod_network(&self.stage.client, work).map_err(Failure::other)?
    }

    /// The value of one of the proxy's series.
    fn metric(&self, series: &str) -> Result<u64, Failure> {
        let scrape = || get(ADMIN_PORT, "localhost", "/metrics").map_err(Failure::other);
        let metrics =
            self.stage.cluster.in_pod_network(&self.stage.daemon, scrape).map_err(Failure::other)??;
        let value =
            metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok());
        value.ok_or_else(|| Failure::Other(format!("the proxy does not report {series}")))
    }
}

/// Sends one request on a new connection, and checks the response.
fn call(address: SocketAddr) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::Other(format!("{address}: {error}"));
    let stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).map_err(failed)?;
    let response = exchange(stream, "/", &format!("Host: {HOST}")).map_err(failed)?;
    let is_correct = response.starts_with("HTTP/1.1 200 ") && response.ends_with(BODY);
    if is_correct { Ok(()) } else { Err(failed(io::Error::other(response))) }
}

/// The kernel's own allocations for the whole machine, in millions of bytes.
fn kernel_memory() -> Result<f64, Failure> {
    let text = fs::read_to_string("/proc/meminfo").map_err(Failure::file("/proc/meminfo"))?;
    let kibibytes = |line: &str| match line.split_once(':')? {
        ("Slab" | "Percpu" | "VmallocUsed", size) => size.split_whitespace().next()?.parse::<f64>().ok(),
        _ => None,
    };
    Ok(text.lines().filter_map(kibibytes).sum::<f64>() * 1024.0 / 1e6)
}
