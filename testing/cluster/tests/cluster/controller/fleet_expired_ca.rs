//! A controller that finds the xDS CA expired, as after the restore of an old backup.

use std::time::{Duration, SystemTime};

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{
    Api, ResourceExt,
    api::{ListParams, PostParams},
};
use portcullis_cluster_testing::controller::{CLASS, ENVOY_CLASS};
use portcullis_fleet::ca::CertificateAuthority;
use portcullis_testkit::wait_for_async;
use serde_json::Value;

use crate::controller::{
    client::{TrafficLoop, get},
    envoy_pods::{envoy_proxy, gateway},
    fixture::{CONTROLLER, Fixture, condition_status},
    site::{BYSTANDER, SITE, route, service},
};

const CA_SECRET: &str = "portcullis-xds";
const LATE: &str = "late.example";
/// The CA lasts 365 days.
const AGE: Duration = Duration::from_secs(366 * 24 * 3600);

/// Restarts the controller with an expired CA in its Secret, after applying `manifests`. Returns that CA's certificate.
async fn restart_with_expired_ca(fixture: &mut Fixture, engine: &str, manifests: &str) -> String {
    let secrets: Api<Secret> = Api::namespaced(fixture.client.clone(), "portcullis");
    let mut secret =
        wait_for_async("there is a CA", async || secrets.get_opt(CA_SECRET).await.unwrap()).await;
    assert!(fixture.cluster.terminate(CONTROLLER));

    let expired = CertificateAuthority::new(SystemTime::now() - AGE).unwrap();
    secret.data = None;
    secret.string_data = Some(expired.data().into_iter().map(|(key, text)| (key.to_owned(), text)).collect());
    secrets.replace(CA_SECRET, &PostParams::default(), &secret).await.unwrap();
    fixture.cluster.apply(manifests).unwrap();
    fixture.start_controller_in_fleet_mode(engine);
    expired.bundle()
}

/// The Secret has one CA, which is not the expired one, and no rotation is under way.
async fn assert_replaced(fixture: &Fixture, expired: &str) {
    let secrets: Api<Secret> = Api::namespaced(fixture.client.clone(), "portcullis");
    let data = secrets.get(CA_SECRET).await.unwrap().data.unwrap();
    assert_eq!(data.keys().collect::<Vec<_>>(), ["ca.crt", "signer.crt", "signer.key"]);
    assert_eq!(data["ca.crt"], data["signer.crt"]);
    assert_ne!(data["signer.crt"].0, expired.as_bytes());
}

/// The controller has the default overlap, which is far longer than the test waits.
async fn replace_an_expired_ca(engine: &str, class: &str) {
    let Some(mut fixture) = Fixture::start_fleets(engine).await else { return };
    let host = fixture.cluster.network().address();
    let web = gateway(class, "web");

    // A new pod gets its configuration.
    let settings = envoy_proxy(1).replace("replicas: 2", "replicas: 1");
    let site = [settings, web.clone(), service("echo", host, 3000), route("bystander", BYSTANDER)];
    let expired = restart_with_expired_ca(&mut fixture, engine, &site.join("---\n")).await;
    let address = fixture.address(SITE, "web").await;
    let status_of = async |host: &str| get(&address, host, "/").await.map(|(status, _)| status).ok();
    wait_for_async("the route is served", async || status_of(BYSTANDER).await == Some(200)).await;
    assert_replaced(&fixture, &expired).await;

    // A running pod keeps serving, and connects again. A listener is programmed only once the pod has it.
    let pods: Api<Pod> = Api::namespaced(fixture.client.clone(), SITE);
    let pod_names = async || -> Vec<String> {
        pods.list(&ListParams::default()).await.unwrap().iter().map(ResourceExt::name_any).collect()
    };
    let running = pod_names().await;
    let traffic = TrafficLoop::start(&address, BYSTANDER);
    let listener = format!("port: 80}}, {{name: late, protocol: HTTP, port: 80, hostname: {LATE}}}");
    let changes = web.replace("port: 80}", &listener) + &route("late", LATE);
    let expired = restart_with_expired_ca(&mut fixture, engine, &changes).await;
    let has_both = |status: &Value| condition_status(&status["listeners"][1], "Programmed") == Some("True");
    fixture.wait_for_status("Gateway", SITE, "web", "programmed with both listeners", has_both).await;
    assert_eq!(status_of(LATE).await, Some(200));
    assert_replaced(&fixture, &expired).await;
    assert_eq!(pod_names().await, running);
    let (failures, _) = traffic.stop().await;
    assert_eq!(failures, Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn native_proxies_do_not_wait_for_the_overlap_after_the_ca_has_expired() {
    replace_an_expired_ca("native", CLASS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn envoys_do_not_wait_for_the_overlap_after_the_ca_has_expired() {
    replace_an_expired_ca("envoy", ENVOY_CLASS).await;
}
