//! Supported Gateway API releases, and missing optional kinds.

use portcullis_cluster_testing::{Bundle, Channel};
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    client::get,
    fixture::{CONTROLLER, Fixture, condition_status},
    site::{LISTENER_SET, SITE, route},
};

/// The latest patch of each supported release, on the standard channel.
const RELEASES: [&str; 4] = ["v1.4.1", "v1.5.1", "v1.6.3", "v1.7.0"];

/// The kinds that the controller requires.
const REQUIRED_KINDS: [&str; 3] = ["gatewayclasses", "gateways", "httproutes"];

fn standard(version: &str) -> Bundle {
    Bundle { version: version.to_owned(), channel: Channel::Standard, safe_upgrades: false }
}

/// The controller works with the CRDs of each release and with only the required ones, and picks up CRDs that are
/// installed later.
#[tokio::test(flavor = "multi_thread")]
async fn the_controller_starts_with_any_release_and_without_optional_kinds() {
    let Some(mut fixture) = Fixture::dedicated("releases", standard(RELEASES[0])).await else { return };
    fixture.start_controller();
    fixture.cluster.await_class(CONTROLLER, portcullis_cluster_testing::controller::CLASS).await.unwrap();
    let address = fixture.serve_site().await;
    for version in &RELEASES[1..] {
        fixture.cluster.install(&standard(version)).unwrap();
        restart_and_assert_serves(&mut fixture, &address, &version.replace('.', "-")).await;
    }
    for definition in definitions(&fixture) {
        let kind = definition.split('.').next().unwrap_or_default();
        if !REQUIRED_KINDS.contains(&kind) {
            fixture.kubectl(&["delete", "crd", &definition]);
        }
    }
    restart_and_assert_serves(&mut fixture, &address, "the-least").await;
    fixture.cluster.install(&standard(RELEASES[3])).unwrap();
    fixture.cluster.apply(LISTENER_SET).unwrap();
    let accepted = |status: &Value| condition_status(status, "Accepted") == Some("True");
    fixture
        .wait_for_status(
            "ListenerSet",
            SITE,
            "more",
            "accepted, though its CRD was installed later",
            accepted,
        )
        .await;
}

/// Restarts the controller and checks that it serves a new route and writes its status.
async fn restart_and_assert_serves(fixture: &mut Fixture, address: &str, name: &str) {
    assert!(fixture.cluster.terminate(CONTROLLER), "{name}: the controller exited unexpectedly");
    fixture.start_controller();
    let host = format!("{name}.example");
    fixture.cluster.apply(&route(name, &host)).unwrap();
    fixture.accepted(SITE, name).await;
    wait_for_async(&format!("{host} is served"), async || {
        get(address, &host, "/").await.ok().filter(|(status, _)| *status == 200)
    })
    .await;
}

/// The installed Gateway API CRDs.
fn definitions(fixture: &Fixture) -> Vec<String> {
    let listed = fixture.cluster.kubectl().args(["get", "crd", "--output=name"]).output().unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    let names = listed.lines().filter_map(|line| line.split('/').nth(1));
    names.filter(|name| name.ends_with(".gateway.networking.k8s.io")).map(str::to_owned).collect()
}
