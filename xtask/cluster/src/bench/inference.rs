//! `cargo xtask bench inference`: streamed completions through an InferencePool, on both engines with the same picker.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use portcullis_cluster_testing::conformance::Engine;
use portcullis_cluster_testing::inference::{self, Pool, TARGET_PORTS};
use portcullis_cluster_testing::{Cluster, Options as ClusterOptions};
use portcullis_testkit::wait_for;
use serde::Deserialize;
use xtask::process::{self, Failure};
use xtask::tools::{self, CLUSTER_TOOLS};

use super::cluster::require_limit;
use super::harness::Core;
use super::statistics::Summary;
use crate::cluster::block_on;
use crate::measure::CpuSnapshot;

/// Limit for the native proxy's CPU time, as a multiple of Envoy's.
const MAX_TIMES_ENVOY: f64 = 0.5;

const POOL: Pool = Pool::new("bench");

/// Users who read long responses. It leaves the core of the picker and the model servers about half idle.
const STREAMED: Load = Load { streams: 32, requests: 2, tokens: 100, interval_ms: 20, prompt_bytes: 4096 };

/// One request at a time, so that none waits for another.
const FIRST_TOKEN: Load = Load { streams: 1, requests: 300, tokens: 1, interval_ms: 0, prompt_bytes: 4096 };

/// Prompts with a long context.
const LARGE_PROMPT: Load = Load { requests: 20, prompt_bytes: 4 << 20, ..FIRST_TOKEN };

/// Options of the inference benchmark.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Rounds, in each of which both engines get each load.
    #[arg(long, default_value_t = 11, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
}

/// The options of `model-server load`.
#[derive(Clone, Copy)]
struct Load {
    streams: u32,
    /// Per stream.
    requests: u32,
    tokens: u32,
    interval_ms: u32,
    prompt_bytes: u32,
}

/// The output of `model-server load`.
#[derive(Deserialize)]
struct LoadReport {
    requests: u32,
    /// The median.
    first_token_us: f64,
}

/// The only pod of a Gateway.
struct Proxy {
    address: Ipv4Addr,
    pid: u32,
}

/// One proxy's results under one load, in microseconds, with a value for each round.
#[derive(Default)]
struct Samples {
    cpu_per_request: Vec<f64>,
    /// Beyond that of a request straight to a model server.
    added_to_first_token: Vec<f64>,
}

/// The cluster, with the pool behind a Gateway of each engine.
struct Stage {
    cluster: Cluster,
    load_generator: PathBuf,
    /// The address and port of a model server.
    model_server: String,
    native: Proxy,
    envoy: Proxy,
}

pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    tools::need(&CLUSTER_TOOLS)?;
    let stage = block_on(Stage::start())??;
    println!("| load | figure | native | Envoy | native ÷ Envoy (95 % interval) |\n|---|---|---:|---:|---:|");
    let streamed = stage.compare("100 tokens, 32 streams", STREAMED, options.runs)?;
    stage.compare("1 token", FIRST_TOKEN, options.runs)?;
    stage.compare("1 token, 4 MiB prompt", LARGE_PROMPT, options.runs)?;
    require_limit(streamed.median <= MAX_TIMES_ENVOY, "half of Envoy's CPU time for a streamed response")
}

impl Stage {
    /// The proxies run on one core. The picker, the model servers and the load generator share the other.
    async fn start() -> Result<Stage, Failure> {
        let options = ClusterOptions { name: "bench-inference".to_owned(), ..ClusterOptions::default() };
        let mut cluster = Cluster::start_for_inference(options).await.map_err(Failure::other)?;
        cluster.install_inference_pool_crd().map_err(Failure::other)?;
        let native = cluster.start_inference_gateway(Engine::NativeFleet).await.map_err(Failure::other)?;
        let envoy = cluster.start_second_inference_gateway(Engine::Envoy).await.map_err(Failure::other)?;
        cluster.start_pools(&[POOL]).map_err(Failure::other)?;

        let model_servers = format!("app={}", POOL.name);
        pin(&cluster, &model_servers, "model-server", Core::Load).await?;
        pin(&cluster, &format!("app={}", POOL.picker()), "picker", Core::Load).await?;
        let native_pid =
            pin(&cluster, "portcullis.dev/fleet=gateway.native", "portcullis", Core::Proxy).await?;
        let envoy_pid = pin(&cluster, "portcullis.dev/fleet=gateway.envoy", "envoy", Core::Proxy).await?;

        let pods = cluster.inference_pods(&model_servers).await.map_err(Failure::other)?;
        let pod_ip = pods.into_iter().find_map(|pod| pod.status?.pod_ip);
        let pod_ip = pod_ip.ok_or_else(|| Failure::other("no model server has an address"))?;
        let stage = Stage {
            cluster,
            load_generator: inference::model_server().map_err(Failure::other)?,
            model_server: format!("{pod_ip}:{}", TARGET_PORTS[0]),
            native: Proxy { address: native, pid: native_pid },
            envoy: Proxy { address: envoy, pid: envoy_pid },
        };
        for proxy in [&stage.native, &stage.envoy] {
            wait_for("the pool is served", || stage.generate(&proxy.address.to_string(), FIRST_TOKEN));
        }
        Ok(stage)
    }

    /// Prints the rows of a load, and returns the ratio of the CPU times.
    fn compare(&self, name: &str, load: Load, runs: u32) -> Result<Summary, Failure> {
        let mut native = Samples::default();
        let mut envoy = Samples::default();
        for _ in 0..runs {
            let direct = self.generate(&self.model_server, load)?;
            for (proxy, samples) in [(&self.native, &mut native), (&self.envoy, &mut envoy)] {
                let before = CpuSnapshot::of(proxy.pid);
                let report = self.generate(&proxy.address.to_string(), load)?;
                let cpu = CpuSnapshot::of(proxy.pid).since(&before).total;
                samples.cpu_per_request.push(cpu.as_secs_f64() * 1e6 / f64::from(report.requests));
                samples.added_to_first_token.push(report.first_token_us - direct.first_token_us);
            }
        }
        let cpu_ratio = print_row(name, "CPU per request", &native.cpu_per_request, &envoy.cpu_per_request)?;
        print_row(
            name,
            "Added to the first token",
            &native.added_to_first_token,
            &envoy.added_to_first_token,
        )?;
        Ok(cpu_ratio)
    }

    fn generate(&self, authority: &str, load: Load) -> Result<LoadReport, Failure> {
        let Load { streams, requests, tokens, interval_ms, prompt_bytes } = load;
        let mut command = self.cluster.network().command(&self.load_generator);
        command.args(["load", &format!("-host={}.test", POOL.name)]);
        command.args([format!("-streams={streams}"), format!("-requests={requests}")]);
        command.args([format!("-tokens={tokens}"), format!("-interval={interval_ms}")]);
        command.args([format!("-prompt={prompt_bytes}"), format!("http://{authority}/v1/completions")]);
        let output = Core::Load.run(|| process::output(&mut command))?;
        serde_json::from_str(&output).map_err(Failure::other)
    }
}

/// Moves a container of each selected pod to a core, and returns the process ID of the last.
async fn pin(cluster: &Cluster, selector: &str, container: &str, core: Core) -> Result<u32, Failure> {
    let mut last = None;
    for pod in cluster.inference_pods(selector).await.map_err(Failure::other)? {
        let pid = cluster.container_process(&pod, container).map_err(Failure::other)?.unsigned_abs();
        core.pin(pid)?;
        last = Some(pid);
    }
    last.ok_or_else(|| Failure::Other(format!("no pod matches {selector}")))
}

/// Returns the ratio.
fn print_row(load: &str, figure: &str, native: &[f64], envoy: &[f64]) -> Result<Summary, Failure> {
    let invalid = || Failure::Other(format!("{load}: {figure} is not a number"));
    let ratio = Summary::of_ratios(native, envoy).ok_or_else(invalid)?;
    let native = Summary::of(native).ok_or_else(invalid)?.median;
    let envoy = Summary::of(envoy).ok_or_else(invalid)?.median;
    let [low, high] = ratio.bounds();
    println!(
        "| {load} | {figure}, µs | {native:.0} | {envoy:.0} | {:.2} ({low:.2} to {high:.2}) |",
        ratio.median
    );
    Ok(ratio)
}
