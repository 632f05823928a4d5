//! The controller's RBAC: it reports a missing permission and needs no others.

use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::{Api, api::PostParams};
use portcullis_testkit::wait_for_async;

use crate::controller::{
    audit::Audit,
    fixture::{CONTROLLER, Fixture},
    policies::POLICIES,
    site::{SITE, route},
};

/// Resources that the controller does not request in this test: kinds that the cluster does not serve or lets
/// everyone read, and the statuses of kinds without objects.
const NOT_REQUESTED: [&str; 23] = [
    "backends",
    "backends/status",
    "backendtlspolicies/status",
    "clustertrustbundles",
    "envoyproxies",
    "events",
    "envoyproxies/status",
    "gatewayclasses/status",
    "grpcroutes/status",
    "httproutefilters",
    "inferencepools",
    "inferencepools/status",
    "ingresses/status",
    "listenersets/status",
    "pods",
    "tcproutes/status",
    "tlsroutes/status",
    "udproutes/status",
    "xbackends/status",
    "xbackendtrafficpolicies/status",
    "xlistenersets",
    "xlistenersets/status",
    "xtelemetrypolicies/status",
];

/// With the RBAC in `deploy/`, no request is forbidden. Without one permission the controller keeps running and
/// names it in a warning, and it recovers once the permission is restored.
#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_permission_is_reported_and_not_fatal() {
    let Some(mut fixture) = Fixture::start_dedicated("rights").await else { return };
    fixture.serve_site().await;
    let mut forbidden = Audit::default().new_events(&fixture.cluster);
    forbidden.retain(|event| event.code == 403);
    assert_eq!(forbidden, []);

    let roles: Api<ClusterRole> = Api::all(fixture.client.clone());
    let full_role = roles.get("portcullis").await.unwrap();
    for (turn, (rule, resource)) in rule_resources(&full_role).into_iter().enumerate() {
        assert!(fixture.cluster.terminate(CONTROLLER), "the controller exited unexpectedly");
        replace(&roles, without(&full_role, rule, &resource)).await;
        fixture.remove_finalizers("portcullis");
        let before = fixture.log(CONTROLLER).len();
        fixture.start_controller();
        // Cause a write to each resource.
        fixture.cluster.apply(&route("changing", &format!("{turn}.example"))).unwrap();
        let labelled = format!(r#"{{"spec": {{"infrastructure": {{"labels": {{"turn": "{turn}"}}}}}}}}"#);
        fixture.kubectl(&["patch", "gateway/web", "--namespace", SITE, "--type=merge", "--patch", &labelled]);
        let delete = ["delete", "services,endpointslices", "--namespace", SITE, "--selector"];
        let selector = "gateway.networking.k8s.io/gateway-name=web";
        assert!(fixture.cluster.kubectl().args(delete).arg(selector).status().unwrap().success());
        wait_for_async(&format!("a warning that names {resource} of rule {rule}"), async || {
            let log = fixture.log(CONTROLLER).split_off(before);
            log.lines().any(|line| warns_about(line, &resource)).then_some(())
        })
        .await;
    }
    replace(&roles, full_role).await;
    fixture.wait_for_attached_routes(2).await;
    assert!(fixture.cluster.terminate(CONTROLLER), "the controller exited unexpectedly");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_format_of_status_names_a_route_that_waits_for_an_unreadable_kind() {
    let Some(fixture) = Fixture::dedicated("waiting-route", Default::default()).await else { return };
    fixture.install_crds(&["securitypolicies"]);
    let mut fixture = fixture.with_controller().await;
    fixture.serve_site().await;
    let roles: Api<ClusterRole> = Api::all(fixture.client.clone());
    let mut role = roles.get("portcullis").await.unwrap();
    for resources in role.rules.iter_mut().flatten().filter_map(|rule| rule.resources.as_mut()) {
        resources.retain(|resource| resource != "securitypolicies");
    }
    replace(&roles, role).await;
    // The open watch stays authorized for minutes. The route's own check of the policies is not.
    wait_for_async("the right is revoked", async || {
        let mut can_list = fixture.cluster.kubectl();
        can_list.args(["auth", "can-i", "list", "securitypolicies", "--all-namespaces"]);
        can_list.arg("--as=system:serviceaccount:portcullis:portcullis").output().unwrap().stdout == b"no\n"
    })
    .await;

    fixture.cluster.apply(&route("new", "new.example")).unwrap();
    for format in ["table", "text", "json", "yaml"] {
        let mut status = fixture.cluster.network().command(&fixture.program);
        status.args(["status", "--admin=127.0.0.1:9975", "--output", format]);
        wait_for_async(&format!("the {format} names the route"), async || {
            let output = status.output().unwrap();
            let text = if format == "table" { output.stdout } else { output.stderr };
            String::from_utf8(text).unwrap().contains("changes wait: HTTPRoute/site/new")
        })
        .await;
    }
}

/// Each resource of each rule, with the rule's index.
fn rule_resources(role: &ClusterRole) -> Vec<(usize, String)> {
    let rules = role.rules.iter().flatten().enumerate();
    let all = rules.flat_map(|(index, rule)| {
        rule.resources.iter().flatten().map(move |resource| (index, resource.clone()))
    });
    // This cluster has no Envoy Gateway policy CRDs either. `verbs` tests those permissions.
    let is_policy = |resource: &str| POLICIES.iter().any(|(_, plural)| resource.starts_with(plural));
    all.filter(|(_, resource)| !NOT_REQUESTED.contains(&resource.as_str()) && !is_policy(resource)).collect()
}

fn without(role: &ClusterRole, rule: usize, resource: &str) -> ClusterRole {
    let mut reduced = role.clone();
    let rule = &mut reduced.rules.as_mut().unwrap()[rule];
    rule.resources.as_mut().unwrap().retain(|other| other != resource);
    if rule.resources.as_ref().unwrap().is_empty() {
        rule.verbs.clear();
        reduced.rules.as_mut().unwrap().retain(|rule| !rule.verbs.is_empty());
    }
    reduced
}

async fn replace(roles: &Api<ClusterRole>, mut role: ClusterRole) {
    role.metadata.resource_version = None;
    role.metadata.managed_fields = None;
    roles.replace("portcullis", &PostParams::default(), &role).await.unwrap();
}

/// Whether a log line warns that access to a resource is forbidden.
fn warns_about(line: &str, resource: &str) -> bool {
    line.contains(" WARN ") && line.contains(&format!("resource \"{resource}\""))
}
