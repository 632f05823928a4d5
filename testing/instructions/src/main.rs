//! The workloads that `cargo xtask instructions` measures. It runs `instructions SCENARIO SIZE` under callgrind.
//!
//! Read in this order: `counter` (controls callgrind), `product` (store, resolver and proxy), `fleet`, `objects` (their
//! input), and the scenarios: `codec`, `lookups`, `requests`, `changes`.
#![forbid(unsafe_code)]

mod changes;
mod codec;
mod counter;
mod fleet;
mod lookups;
mod objects;
mod product;
mod requests;
mod wire;

use objects::Layout;

/// The same allocator as the `portcullis` binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

fn main() -> Outcome {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [scenario, size] = arguments.as_slice() else { return Err("run `cargo xtask instructions`".into()) };
    let size = size.parse()?;
    match scenario.as_str() {
        "codec" => codec::run(),
        "requests" => requests::run(),
        "requests-ingress" => requests::run_ingress(),
        "requests-logged" => requests::run_logged(),
        "requests-compressed" => requests::run_compressed(),
        "paths" => changes::measure_routes(Layout::Paths, size),
        "hosts" => changes::measure_routes(Layout::Hosts, size),
        "policies-paths" => changes::measure_policies(Layout::Paths, size),
        "policies-hosts" => changes::measure_policies(Layout::Hosts, size),
        "sets" => changes::measure_listener_sets(size),
        other => Err(format!("there is no scenario {other}").into()),
    }
}
