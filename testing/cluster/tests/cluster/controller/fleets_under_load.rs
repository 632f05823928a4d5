//! Fleets under continuous changes to Gateways, routes, endpoints and certificates. `cargo xtask bench fleet` is
//! the larger version, which also limits how long a change takes.

use portcullis_cluster_testing::{
    bench::{
        Stage, load,
        propagation::{self, Subject},
    },
    conformance::Engine,
    is_possible,
};

use crate::shared::exclusive;

/// The number of changes under load. The benchmark makes 500.
const CHANGES: usize = 80;
/// The number of other routes. The benchmark has 1,000.
const ROUTES: usize = 200;
/// The number of controller restarts. A single reconnection often does not reveal a wrong order of updates.
const RESTARTS: usize = 10;

/// Changes, a controller crash and a certificate that Envoy rejects cause no failed request, and every proxy ends
/// up current.
#[tokio::test(flavor = "multi_thread")]
async fn envoy_fleets_fail_no_request_during_changes() {
    assert_no_request_fails(Engine::Envoy).await;
}

/// The same for native proxies, which accept the certificate that Envoy rejects.
#[tokio::test(flavor = "multi_thread")]
async fn native_fleets_fail_no_request_during_changes() {
    assert_no_request_fails(Engine::NativeFleet).await;
}

/// A reconnecting Envoy reports its clusters before its route tables, and a route must not lose its cluster in between.
#[tokio::test(flavor = "multi_thread")]
async fn reconnecting_envoys_fail_no_request_of_a_route_that_was_moved_meanwhile() {
    if !is_possible() {
        return;
    }
    let _exclusive = exclusive().await;
    let name = format!("moved-{}", std::process::id());
    let mut stage = Stage::set(&name, None, Engine::Envoy, ROUTES).await.unwrap();
    let failures = load::move_route_without_controller(&mut stage, RESTARTS).await.unwrap();
    assert_eq!(failures, Vec::<String>::new());
}

async fn assert_no_request_fails(engine: Engine) {
    if !is_possible() {
        return;
    }
    let _exclusive = exclusive().await;
    let name = format!("load-{}", std::process::id());
    let mut stage = Stage::set(&name, None, engine, ROUTES).await.unwrap();
    let figures = load::measure(&mut stage, CHANGES).await.unwrap();
    eprintln!("{} requests; the last change was served after {:?}", figures.right, figures.settled);
    assert_eq!(figures.wrong, Vec::<String>::new());
    assert!(figures.right > 500, "{}", figures.right);
    for subject in [Subject::Route, Subject::Endpoints] {
        let figures = propagation::measure(&stage, subject, 20).await.unwrap();
        eprintln!("{subject:?}: {:?} on average", figures.mean());
        assert_eq!(figures.wrong, Vec::<String>::new());
    }
}
