//! Objects that the API server accepts and a strict decoder does not, and a kind whose conversion webhook is broken.

use std::{
    collections::BTreeSet,
    fs,
    sync::atomic::{AtomicUsize, Ordering},
};

use portcullis_api::Kind;
use portcullis_cluster_testing::{Bundle, load_balancer::UNDECODABLE_LABEL};
use portcullis_testkit::{TestCa, wait_for, wait_for_async};
use serde_json::{Value, json};

use crate::controller::{
    client::get,
    fixture::{CONTROLLER, Fixture},
    site::{BYSTANDER, SITE, route},
};

/// The namespace of the objects.
pub(crate) const ODD: &str = "odd";

/// Stands for the value of [`deep_json`], which `serde_json` could not parse.
const DEEP: &str = "DEEP";
/// The innermost field of that value.
const INNERMOST: &str = "f:innermost";

/// A value that is nested 130 levels deep. It is also a valid set of managed fields.
fn deep_json() -> String {
    format!(r#"{}{{"{INNERMOST}":{{}}}}{}"#, r#"{"f:a":"#.repeat(128), "}".repeat(128))
}

/// An object's text, with the deep value wherever it says [`DEEP`].
fn with_deep_values(object: &Value) -> String {
    object.to_string().replace(&format!("\"{DEEP}\""), &deep_json())
}

fn with_deep_managed_fields(mut object: Value) -> Value {
    let entry = json!({"manager": "tenant", "operation": "Update", "apiVersion": object["apiVersion"],
        "fieldsType": "FieldsV1", "fieldsV1": DEEP});
    object["metadata"]["managedFields"] = json!([entry]);
    object["metadata"]["labels"] = json!({UNDECODABLE_LABEL: ""});
    object
}

fn all_kinds() -> impl Iterator<Item = Kind> {
    Kind::ALL.iter().copied().chain([Kind::Pod])
}

impl Fixture {
    /// Installs the CRDs of every kind that is not the Gateway API's, and creates the namespace [`ODD`].
    pub(crate) fn install_all_crds(&self) {
        self.install_policies();
        self.install_crds(&["backends", "envoyproxies", "httproutefilters"]);
        self.cluster.install_inference_pool_crd().unwrap();
        self.kubectl(&["create", "namespace", ODD]);
        let account = ["serviceaccount/default", "--namespace", ODD];
        self.cluster.wait(&account, "create").unwrap();
    }

    /// Creates an object of every kind with deep managed fields. Those that can hold any JSON have a deep value too.
    pub(crate) fn create_undecodable_objects(&self) {
        // An earlier Namespace may still be terminating.
        static ROUND: AtomicUsize = AtomicUsize::new(0);
        let name = format!("undecodable-{}", ROUND.fetch_add(1, Ordering::Relaxed));
        let manifests = include_str!("undecodable.yaml").replace("NAME", &name);
        let manifests = manifests.replace("CERTIFICATE", &json!(TestCa::default().pem()).to_string());
        let mut objects: Vec<Value> = serde_saphyr::from_multiple(&manifests).unwrap();
        let kinds = BTreeSet::from_iter(objects.iter().map(|object| object["kind"].as_str().unwrap()));
        assert_eq!(kinds, all_kinds().map(Kind::as_str).collect());

        let served = self.served_kinds();
        objects.retain(|object| served.iter().any(|kind| object["kind"] == kind.as_str()));
        let objects = Vec::from_iter(objects.into_iter().map(with_deep_managed_fields));
        let stored = self.create(ODD, &objects);
        assert_eq!(stored.iter().filter(|text| text.contains(INNERMOST)).count(), objects.len());
    }

    /// Deletes them, without waiting for their Namespace.
    pub(crate) fn delete_undecodable_objects(&self) {
        let resources = Vec::from_iter(self.served_kinds().into_iter().map(resource)).join(",");
        let mut delete = self.cluster.kubectl();
        delete.args([
            "delete",
            &resources,
            "--namespace",
            ODD,
            "--selector",
            UNDECODABLE_LABEL,
            "--wait=false",
        ]);
        let output = delete.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// Our kinds that this cluster has. An older Kubernetes lacks ClusterTrustBundle.
    fn served_kinds(&self) -> Vec<Kind> {
        let mut versions = self.cluster.kubectl();
        let resources = versions.args(["get", "--raw=/apis/certificates.k8s.io/v1"]).output().unwrap().stdout;
        let has_trust_bundles = String::from_utf8_lossy(&resources).contains("clustertrustbundles");
        all_kinds().filter(|kind| has_trust_bundles || *kind != Kind::ClusterTrustBundle).collect()
    }

    /// Creates objects that may have [`DEEP`] values. Returns the managed fields of each, as stored.
    fn create(&self, namespace: &str, objects: &[Value]) -> Vec<String> {
        let file = self.cluster.folder().join("undecodable.json");
        fs::write(&file, with_deep_values(&json!({"apiVersion": "v1", "kind": "List", "items": objects})))
            .unwrap();
        let mut create = self.cluster.kubectl();
        create.args(["create", "--namespace", namespace, "--validate=false", "--filename"]).arg(file);
        let output = create.arg(r#"--output=jsonpath={.metadata.managedFields}{"\n"}"#).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
    }

    fn field(&self, object: &str, json_path: &str) -> String {
        let mut get = self.cluster.kubectl();
        get.args(["get", object, "--namespace", SITE, &format!("--output=jsonpath={json_path}")]);
        String::from_utf8(get.output().unwrap().stdout).unwrap()
    }
}

/// A kind's name for kubectl.
fn resource(kind: Kind) -> String {
    format!("{}.{}", kind.plural(), kind.group()).trim_end_matches('.').to_owned()
}

async fn wait_for_response(address: &str, host: &str, expected: u16) {
    wait_for_async(&format!("{host} responds with {expected}"), async || {
        match get(address, host, "/").await? {
            (status, _) if status == expected => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
}

/// Restarts the controller, and waits until it has read the cluster.
fn restart(fixture: &mut Fixture) {
    let before = fixture.log(CONTROLLER).len();
    assert!(fixture.cluster.terminate(CONTROLLER));
    fixture.start_controller();
    wait_for("the controller has synced", || fixture.log(CONTROLLER)[before..].contains("sync complete"));
}

fn policy(kind: &str, route: &str, mut spec: Value) -> Value {
    spec["targetRefs"] = json!([{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": route}]);
    json!({"apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": kind, "metadata": {"name": route}, "spec": spec})
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undecodable_object_blocks_what_it_would_protect_and_all_else_goes_on() {
    let Some(fixture) = Fixture::dedicated("undecodable", Bundle::default()).await else { return };
    fixture.install_all_crds();
    let mut fixture = fixture.with_controller().await;
    let address = fixture.serve_site().await;
    fixture.create_undecodable_objects();
    for name in ["extended", "denied", "deleted"] {
        fixture.cluster.apply(&route(name, &format!("{name}.example"))).unwrap();
        wait_for_response(&address, &format!("{name}.example"), 200).await;
    }

    let code = json!({"type": "HTTP", "http": {"url": "http://127.0.0.1:1/none.wasm"}});
    let deep_route: Value = serde_saphyr::from_str(&route("deep", "deep.example")).unwrap();
    let deny = json!({"authorization": {"defaultAction": "Deny"}});
    let objects = [
        policy("EnvoyExtensionPolicy", "extended", json!({"wasm": [{"code": code, "config": DEEP}]})),
        with_deep_managed_fields(policy("SecurityPolicy", "denied", deny)),
        with_deep_managed_fields(deep_route),
    ];
    fixture.create(SITE, &objects);
    fixture.kubectl(&["delete", "httproute/deleted", "--namespace", SITE]);
    let expected = [("extended", 500), ("denied", 403), ("deep", 200), ("deleted", 404), ("bystander", 200)];
    for is_restarted in [false, true] {
        if is_restarted {
            restart(&mut fixture);
        }
        for (name, status) in expected {
            wait_for_response(&address, &format!("{name}.example"), status).await;
        }
    }

    let accepted = r#"{.status.*[0].conditions[?(@.type=="Accepted")]['status','message']}"#;
    wait_for("the statuses are written", || {
        let of_policy = fixture.field("envoyextensionpolicy/extended", accepted);
        let is_rejected = of_policy.starts_with("False") && of_policy.contains("nested more than 127 levels");
        is_rejected && fixture.field("httproute/deep", accepted).starts_with("True")
    });
    assert!(fixture.field("httproute/deep", "{.metadata.managedFields}").contains(INNERMOST));
    assert!(!fixture.log(CONTROLLER).contains("cannot read the cluster"), "{}", fixture.log(CONTROLLER));

    fixture.kubectl(&["delete", "envoyextensionpolicy/extended", "--namespace", SITE]);
    wait_for_response(&address, "extended.example", 200).await;
}

/// Adds a version to a CRD, stores its objects in that one, and sends conversions to a port on which nothing listens.
fn break_conversion(fixture: &Fixture, crd: &str) {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let patch = |operations: Value| {
        fixture.kubectl(&["patch", "crd", crd, "--type=json", &format!("--patch={operations}")]);
    };
    patch(json!([
        {"op": "replace", "path": "/spec/versions/0/storage", "value": false},
        {"op": "add", "path": "/spec/versions/-", "value": {"name": "v2", "served": true, "storage": true, "schema": schema}},
    ]));
    let pool = json!({"apiVersion": "inference.networking.k8s.io/v2", "kind": "InferencePool",
        "metadata": {"namespace": SITE, "name": "unused"}});
    wait_for("the version is served", || fixture.cluster.apply(&pool.to_string()));

    let webhook = json!({"conversionReviewVersions": ["v1"], "clientConfig": {"url": "https://127.0.0.1:1"}});
    patch(
        json!([{"op": "add", "path": "/spec/conversion", "value": {"strategy": "Webhook", "webhook": webhook}}]),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_controller_starts_although_the_conversion_webhook_of_an_unused_kind_is_broken() {
    let Some(mut fixture) = Fixture::start_dedicated("conversion").await else { return };
    let address = fixture.serve_site().await;
    fixture.cluster.install_inference_pool_crd().unwrap();
    break_conversion(&fixture, "inferencepools.inference.networking.k8s.io");
    let is_reported =
        |log: &str| log.lines().any(|line| line.contains("WARN") && line.contains("InferencePool"));
    wait_for("the failure is logged", || is_reported(&fixture.log(CONTROLLER)));

    let before = fixture.log(CONTROLLER).len();
    restart(&mut fixture);
    assert!(fixture.log(CONTROLLER)[before..].contains("conversion webhook"), "{}", fixture.log(CONTROLLER));
    wait_for_response(&address, BYSTANDER, 200).await;
    fixture.cluster.apply(&route("later", "later.example")).unwrap();
    wait_for_response(&address, "later.example", 200).await;
}
