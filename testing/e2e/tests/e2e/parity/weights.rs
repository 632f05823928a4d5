//! The shares of weighted backends.

use std::collections::BTreeMap;

use portcullis_e2e::echo::{self, BACKEND_HEADER};
use portcullis_e2e::http::Connection;
use portcullis_e2e::{Engine, Engines, manifests};

const REQUESTS: u32 = 4_000;

/// Envoy's counts are binomial. One is further than this from its mean about once in 10^8 times.
const STANDARD_DEVIATIONS: f64 = 6.0;

/// The weights of these backends in each case. The last does not exist, so its share gets 500.
const BACKENDS: [&str; 3] = ["app", "next", "missing"];
const CASES: [[u32; 3]; 3] = [[1, 1, 0], [90, 10, 0], [5, 3, 2]];

#[test]
fn shares_are_exact_natively_and_within_random_error_on_envoy() {
    let routes: String = CASES.iter().enumerate().map(|(index, weights)| route(index, *weights)).collect();
    let Some(engines) = Engines::start(&(routes + &echo::service("next"))) else { return };
    for engine in Engine::ALL {
        for (index, weights) in CASES.into_iter().enumerate() {
            let counts = count_responses(&engines, engine, &format!("/{index}"));
            let total: u32 = weights.iter().sum();
            for (backend, weight) in BACKENDS.into_iter().zip(weights) {
                let (count, expected) =
                    (counts.get(backend).copied().unwrap_or(0), REQUESTS * weight / total);
                let variance = f64::from(expected * (total - weight)) / f64::from(total);
                let tolerance =
                    if engine == Engine::Envoy { STANDARD_DEVIATIONS * variance.sqrt() } else { 0.0 };
                assert!(
                    f64::from(count.abs_diff(expected)) <= tolerance,
                    "{engine:?}, {weights:?}: {counts:?}"
                );
            }
        }
    }
}

fn route(index: usize, weights: [u32; 3]) -> String {
    let reference = |(name, weight)| format!("{{name: {name}, port: 80, weight: {weight}}}");
    let backends = BACKENDS.into_iter().zip(weights).map(reference).collect::<Vec<_>>().join(", ");
    let rule = format!("{{matches: [{{path: {{value: /{index}}}}}], backendRefs: [{backends}]}}");
    manifests::route_with_rules(&format!("split-{index}"), &rule)
}

fn count_responses(engines: &Engines, engine: Engine, path: &str) -> BTreeMap<String, u32> {
    let mut connection = Connection::open(engines.address(engine)).unwrap();
    let mut counts = BTreeMap::new();
    for _ in 0..REQUESTS {
        let response = connection.get("a.test", path).unwrap();
        let backend = match (response.status, response.header(BACKEND_HEADER)) {
            (200, Some(name)) => name,
            (500, None) => "missing",
            _ => panic!("{engine:?}: {}", response.head),
        };
        *counts.entry(backend.to_owned()).or_default() += 1;
    }
    counts
}
