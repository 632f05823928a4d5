//! Taking over the IngressClass of ingress-nginx, as docs/start/migrate-from-ingress-nginx.md describes.

mod cert_manager;
mod conformance;

use k8s_openapi::api::core::v1::Event;
use k8s_openapi::api::networking::v1::Ingress;
use kube::Api;
use portcullis_cluster_testing::controller::{CLASS, ENVOY_CLASS};
use portcullis_testkit::wait_for_async;

use crate::controller::{
    client::get,
    envoy_pods::{envoy_proxy, gateway},
    fixture::Fixture,
    site::{SITE, route, service},
};

const OBJECTS: &str = "apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: nginx}
spec: {controller: k8s.io/ingress-nginx}
---
apiVersion: v1
kind: Secret
metadata: {namespace: site, name: users}
stringData: {auth: 'ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g='}
---
apiVersion: v1
kind: ConfigMap
metadata: {namespace: site, name: nginx}
data: {force-ssl-redirect: 'true'}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {namespace: site, name: shop}
spec:
  ingressClassName: nginx
  rules:
    - {host: shop.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: echo, port: {number: 80}}}}]}}
    - {host: api.example, http: {paths: [{path: /v1, pathType: Exact, backend: {service: {name: echo, port: {number: 80}}}}]}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: site
  name: admin
  annotations: {nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: users}
spec:
  ingressClassName: nginx
  rules: [{host: shop.example, http: {paths: [{path: /admin, pathType: Prefix, backend: {service: {name: echo, port: {number: 80}}}}]}}]
";

const OF_NGINX: &str = r#"{"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}"#;
const PARAMETERS: &str = r#"{"spec": {"parameters":
    {"apiGroup": "gateway.networking.k8s.io", "kind": "Gateway", "name": "web", "namespace": "site", "scope": "Namespace"}}}"#;

async fn take_over_and_give_back(fixture: &Fixture, address: &str) {
    let responds = async |host: &str, path: &str, expected: u16| {
        let attempt = async || get(address, host, path).await.ok().filter(|(status, _)| *status == expected);
        wait_for_async(&format!("{host}{path} gets {expected}"), attempt).await;
    };
    let ingresses: Api<Ingress> = Api::namespaced(fixture.client.clone(), SITE);
    let published = async || ingresses.get("shop").await.unwrap().status?.load_balancer?.ingress?.pop()?.ip;
    let patch_class =
        |patch| fixture.kubectl(&["patch", "ingressclass/nginx", "--type=merge", "--patch", patch]);
    // Once a later route has its status, the controller has had its turn at the Ingresses.
    let catch_up = async |name: &str| {
        fixture.cluster.apply(&route(name, "later.example")).unwrap();
        fixture
            .wait_for_status("HTTPRoute", SITE, name, "resolved", |status| status["parents"][0].is_object())
            .await;
    };

    fixture.cluster.apply(OBJECTS).unwrap();
    fixture.kubectl(&[
        "patch",
        "ingress/shop",
        "--namespace",
        SITE,
        "--subresource=status",
        "--type=merge",
        "--patch",
        OF_NGINX,
    ]);
    catch_up("first").await;
    responds("shop.example", "/", 404).await;

    patch_class(PARAMETERS);
    for (host, path, status) in [
        ("shop.example", "/", 200),
        ("shop.example", "/admin", 401),
        ("api.example", "/v1", 200),
        ("api.example", "/", 404),
    ] {
        responds(host, path, status).await;
    }
    catch_up("second").await;
    assert_eq!(published().await.as_deref(), Some("192.0.2.1"));

    fixture.kubectl(&[
        "annotate",
        "ingressclass/nginx",
        "portcullis.dev/publish-status=true",
        "portcullis.dev/config-map=site/nginx",
    ]);
    wait_for_async("the Gateway's address is published", async || {
        published().await.filter(|ip| ip == address)
    })
    .await;
    responds("shop.example", "/", 308).await;

    patch_class(r#"{"spec": {"parameters": null}}"#);
    responds("shop.example", "/", 404).await;
    catch_up("third").await;
    assert_eq!(
        published().await.as_deref(),
        Some(address),
        "the status is left for ingress-nginx to replace"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_embedded_proxy_takes_over_the_class_reversibly() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    take_over_and_give_back(&fixture, &address).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn problems_become_events_and_the_api_server_admits_what_is_converted() {
    let Some(mut fixture) = Fixture::start().await else { return };
    fixture.install_crds(&["httproutefilters", "securitypolicies", "backendtrafficpolicies"]);
    let address = fixture.serve_site().await;
    fixture.cluster.apply(OBJECTS).unwrap();
    let annotate = |name: &str, setting: &str| {
        fixture.kubectl(&[
            "annotate",
            "ingress",
            name,
            "--namespace",
            SITE,
            &format!("nginx.ingress.kubernetes.io/{setting}"),
        ]);
    };
    let events: Api<Event> = Api::namespaced(fixture.client.clone(), SITE);
    let reasons = async || {
        let all = events
            .list(&kube::api::ListParams::default().fields("involvedObject.kind=Ingress"))
            .await
            .unwrap();
        let mut found: Vec<_> = all
            .into_iter()
            .map(|event| format!("{} {}", event.involved_object.name.unwrap(), event.reason.unwrap()))
            .collect();
        found.sort();
        found
    };
    annotate("shop", "limit-rate=1");
    fixture.kubectl(&["patch", "ingressclass/nginx", "--type=merge", "--patch", PARAMETERS]);
    wait_for_async("a warning", async || (reasons().await == ["shop PC0903"]).then_some(())).await;

    let mut convert = tokio::process::Command::new(&fixture.program);
    let output = convert
        .args(["convert", "--config-map=site/nginx", "--kubeconfig"])
        .arg(&fixture.kubeconfig)
        .output()
        .await
        .unwrap();
    assert!(output.status.success(), "{output:?}");

    annotate("shop", "enable-modsecurity=true");
    wait_for_async("an error, and no second warning", async || {
        (reasons().await == ["shop PC0902", "shop PC0903"]).then_some(())
    })
    .await;

    fixture.cluster.apply(&String::from_utf8(output.stdout).unwrap()).unwrap();
    wait_for_async("the route redirects, as the ConfigMap says", async || {
        get(&address, "shop.example", "/").await.ok().filter(|(status, _)| *status == 308)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fleets_of_both_engines_take_over_the_class_reversibly_and_conform() {
    for (engine, class) in [("native", CLASS), ("envoy", ENVOY_CLASS)] {
        let Some(fixture) = Fixture::start_fleets(engine).await else { return };
        let site = [
            envoy_proxy(1),
            gateway(class, "web"),
            service("echo", fixture.cluster.network().address(), 3000),
        ];
        fixture.cluster.apply(&site.join("---\n")).unwrap();
        let address = fixture.address(SITE, "web").await;
        take_over_and_give_back(&fixture, &address).await;
        conformance::run(&fixture, &address).await;
    }
}
