//! From an EnvoyProxy and a Gateway to the objects of its fleet: the cases of `tests/objects/*.yaml`.
//!
//! A case gives an EnvoyProxy's `spec` and the fleet's other inputs, and expects either errors or objects. Only the
//! fields that it names are compared. Lists must have the same length, and `null` means that a field is absent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::{Kind, Object, ObjectKey, admit};
use portcullis_fleet::cluster::{
    Envoy, Fleet, FleetDefaults, Native, PodInputs, Port, Program, SettingsError, Transport, generate,
};
use portcullis_fleet::host::Options;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    name: String,
    #[serde(default)]
    gateway: Option<String>,
    #[serde(default)]
    merged: bool,
    #[serde(default)]
    native: bool,
    #[serde(default)]
    platform_uids: bool,
    #[serde(default)]
    ports: Option<Vec<String>>,
    #[serde(default)]
    addresses: Vec<std::net::IpAddr>,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
    #[serde(default)]
    spec: Option<Value>,
    /// The controller's `--fleet-defaults`.
    #[serde(default)]
    defaults: Option<Value>,
    /// The expected fields, by `Kind/name`.
    #[serde(default)]
    expect: BTreeMap<String, Value>,
    /// Further objects that must exist, whose fields are not checked.
    #[serde(default)]
    also: BTreeSet<String>,
    /// The expected error messages.
    #[serde(default)]
    problems: Vec<String>,
    /// The expected warnings and notes, without their paths.
    #[serde(default)]
    warnings: Vec<String>,
    #[serde(default)]
    notes: Vec<String>,
}

#[test]
fn generated_objects_match_the_cases() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/objects");
    let mut files: Vec<_> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    let mut cases = 0;
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap();
        let read: Vec<Case> =
            serde_saphyr::from_multiple(&text).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        for case in read {
            check(&case);
            cases += 1;
        }
    }
    assert!(cases > 20, "{cases}");
}

#[test]
fn invalid_defaults_are_rejected_with_their_field() {
    let cases = [
        ("[]", "expected a JSON object: invalid type: sequence, expected a map at line 1 column 0"),
        (r#"{"hostNetwork": "yes"}"#, "hostNetwork: expected true or false"),
        (r#"{"minReadySeconds": 600}"#, "minReadySeconds: expected a whole number below 600"),
        (
            r#"{"shutdown": {"minDrainDuration": "2m"}}"#,
            "shutdown.minDrainDuration: must not exceed drainTimeout, which is 60s",
        ),
        (r#"{"shutdown": {"timeout": "2m"}}"#, "shutdown.timeout: unknown field timeout"),
        (
            r#"{"envoyService": {"name": "a"}}"#,
            "envoyService.name: the fleets of a namespace cannot share a name",
        ),
        (
            r#"{"envoyService": {"loadBalancerIP": "192.0.2.1"}}"#,
            "envoyService.loadBalancerIP: fleets cannot share an address",
        ),
        (
            r#"{"envoyDaemonSet": {"patch": {"value": {}}}}"#,
            "envoyDaemonSet.patch: only an EnvoyProxy can have a patch",
        ),
        (r#"{"envoyServiceAccount": {}}"#, "envoyServiceAccount: only an EnvoyProxy can have it"),
        (r#"{"envoyPDB": {}}"#, "envoyPDB: exactly one of minAvailable and maxUnavailable must be given"),
        (
            r#"{"envoyService": {"type": "NodePort", "loadBalancerSourceRanges": ["192.0.2.0/24"]}}"#,
            "envoyService: loadBalancerSourceRanges needs type LoadBalancer",
        ),
        (
            r#"{"envoyService": {"loadBalancerSourceRanges": ["10.0.0.0/88"]}}"#,
            r#"envoyService.loadBalancerSourceRanges: "10.0.0.0/88" is not a CIDR"#,
        ),
        (
            r#"{"envoyService": {"sourceRanges": []}}"#,
            "envoyService.sourceRanges: unknown field sourceRanges",
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(text.parse::<FleetDefaults>().unwrap_err().to_string(), expected);
    }
}

#[test]
fn envoys_heap_follows_the_memory_limit_of_its_container() {
    let limits = |memory: &str| json!({"limits": {"memory": memory}});
    let containers = json!([{"name": "envoy", "resources": limits("2G")}]);
    let patch = json!({"value": {"spec": {"template": {"spec": {"containers": containers}}}}});
    let cases = [
        (json!({}), None),
        (json!({"container": {"resources": limits("0.5G")}}), Some(400_000_000)),
        (json!({"container": {"resources": limits("1G")}, "patch": patch}), Some(1_600_000_000)),
    ];
    for (deployment, expected) in cases {
        let spec = json!({"provider": {"type": "Kubernetes", "kubernetes": {"envoyDeployment": deployment}}});
        let case: Case = serde_json::from_value(json!({"name": "memory", "spec": spec})).unwrap();
        let mut inputs = pod_inputs(&case);
        let Program::Envoy(envoy) = &mut inputs.program else { panic!("the default is Envoy") };
        envoy.bootstrap = Options::new("pod", "edge/web", "").canonical_bootstrap().to_string();
        let manifests = generate(&fleet(&case), &inputs, &FleetDefaults::default()).manifests.unwrap();
        let text = manifests.iter().find_map(|manifest| manifest.body["data"]["bootstrap.json"].as_str());
        let bootstrap: Value = serde_json::from_str(text.unwrap()).unwrap();
        let monitor = &bootstrap["overload_manager"]["resource_monitors"][1];
        assert_eq!(monitor["typed_config"]["max_heap_size_bytes"].as_u64(), expected, "{spec}");
        let annotation = "/spec/template/metadata/annotations/portcullis.dev~1bootstrap";
        let digest = manifests.iter().find_map(|manifest| manifest.body.pointer(annotation)?.as_str());
        assert_eq!(digest.unwrap(), portcullis_fleet::cluster::digest(text.unwrap().as_bytes(), 8), "{spec}");
    }
}

fn check(case: &Case) {
    let (fleet, inputs) = (fleet(case), pod_inputs(case));
    let defaults = case.defaults.clone().unwrap_or_else(|| json!({}));
    let generated = generate(&fleet, &inputs, &defaults.to_string().parse().unwrap());
    let messages = |found: Vec<SettingsError>| found.into_iter().map(|one| one.message).collect::<Vec<_>>();
    assert_eq!(messages(generated.warnings), case.warnings, "{}", case.name);
    assert_eq!(messages(generated.notes), case.notes, "{}", case.name);
    let generated = generated.manifests;
    if case.defaults.is_none() {
        assert_eq!(
            generated,
            generate(&fleet, &inputs, &FleetDefaults::default()).manifests,
            "{}: empty defaults change nothing",
            case.name
        );
    }
    let actual = match generated {
        Ok(actual) => actual,
        Err(problems) => {
            let messages: Vec<String> = problems.iter().map(ToString::to_string).collect();
            assert_eq!(messages, case.problems, "{}", case.name);
            return;
        }
    };
    assert!(case.problems.is_empty(), "{}: expected {:?}", case.name, case.problems);
    let actual: BTreeMap<String, Value> = actual
        .into_iter()
        .map(|manifest| (format!("{}/{}", manifest.resource.kind(), manifest.name), manifest.body))
        .collect();
    let names: BTreeSet<&String> = actual.keys().collect();
    let expected: BTreeSet<&String> = case.expect.keys().chain(&case.also).collect();
    assert_eq!(names, expected, "{}", case.name);
    for (name, expected_fields) in &case.expect {
        assert_matches(&format!("{}: {name}", case.name), &actual[name], expected_fields);
    }
}

fn fleet(case: &Case) -> Fleet {
    let gateway = case.gateway.as_deref().unwrap_or("web");
    let owner = match case.merged {
        true => ObjectKey::new(Kind::GatewayClass, "", "portcullis"),
        false => ObjectKey::new(Kind::Gateway, "edge", gateway),
    };
    let port = |text: &String| {
        let (number, transport) = text.split_once('/').unwrap_or((text, "TCP"));
        let transport = if transport == "UDP" { Transport::Udp } else { Transport::Tcp };
        Port { number: number.parse().unwrap(), transport }
    };
    let ports = case.ports.clone().unwrap_or_else(|| vec!["80".to_owned()]);
    Fleet {
        owner,
        uid: "1234".into(),
        class: "portcullis".into(),
        namespace: if case.merged { "portcullis" } else { "edge" }.into(),
        labels: case.labels.clone(),
        annotations: case.annotations.clone(),
        addresses: case.addresses.clone(),
        ports: ports.iter().map(port).collect(),
        settings: case.spec.as_ref().map(settings),
    }
}

fn pod_inputs(case: &Case) -> PodInputs {
    let program = match case.native {
        true => Program::Native(Native { image: "portcullis:1".into(), arguments: vec!["proxy".into()] }),
        false => Program::Envoy(Envoy {
            image: "docker.io/envoyproxy/envoy:distroless-v1.40.2".into(),
            own_image: "portcullis:1".into(),
            bootstrap: "{}".into(),
            files: Default::default(),
            cluster: "edge/web".into(),
        }),
    };
    PodInputs { program, certificates: "web-xds".into(), platform_uids: case.platform_uids }
}

/// The spec after admission, as an API server would store it.
fn settings(spec: &Value) -> Arc<EnvoyProxySpec> {
    let object = json!({
        "apiVersion": Kind::EnvoyProxy.api_version(), "kind": "EnvoyProxy",
        "metadata": {"name": "p", "namespace": "edge"}, "spec": spec,
    });
    let admitted = admit(object);
    match admitted.object {
        Some(Object::EnvoyProxy(proxy)) => Arc::new(proxy.spec.clone()),
        _ => panic!("{spec}: {:?}", admitted.diagnostics),
    }
}

fn assert_matches(place: &str, actual: &Value, expected_fields: &Value) {
    match (actual, expected_fields) {
        (Value::Object(actual), Value::Object(expected_fields)) => {
            for (field, expected_fields) in expected_fields {
                assert_matches(
                    &format!("{place}.{field}"),
                    actual.get(field).unwrap_or(&Value::Null),
                    expected_fields,
                );
            }
        }
        (Value::Array(actual), Value::Array(expected_fields)) => {
            assert_eq!(actual.len(), expected_fields.len(), "{place}: {actual:#?}");
            for (index, (actual, expected_fields)) in actual.iter().zip(expected_fields).enumerate() {
                assert_matches(&format!("{place}[{index}]"), actual, expected_fields);
            }
        }
        (actual, expected_fields) => assert_eq!(actual, expected_fields, "{place}"),
    }
}
