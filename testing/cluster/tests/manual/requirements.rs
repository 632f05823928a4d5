//! Helm creates a chart's route before its policy, and deletes them in any order. The route is never open.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use portcullis_golang::Module;

use crate::installation::{Engine, Installation, KubernetesRelease, Release};
use crate::load_balancer::LoadBalancer;
use crate::manual::INSTALL;
use crate::traffic::Request;

const ROUNDS: usize = 20;
const HOST: &str = "admin.example";
/// Between two requests.
const PAUSE: Duration = Duration::from_millis(5);

const TEMPLATES: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ .Values.name }}
  annotations: {portcullis.dev/require: authentication}
spec:
  parentRefs: [{name: web}]
  hostnames: [admin.example]
  rules: [{backendRefs: [{name: shop, port: 80}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: {{ .Values.name }}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: '{{ .Values.name }}'}]
  basicAuth: {users: {name: staff}}
---
apiVersion: v1
kind: Secret
metadata: {name: staff}
stringData: {.htpasswd: 'ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g='}
";

#[tokio::test(flavor = "multi_thread")]
async fn a_charts_route_is_never_open_with_native_fleets() {
    install_rename_and_uninstall(Engine::Native).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_charts_route_is_never_open_with_envoy_fleets() {
    install_rename_and_uninstall(Engine::Envoy).await;
}

async fn install_rename_and_uninstall(engine: Engine) {
    let Some(installation) = Installation::start(engine, KubernetesRelease::Newest).await else { return };
    let load_balancer = prepare(&installation);
    let await_status = |status| Request::new(&load_balancer, HOST, "/", status).await_status();
    let is_done = AtomicBool::new(false);
    let statuses = thread::scope(|scope| {
        let client = scope.spawn(|| count_statuses(load_balancer.clone(), &is_done));
        let rounds = scope.spawn(|| {
            for _ in 0..ROUNDS {
                installation.run("helm install admin chart --set name=first");
                await_status(401);
                installation.run("helm upgrade admin chart --set name=second");
                await_status(401);
                installation.run("helm uninstall admin");
                await_status(404);
            }
        });
        let ended = rounds.join();
        is_done.store(true, Ordering::Relaxed);
        ended.and(client.join()).unwrap()
    });
    eprintln!("responses: {statuses:?}");
    assert!(statuses.keys().all(|status| ["401", "404", "500"].contains(&status.as_str())), "{statuses:?}");

    installation.run("helm install admin chart --set name=first");
    await_status(401);
    installation.run("kubectl delete crd securitypolicies.gateway.envoyproxy.io");
    await_status(500);
    // This also shows that the client would notice an open route.
    installation.run("kubectl annotate httproute first portcullis.dev/require-");
    await_status(200);
}

/// Installs a Gateway without routes, and writes the chart.
fn prepare(installation: &Installation) -> LoadBalancer {
    let crd = Module::envoy_gateway_crd("securitypolicies").unwrap();
    installation.run(&format!("kubectl apply --server-side -f {}", crd.display()));
    installation.install(Release::Current);
    installation.save("shop.yaml", &INSTALL.block("kind: HTTPRoute"));
    installation.run("kubectl apply -f shop.yaml; kubectl delete httproutes --all; mkdir -p chart/templates");
    installation.save("chart/Chart.yaml", "{apiVersion: v2, name: admin, version: 1.0.0}");
    installation.save("chart/templates/all.yaml", TEMPLATES);

    installation.gateway_address("default");
    installation.run("kubectl rollout status deployment --selector portcullis.dev/fleet --timeout 120s");
    let load_balancer = installation.load_balancer("default");
    Request::new(&load_balancer, HOST, "/", 404).await_status();
    load_balancer
}

fn count_statuses(mut load_balancer: LoadBalancer, is_done: &AtomicBool) -> BTreeMap<String, usize> {
    let mut statuses = BTreeMap::new();
    while !is_done.load(Ordering::Relaxed) {
        let status = match load_balancer.status_line(HOST, "/") {
            Ok(line) => line.split(' ').nth(1).unwrap_or("no response").to_owned(),
            Err(error) => error.to_string(),
        };
        *statuses.entry(status).or_default() += 1;
        thread::sleep(PAUSE);
    }
    statuses
}
