//! Envoy Gateway's policies in a cluster: a security policy is enforced, and fails closed while its Secret is missing,
//! in embedded mode and with both kinds of fleet.

use std::fs;

use portcullis_cluster_testing::controller::{CLASS, ENVOY_CLASS};
use portcullis_golang::Module;
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};

use crate::controller::{
    client::get,
    envoy_pods::{envoy_proxy, gateway},
    fixture::{Fixture, condition},
    site::{BYSTANDER, SITE, route, service},
};

/// Envoy Gateway's policy kinds and their plurals.
pub(crate) const POLICIES: [(&str, &str); 5] = [
    ("SecurityPolicy", "securitypolicies"),
    ("ClientTrafficPolicy", "clienttrafficpolicies"),
    ("BackendTrafficPolicy", "backendtrafficpolicies"),
    ("EnvoyExtensionPolicy", "envoyextensionpolicies"),
    ("EnvoyPatchPolicy", "envoypatchpolicies"),
];

impl Fixture {
    /// Installs Envoy Gateway's CRDs of the policies.
    pub(crate) fn install_policies(&self) {
        self.install_crds(&POLICIES.map(|(_, plural)| plural));
    }

    /// Installs these CRDs of Envoy Gateway, and waits until they are established.
    pub(crate) fn install_crds(&self, plurals: &[&str]) {
        for plural in plurals {
            self.cluster
                .apply(&fs::read_to_string(Module::envoy_gateway_crd(plural).unwrap()).unwrap())
                .unwrap();
        }
        self.cluster.wait_for_crds().unwrap();
    }
}

fn policy(kind: &str, name: &str, spec: &Value) -> String {
    let metadata = json!({"namespace": SITE, "name": name});
    json!({"apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec})
        .to_string()
}

fn route_target(name: &str) -> Value {
    json!([{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name}])
}

/// The CRDs come after the controller has started, as when Envoy Gateway's manifests are applied later.
async fn assert_policies_fail_closed(fixture: &Fixture, address: &str) {
    let responds = async |host: &str, status: u16| {
        let is_expected = async || get(address, host, "/").await.ok().filter(|(found, _)| *found == status);
        wait_for_async(&format!("{host} responds with {status}"), is_expected).await;
    };
    responds(BYSTANDER, 200).await;
    fixture.install_policies();
    let login = json!({"targetRefs": route_target("admin"), "basicAuth": {"users": {"name": "users"}}});
    let retry = json!({"targetRefs": route_target("bystander"), "retry": {"numRetries": 1}});
    fixture.cluster.apply(&policy("SecurityPolicy", "login", &login)).unwrap();
    fixture.cluster.apply(&policy("BackendTrafficPolicy", "retry", &retry)).unwrap();
    fixture.cluster.apply(&route("admin", "admin.example")).unwrap();
    for (kind, name, verdict, reason, message) in [
        ("SecurityPolicy", "login", "False", "Invalid", "Secret/site/users does not exist"),
        ("BackendTrafficPolicy", "retry", "True", "Accepted", "the policy is accepted"),
    ] {
        let is_reported = |status: &Value| {
            let ancestor = &status["ancestors"][0];
            condition(ancestor, "Accepted").is_some_and(|accepted| {
                (&ancestor["ancestorRef"]["name"], &accepted["status"], &accepted["reason"])
                    == (&json!("web"), &json!(verdict), &json!(reason))
                    && accepted["message"].as_str().unwrap().ends_with(message)
            })
        };
        fixture.wait_for_status(kind, SITE, name, message, is_reported).await;
    }
    responds("admin.example", 500).await;
    responds(BYSTANDER, 200).await;

    let users = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": SITE, "name": "users"},
        "stringData": {".htpasswd": "user:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="},
    });
    fixture.cluster.apply(&users.to_string()).unwrap();
    responds("admin.example", 401).await;

    fixture.kubectl(&["delete", "securitypolicy/login", "--namespace", SITE]);
    responds("admin.example", 200).await;

    let script =
        json!({"type": "ValueRef", "valueRef": {"group": "", "kind": "ConfigMap", "name": "absent"}});
    let selector = json!({"targetSelectors": [{"kind": "Gateway"}], "lua": [script]});
    fixture.cluster.apply(&policy("EnvoyExtensionPolicy", "script", &selector)).unwrap();
    responds(BYSTANDER, 500).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn policies_close_their_targets_in_the_embedded_proxy() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    assert_policies_fail_closed(&fixture, &address).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn policies_close_their_targets_in_fleets_of_both_engines() {
    for (engine, class) in [("native", CLASS), ("envoy", ENVOY_CLASS)] {
        let Some(fixture) = Fixture::start_fleets(engine).await else { return };
        let host = fixture.cluster.network().address();
        let site = [
            envoy_proxy(1),
            gateway(class, "web"),
            service("echo", host, 3000),
            route("bystander", BYSTANDER),
        ];
        fixture.cluster.apply(&site.join("---\n")).unwrap();
        assert_policies_fail_closed(&fixture, &fixture.address(SITE, "web").await).await;
    }
}
