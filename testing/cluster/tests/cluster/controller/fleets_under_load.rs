//! Fleets whose Gateways, routes, endpoints and certificates change all the time. `cargo xtask bench fleet` does more of it.

use std::time::Duration;

use portcullis_cluster_testing::{
    bench::{
        Stage, load,
        propagation::{self, Subject},
    },
    conformance::Engine,
    is_possible,
};

use crate::controller::stage::turn;

/// Changes of every sort under load, of which the larger measurement makes five hundred.
const CHANGES: usize = 80;
/// Other routes, of which it has a thousand.
const ROUTES: usize = 200;
/// How soon traffic follows a change, on average, though others use the machine; the larger measurement allows 50 ms.
const MEAN: Duration = Duration::from_millis(500);

/// No client notices changes, the controller's death, or a certificate that Envoy refuses; and every proxy has the newest.
#[tokio::test(flavor = "multi_thread")]
async fn clients_of_envoys_notice_nothing_of_changes() {
    nothing_is_noticed(Engine::Envoy).await;
}

/// The same of our own proxies, which serve what Envoy refuses.
#[tokio::test(flavor = "multi_thread")]
async fn clients_of_our_own_proxies_notice_nothing_of_changes() {
    nothing_is_noticed(Engine::NativeFleet).await;
}

async fn nothing_is_noticed(engine: Engine) {
    if !is_possible() {
        return;
    }
    let _turn = turn().await;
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
        assert!(figures.mean() <= MEAN, "{subject:?}: {:?}", figures.times);
    }
}
