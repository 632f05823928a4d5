//! A controller that watches only some namespaces makes no request in any other, and harms nothing that it cannot see.

use std::collections::BTreeSet;

use portcullis_cluster_testing::{Bundle, audit::AuditEvent, chart, controller::CLASS};
use portcullis_testkit::{wait_for, wait_for_async};
use serde_json::Value;

use super::{HOST, namespace, with_cluster_dns};
use crate::controller::{
    client::{TrafficLoop, get},
    fixture::{CONTROLLER, Fixture, condition, condition_status, status},
    policies::POLICIES,
    site::{BYSTANDER, SITE, route, service},
};

/// The resources without a namespace that a controller requests. Discovery names none.
const CLUSTER_RESOURCES: [&str; 8] = [
    "",
    "clustertrustbundles",
    "customresourcedefinitions",
    "gatewayclasses",
    "gatewayclasses/status",
    "ingressclasses",
    "namespaces",
    "nodes",
];

const EXTERNAL: &str = "{ownControllerName: example.com/external, replicas: 1, fleet: {engine: native}}";
const INTERNAL: &str = "ownControllerName: example.com/internal
replicas: 1
fleet: {engine: native}
watchNamespaces: [shop, blog]";

/// What crosses the border of the limited release: a route with a backend outside, a Gateway of its class outside, an
/// IngressClass whose Event would belong in `default`, and a Gateway of the other release inside.
const CROSSING: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: shop, name: outside}
spec:
  parentRefs: [{name: web}, {name: web, namespace: public}]
  hostnames: [outside.example]
  rules: [{backendRefs: [{name: echo, namespace: public, port: 3000}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {namespace: public, name: shop}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}]
  to: [{group: '', kind: Service}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: public, name: unseen}
spec: {gatewayClassName: internal, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: unseen}
spec:
  controller: example.com/internal
  parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, name: unseen, namespace: public, scope: Namespace}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: shop, name: foreign}
spec: {gatewayClassName: external, listeners: [{name: http, protocol: HTTP, port: 80}]}
";

const NOT_WATCHED: &str = "Service public/echo is in a namespace that this controller does not watch";

impl Fixture {
    /// The requests of the ServiceAccount that has the name of its namespace.
    fn requests_of(&self, account: &str) -> Vec<AuditEvent> {
        let user = format!("system:serviceaccount:{account}:{account}");
        self.log("audit").lines().filter_map(|line| AuditEvent::read_of(&user, line)).collect()
    }

    fn kubectl_output(&self, arguments: &str) -> String {
        let output = self.cluster.kubectl().args(arguments.split(' ')).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    /// A reference that leaves the scope fails, and the route's status and `portcullis status` say why.
    async fn assert_reference_is_reported(&self) {
        let resolved = |status: &Value| {
            let parents = status["parents"].as_array()?;
            let ours = parents.iter().find(|parent| parent["controllerName"] == "example.com/internal")?;
            condition(ours, "ResolvedRefs").cloned()
        };
        let route = self
            .wait_for_status("HTTPRoute", "shop", "outside", "resolved", |status| resolved(status).is_some())
            .await;
        let condition = resolved(status(&route)).unwrap();
        assert_eq!([&condition["status"], &condition["reason"]], ["False", "RefNotPermitted"]);
        assert!(condition["message"].as_str().unwrap().ends_with(NOT_WATCHED), "{condition}");
        wait_for_status_code(&self.address("shop", "web").await, "outside.example", 500).await;

        let mut command = self.cluster.network().command(&self.program);
        command.args(["status", "--output=json", "--kubeconfig"]).arg(&self.kubeconfig);
        command.args(["--own-controller-name=example.com/internal", "--watch-namespaces=internal,shop,blog"]);
        let output = String::from_utf8(command.output().unwrap().stdout).unwrap();
        assert!(output.contains(NOT_WATCHED) && !output.contains("example.com/external"), "{output}");
    }

    fn assert_only_the_unlimited_release_leaves_the_scope(&self) {
        let scope = ["internal", "shop", "blog"];
        let internal = self.requests_of("internal");
        assert_eq!(outside(&internal, &scope), BTreeSet::new());
        assert_eq!(internal.iter().find(|event| event.code == 403), None);
        let has = |verb: &str, resource: &str, namespace: &str| {
            internal
                .iter()
                .any(|event| [&event.verb, &event.resource, &event.namespace] == [verb, resource, namespace])
        };
        assert!(
            has("watch", "secrets", "blog")
                && has("get", "secrets", "shop")
                && has("patch", "deployments", "shop")
        );
        let is_write = |event: &&AuditEvent| !["get", "list", "watch"].contains(&&*event.verb);
        let is_foreign = |event: &&AuditEvent| event.name.contains("foreign") || event.name == "external";
        assert_eq!(internal.iter().filter(is_write).find(is_foreign), None);

        let external = outside(&self.requests_of("external"), &scope);
        for request in ["watch secrets in all", "get secrets in public", "patch deployments in public"] {
            assert!(external.contains(request), "{request} is not in {external:?}");
        }
    }
}

/// The requests for kinds with a namespace, in any but these.
fn outside(requests: &[AuditEvent], scope: &[&str]) -> BTreeSet<String> {
    let is_inside = |event: &AuditEvent| match &*event.namespace {
        "" => CLUSTER_RESOURCES.contains(&&*event.resource),
        namespace => scope.contains(&namespace),
    };
    let describe = |event: &AuditEvent| {
        let namespace = if event.namespace.is_empty() { "all" } else { &event.namespace };
        format!("{} {} in {namespace}", event.verb, event.resource)
    };
    requests.iter().filter(|event| !is_inside(event)).map(describe).collect()
}

/// Fails if a request is served meanwhile, unless that is what it waits for.
async fn wait_for_status_code(address: &str, host: &str, expected: u16) {
    wait_for_async(&format!("{host} responds with {expected}"), async || {
        let code = get(address, host, "/").await.ok()?.0;
        assert!(code != 200 || expected == 200, "{host} was served");
        (code == expected).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_releases_serve_side_by_side_and_the_limited_one_stays_in_its_namespaces() {
    let Some(fixture) = with_cluster_dns("two-releases").await else { return };
    fixture.install_crds(&POLICIES.map(|(_, plural)| plural));
    fixture.install_crds(&["backends", "envoyproxies", "httproutefilters"]);
    fixture.cluster.apply(&["shop", "blog"].map(|name| namespace(name, "restricted")).join("---\n")).unwrap();
    fixture.install_release("external", "restricted", EXTERNAL);
    fixture.install_release("internal", "restricted", INTERNAL);
    tokio::join!(
        fixture.assert_serves("public", "external"),
        fixture.assert_serves("shop", "internal"),
        fixture.assert_serves("blog", "internal"),
    );
    let public = TrafficLoop::start(&fixture.address("public", "web").await, HOST);
    let blog = TrafficLoop::start(&fixture.address("blog", "web").await, HOST);

    fixture.cluster.apply(CROSSING).unwrap();
    wait_for_status_code(&fixture.address("shop", "foreign").await, HOST, 404).await;
    fixture.assert_reference_is_reported().await;
    for (failures, successes) in [public.stop().await, blog.stop().await] {
        assert_eq!((failures, successes > 0), (Vec::new(), true));
    }
    let unseen = fixture.objects("v1", "Gateway", "public").get("unseen").await.unwrap();
    assert_eq!(condition_status(status(&unseen), "Accepted"), Some("Unknown"));
    fixture.assert_only_the_unlimited_release_leaves_the_scope();

    let may_get_secrets = |place: &str| {
        fixture.kubectl_output(&format!(
            "auth can-i get secrets --as=system:serviceaccount:internal:internal {place}"
        ))
    };
    assert_eq!(
        ["--all-namespaces", "--namespace=public", "--namespace=shop"].map(may_get_secrets),
        ["no", "no", "yes"]
    );
    let upgrade = |values: &str| chart::render_in(&fixture.cluster, "internal", "internal", values);
    upgrade(INTERNAL).unwrap();
    let refusal = upgrade(&INTERNAL.replace(", blog", "")).unwrap_err().to_string();
    assert!(refusal.contains("would no longer be served in the namespace blog"), "{refusal}");
}

/// A Gateway for all namespaces, and in `tenant` a route whose policy denies everybody.
fn guarded_tenant(fixture: &Fixture) -> String {
    let host = fixture.cluster.network().address();
    let in_tenant = |text: String| text.replace(&format!("namespace: {SITE}"), "namespace: tenant");
    let gateway = format!(
        "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{namespace: {SITE}, name: web}}
spec:
  gatewayClassName: {CLASS}
  listeners: [{{name: http, protocol: HTTP, port: 80, allowedRoutes: {{namespaces: {{from: All}}}}}}]
"
    );
    let policy = "apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {namespace: tenant, name: closed}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: guarded}]
  authorization: {defaultAction: Deny}
";
    let guarded = in_tenant(route("guarded", "tenant.example"))
        .replace("{name: web}", &format!("{{name: web, namespace: {SITE}}}"));
    [
        namespace(SITE, "restricted"),
        namespace("tenant", "restricted"),
        gateway,
        service("echo", host, 3000),
        route("bystander", BYSTANDER),
        in_tenant(service("echo", host, 3000)),
        guarded,
        policy.to_owned(),
    ]
    .join("---\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn namespaces_come_and_go_with_their_label() {
    let Some(mut fixture) = Fixture::dedicated("selector", Bundle::default()).await else { return };
    fixture.install_crds(&["securitypolicies"]);
    fixture.cluster.install_fleets().unwrap();
    fixture.cluster.apply(&guarded_tenant(&fixture)).unwrap();
    let backend = format!("{}:3000", fixture.cluster.network().address());
    let mut echo = fixture.cluster.network().command(&fixture.program);
    fixture.cluster.run("echo", echo.args(["echo", &backend])).unwrap();
    let mut command =
        fixture.cluster.fleet_controller_command(CONTROLLER, "native", &fixture.program, &fixture.kubeconfig);
    fixture.cluster.run(CONTROLLER, command.arg("--watch-namespace-selector=gateway=internal")).unwrap();
    let label = |namespace: &str, label: &str| fixture.kubectl(&["label", "namespace", namespace, label]);

    label(SITE, "gateway=internal");
    let address = fixture.address(SITE, "web").await;
    wait_for_status_code(&address, BYSTANDER, 200).await;
    assert_eq!(outside(&fixture.requests_of("portcullis"), &["portcullis", SITE]), BTreeSet::new());
    let bystander = TrafficLoop::start(&address, BYSTANDER);
    let tenant = TrafficLoop::start(&address, "tenant.example");
    for _ in 0..5 {
        label("tenant", "gateway=internal");
        wait_for_status_code(&address, "tenant.example", 403).await;
        label("tenant", "gateway-");
        wait_for_status_code(&address, "tenant.example", 404).await;
    }
    assert_eq!(tenant.stop().await.1, 0, "the route was served without its policy");

    // The Gateway leaves too. Its fleet and the finalizer of its class stay, and it is taken up again as it is.
    label(SITE, "gateway-");
    wait_for("the namespace has left", || {
        fixture.log(CONTROLLER).lines().any(|line| line.contains("no longer watching") && line.contains(SITE))
    });
    fixture.cluster.apply(&route("late", "late.example")).unwrap();
    label(SITE, "gateway=internal");
    wait_for_status_code(&address, "late.example", 200).await;
    assert_eq!(bystander.stop().await.0, Vec::<String>::new());
    let requests = fixture.requests_of("portcullis");
    assert_eq!(requests.iter().find(|event| event.verb == "delete"), None);
    let finalizer_writes = requests
        .iter()
        .filter(|event| event.verb == "patch" && event.resource == "gatewayclasses" && event.code == 200);
    assert_eq!(finalizer_writes.count(), 1);
    assert_eq!(outside(&requests, &["portcullis", SITE, "tenant"]), BTreeSet::new());

    fixture.kubectl(&["delete", "gateway/web", "--namespace", SITE]);
    fixture.kubectl(&["delete", "gatewayclass", CLASS, "--timeout=60s"]);
}
