//! From an EnvoyProxy and a Gateway to the objects of its fleet: the cases of `tests/objects/*.yaml`.
//!
//! A case gives the `spec` of an EnvoyProxy and what else is known of the fleet, and expects its objects, as far as
//! it names their fields; a list is expected whole, and a field of `null` is not there. Or it expects problems.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::{Kind, Object, ObjectKey, admit};
use portcullis_fleet::cluster::{Envoy, Fleet, Native, Port, Program, Supply, Transport, objects};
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
    ports: Option<Vec<String>>,
    #[serde(default)]
    addresses: Vec<std::net::IpAddr>,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
    #[serde(default)]
    spec: Option<Value>,
    /// `Kind/name`, and the fields.
    #[serde(default)]
    expect: BTreeMap<String, Value>,
    /// The objects of which nothing else is said.
    #[serde(default)]
    also: BTreeSet<String>,
    #[serde(default)]
    problems: Vec<String>,
}

#[test]
fn fleets_have_the_objects_that_are_asked_for() {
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

fn check(case: &Case) {
    let made = match objects(&fleet(case), &supply(case)) {
        Ok(made) => made,
        Err(problems) => {
            let told: Vec<String> = problems.iter().map(ToString::to_string).collect();
            assert_eq!(told, case.problems, "{}", case.name);
            return;
        }
    };
    assert!(case.problems.is_empty(), "{}: expected {:?}", case.name, case.problems);
    let made: BTreeMap<String, Value> = made
        .into_iter()
        .map(|manifest| (format!("{}/{}", manifest.resource.kind(), manifest.name), manifest.body))
        .collect();
    let names: BTreeSet<&String> = made.keys().collect();
    let expected: BTreeSet<&String> = case.expect.keys().chain(&case.also).collect();
    assert_eq!(names, expected, "{}", case.name);
    for (name, wanted) in &case.expect {
        differ(&format!("{}: {name}", case.name), &made[name], wanted);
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

fn supply(case: &Case) -> Supply {
    let program = match case.native {
        true => Program::Native(Native { image: "portcullis:1".into(), arguments: vec!["proxy".into()] }),
        false => Program::Envoy(Envoy {
            image: "docker.io/envoyproxy/envoy:distroless-v1.40.0".into(),
            own_image: "portcullis:1".into(),
            bootstrap: "{}".into(),
            files: Default::default(),
            cluster: "edge/web".into(),
        }),
    };
    Supply { program, certificates: "web-xds".into() }
}

/// As an API server would store it: only what admission lets through.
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

fn differ(place: &str, made: &Value, wanted: &Value) {
    match (made, wanted) {
        (Value::Object(made), Value::Object(wanted)) => {
            for (field, wanted) in wanted {
                differ(&format!("{place}.{field}"), made.get(field).unwrap_or(&Value::Null), wanted);
            }
        }
        (Value::Array(made), Value::Array(wanted)) => {
            assert_eq!(made.len(), wanted.len(), "{place}: {made:#?}");
            for (index, (made, wanted)) in made.iter().zip(wanted).enumerate() {
                differ(&format!("{place}[{index}]"), made, wanted);
            }
        }
        (made, wanted) => assert_eq!(made, wanted, "{place}"),
    }
}
