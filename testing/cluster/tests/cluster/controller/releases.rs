//! Supported Gateway API releases, and missing optional kinds.

use portcullis_cluster_testing::{Bundle, Channel};
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    client::get,
    fixture::{CONTROLLER, Fixture, condition_status},
    foreign_fields::{Object, foreign_conditions},
    site::{LISTENER_SET, SITE, route},
};

/// The latest patch of each supported release, on the standard channel.
const RELEASES: [&str; 4] = ["v1.4.1", "v1.5.1", "v1.6.3", "v1.7.1"];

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

/// With the experimental CRDs of v1.4, an XListenerSet and its route are served. The roles of earlier releases do not permit
/// that, and the controller then serves the rest.
#[tokio::test(flavor = "multi_thread")]
async fn xlistenersets_are_read_where_they_are_permitted() {
    let bundle = Bundle { channel: Channel::Experimental, ..standard(RELEASES[0]) };
    let Some(mut fixture) = Fixture::dedicated("xlistenersets", bundle).await else { return };
    fixture.start_controller();
    fixture.cluster.await_class(CONTROLLER, portcullis_cluster_testing::controller::CLASS).await.unwrap();
    let address = fixture.serve_site().await;
    let set = LISTENER_SET.replace("k8s.io/v1\nkind: ListenerSet", "x-k8s.io/v1alpha1\nkind: XListenerSet");
    fixture.cluster.apply(&set.replace("port: 8080", "port: 80, hostname: set.example")).unwrap();
    let set = Object { namespace: SITE, name: "xlistenerset/more".to_owned() };
    set.add_foreign_fields(&fixture, &foreign_conditions());
    let foreign_part = set.foreign_part(&fixture);
    let parent = "{group: gateway.networking.x-k8s.io, kind: XListenerSet, name: more";
    fixture.cluster.apply(&route("of-set", "set.example").replace("{name: web", parent)).unwrap();
    fixture.accepted(SITE, "of-set").await;
    let attached = "--for=jsonpath={.status.listeners[0].attachedRoutes}=1";
    fixture.kubectl(&["wait", "--namespace", SITE, "xlistenerset/more", attached]);
    assert_eq!(set.foreign_part(&fixture), foreign_part);
    let is_served =
        async || get(&address, "set.example", "/").await.ok().filter(|(status, _)| *status == 200);
    wait_for_async("the set is served", is_served).await;

    let role =
        fixture.cluster.kubectl().args(["get", "clusterrole/portcullis", "--output=yaml"]).output().unwrap();
    fixture
        .cluster
        .apply(&String::from_utf8(role.stdout).unwrap().replace("- xlistenersets", "- others"))
        .unwrap();
    restart_and_assert_serves(&mut fixture, &address, "forbidden").await;
    assert!(fixture.log(CONTROLLER).contains("the controller may not list this kind"));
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
