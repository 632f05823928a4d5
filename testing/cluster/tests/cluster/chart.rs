//! The objects that the Helm chart renders.

mod fleets;
mod mesh;
mod operations;
mod watched_namespaces;

use std::{collections::BTreeMap, fs, path::Path};

use portcullis_cluster_testing::{Error, chart};
use serde_json::{Value, json};

/// Objects by kind and name, each in JSON quotes: `"Deployment" "portcullis"`.
type Objects = BTreeMap<String, Value>;

fn read(text: &str) -> Objects {
    let documents = text.split("\n---\n").map(|document| serde_saphyr::from_str::<Value>(document).unwrap());
    let named = |object: Value| (format!("{} {}", object["kind"], object["metadata"]["name"]), object);
    documents.filter(|document| !document.is_null()).map(named).collect()
}

/// The plain manifests in `deploy/`, without the Namespace, which Helm creates.
fn plain_manifests(files: &[&str]) -> Objects {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy");
    let texts = files.iter().map(|file| fs::read_to_string(folder.join(file)).unwrap());
    texts.flat_map(|text| read(&text)).filter(|(_, object)| object["kind"] != "Namespace").collect()
}

fn rendered(release: &str, namespace: &str, values: &str) -> Objects {
    read(&chart::render(release, namespace, values).unwrap())
}

/// The labels that Helm uses to track its objects.
const HELM_LABELS: [&str; 4] = [
    "helm.sh/chart",
    "app.kubernetes.io/managed-by",
    "app.kubernetes.io/instance",
    "app.kubernetes.io/version",
];

/// Removes Helm's labels and the class's resource policy, asserting that the objects have them.
fn without_helm_labels(mut objects: Objects) -> Objects {
    for (name, object) in &mut objects {
        let metadata = object["metadata"].as_object_mut().unwrap();
        if name.starts_with("\"GatewayClass\"") {
            assert_eq!(metadata.remove("annotations"), Some(json!({"helm.sh/resource-policy": "keep"})));
        }
        let labels = metadata["labels"].as_object_mut().unwrap();
        for label in HELM_LABELS {
            assert!(labels.remove(label).is_some(), "{name} lacks {label}");
        }
        if labels.is_empty() {
            metadata.remove("labels");
        }
    }
    objects
}

fn arguments(objects: &Objects, release: &str) -> Vec<String> {
    let deployment = &objects[&format!("\"Deployment\" \"{release}\"")];
    let arguments = &deployment["spec"]["template"]["spec"]["containers"][0]["args"];
    arguments.as_array().unwrap().iter().map(|argument| argument.as_str().unwrap().to_owned()).collect()
}

/// A release with the name that `deploy/` uses equals `deploy/`, for Envoy fleets (the default), native fleets and
/// embedded mode.
#[test]
fn a_default_release_equals_the_plain_manifests() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let fleets = ["rbac.yaml", "rbac-fleets.yaml", "envoy/controller.yaml", "envoy/gateway-class.yaml"];
    let native = ["rbac.yaml", "rbac-fleets.yaml", "controller.yaml", "gateway-class.yaml"];
    let embedded = ["rbac.yaml", "embedded/controller.yaml", "gateway-class.yaml"];
    for (values, files) in
        [("", &fleets[..]), ("fleet: {engine: native}", &native), ("dataPlane: embedded", &embedded)]
    {
        let objects = without_helm_labels(rendered("portcullis", "portcullis", values));
        assert_eq!(objects, plain_manifests(files), "{values:?}");
    }
}

/// A release with another name and namespace shares no object with the first. Its controllers are configured with
/// their own Lease, Secret and Service, and have permission to use them.
#[test]
fn two_releases_do_not_conflict() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let first = rendered("portcullis", "portcullis", "");
    let second = rendered("edge", "team-a", "gatewayClass: {name: edge}");
    let cluster_scoped = |objects: &Objects| -> Vec<String> {
        let is_cluster_scoped = |object: &Value| object["metadata"].get("namespace").is_none();
        objects.iter().filter(|(_, object)| is_cluster_scoped(object)).map(|(name, _)| name.clone()).collect()
    };
    let expected = [
        "\"ClusterRole\" \"team-a-edge\"",
        "\"ClusterRole\" \"team-a-edge-fleets\"",
        "\"ClusterRoleBinding\" \"team-a-edge\"",
        "\"ClusterRoleBinding\" \"team-a-edge-fleets\"",
        "\"GatewayClass\" \"edge\"",
    ];
    assert_eq!(cluster_scoped(&second), expected);
    assert!(cluster_scoped(&first).iter().all(|name| !expected.contains(&name.as_str())));
    let expected_arguments = [
        "controller",
        "--data-plane=fleet",
        "--admin=[::]:9975",
        "--image=portcullis:0.5.0",
        "--xds-secret=$(POD_NAMESPACE)/edge-xds",
        "--xds-address=edge-xds.$(POD_NAMESPACE).svc:18000",
        "--lease=$(POD_NAMESPACE)/edge",
    ];
    assert_eq!(arguments(&second, "edge"), expected_arguments);
    assert_eq!(second["\"Role\" \"edge-leader\""]["rules"][1]["resourceNames"][0], "edge");
    for (name, object) in &second {
        let Some(subjects) = object["subjects"].as_array() else { continue };
        assert_eq!(
            (&subjects[0]["name"], &subjects[0]["namespace"]),
            (&"edge".into(), &"team-a".into()),
            "{name}"
        );
    }
}

#[test]
fn a_release_with_its_own_controller_name_has_its_own_classes() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let objects = rendered("edge", "team-a", "ownControllerName: example.com/$(a)\ningress: {create: true}");
    assert_eq!(objects["\"GatewayClass\" \"team-a-edge\""]["spec"]["controllerName"], "example.com/$(a)");
    assert_eq!(objects["\"IngressClass\" \"team-a-edge\""]["spec"]["controller"], "example.com/$(a)");
    assert_eq!(objects["\"Gateway\" \"edge-ingress\""]["spec"]["gatewayClassName"], "team-a-edge");
    assert!(arguments(&objects, "edge").contains(&"--own-controller-name=example.com/$$(a)".to_owned()));
    for invalid in ["internal", "example.com/a b", "portcullis.dev/gateway-controller"] {
        match chart::render("edge", "team-a", &format!("ownControllerName: {invalid}")) {
            Err(Error::Exit { said, .. }) => assert!(said.contains("ownControllerName"), "{invalid}: {said}"),
            other => panic!("{invalid}: {other:?}"),
        }
    }
}

#[test]
fn the_ingress_values_become_a_class_with_its_gateway_and_config_map() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let config = "{hsts-max-age: 31449600, use-gzip: true, proxy-body-size: 8m}";
    let objects = rendered("edge", "team-a", &format!("ingress: {{create: true, config: {config}}}"));
    let class = &objects["\"IngressClass\" \"team-a-edge\""];
    assert_eq!(class["metadata"]["annotations"]["portcullis.dev/config-map"], "team-a/edge-ingress");
    assert_eq!(
        objects["\"ConfigMap\" \"edge-ingress\""]["data"],
        json!({"hsts-max-age": "31449600", "use-gzip": "true", "proxy-body-size": "8m"})
    );
    let certificate = |objects: &Objects| {
        let listener = &objects["\"Gateway\" \"edge-ingress\""]["spec"]["listeners"][1];
        (
            listener["tls"]["certificateRefs"][0]["name"].clone(),
            arguments(objects, "edge")
                .contains(&"--self-signed-certificate=$(POD_NAMESPACE)/edge-ingress".to_owned()),
        )
    };
    assert_eq!(certificate(&objects), ("edge-ingress".into(), true));
    let with_own = rendered("edge", "team-a", "ingress: {create: true, defaultCertificate: wildcard}");
    assert_eq!(certificate(&with_own), ("wildcard".into(), false));
}

#[test]
fn rate_limit_values_become_options_and_a_port() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let values =
        "rateLimit: {service: 'limits.example:8081', timeout: 50ms, failClosed: true, xdsPort: 18001}";
    let objects = rendered("portcullis", "portcullis", values);
    let container = &objects["\"Deployment\" \"portcullis\""]["spec"]["template"]["spec"]["containers"][0];
    let arguments = container["args"].as_array().unwrap().iter().map(|argument| argument.as_str().unwrap());
    let expected = [
        "--rate-limit-service=limits.example:8081",
        "--rate-limit-timeout=50ms",
        "--rate-limit-fail-closed",
        "--rate-limit-xds-listen=[::]:18001",
    ];
    assert_eq!(
        arguments.filter(|argument| argument.starts_with("--rate-limit")).collect::<Vec<_>>(),
        expected
    );
    assert_eq!(objects["\"Service\" \"portcullis-xds\""]["spec"]["ports"][1]["port"], 18_001);
}

#[test]
fn admin_values_become_options() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let values = "admin: {allowFrom: [10.0.0.0/8, 'fd00::/8'], allowHosts: [ui.example]}";
    let objects = rendered("portcullis", "portcullis", values);
    let container = &objects["\"Deployment\" \"portcullis\""]["spec"]["template"]["spec"]["containers"][0];
    let arguments = container["args"].as_array().unwrap().iter().map(|argument| argument.as_str().unwrap());
    assert_eq!(
        arguments.filter(|argument| argument.starts_with("--admin-allow")).collect::<Vec<_>>(),
        ["--admin-allow-from=10.0.0.0/8,fd00::/8", "--admin-allow-host=ui.example"]
    );
}

/// The PodMonitors select the controllers and the fleets of the release's engine, by ports that their pods have.
#[test]
fn pod_monitors_select_the_controllers_and_the_fleets() {
    if !portcullis_golang::is_usable() {
        return;
    }
    for (values, fleet_container) in
        [("", Some("envoy")), ("fleet: {engine: native}", Some("portcullis")), ("dataPlane: embedded", None)]
    {
        let values =
            format!("podMonitor: {{create: true, labels: {{release: stack}}, interval: 15s}}\n{values}");
        let objects = without_helm_labels(rendered("edge", "team-a", &values));
        let monitor = &objects["\"PodMonitor\" \"edge\""];
        let pod = &objects["\"Deployment\" \"edge\""]["spec"]["template"];
        assert_eq!(
            monitor["metadata"],
            json!({"name": "edge", "namespace": "team-a", "labels": {"release": "stack"}})
        );
        assert_eq!(monitor["spec"]["selector"]["matchLabels"], pod["metadata"]["labels"]);
        let endpoints = json!([{"port": "admin", "path": "/metrics", "interval": "15s"}]);
        assert_eq!(monitor["spec"]["podMetricsEndpoints"], endpoints);
        let ports = pod["spec"]["containers"][0]["ports"].as_array().unwrap();
        assert_eq!(ports.last(), Some(&json!({"name": "admin", "containerPort": 9975})));
        assert!(arguments(&objects, "edge").contains(&"--admin=[::]:9975".to_owned()));

        let fleets = objects.get("\"PodMonitor\" \"edge-fleets\"").map(|monitor| &monitor["spec"]);
        let endpoint = fleets.map(|spec| &spec["podMetricsEndpoints"][0]);
        assert_eq!(
            endpoint.and_then(|endpoint| endpoint["relabelings"][0]["regex"].as_str()),
            fleet_container
        );
        assert!(endpoint.is_none_or(|endpoint| endpoint["port"] == "observed"));
        assert!(fleets.is_none_or(|spec| spec["namespaceSelector"] == json!({"any": true})));
    }
}

/// Values that set every option.
const VALUES: &str = "
image: {repository: registry.example/portcullis, tag: 9.9.9, pullPolicy: Always}
imagePullSecrets: [{name: pull}]
replicas: 3
fleet: {envoyImage: 'registry.example/envoy:1', xdsPort: 18100, xdsAddress: 'proxies.example:1'}
controllerName: example.com/previous
extraArgs: [--log-format=json]
extraEnv: [{name: A, value: b}]
serviceAccount: {annotations: {a: b}}
podAnnotations: {a: b}
podLabels: {team: edge}
resources: {limits: {memory: 1Gi}}
nodeSelector: {a: b}
tolerations: [{key: a}]
affinity: {podAntiAffinity: {}}
topologySpreadConstraints: [{maxSkew: 1}]
priorityClassName: high
extraVolumes: [{name: ca, configMap: {name: ca}}]
extraVolumeMounts: [{name: ca, mountPath: /ca}]
podDisruptionBudget: {create: true}
gatewayClass: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: a, name: b}}
";

/// Each value has the effect documented in values.yaml.
#[test]
fn values_have_their_effect() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let objects = rendered("portcullis", "portcullis", VALUES);
    let deployment = &objects["\"Deployment\" \"portcullis\""];
    let pod = &deployment["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    let cases = [
        (&container["image"], "\"registry.example/portcullis:9.9.9\""),
        (&container["imagePullPolicy"], "\"Always\""),
        (&container["ports"][0]["containerPort"], "18100"),
        (&container["env"][2], r#"{"name":"A","value":"b"}"#),
        (&container["resources"], r#"{"limits":{"memory":"1Gi"}}"#),
        (&container["volumeMounts"][0]["mountPath"], "\"/ca\""),
        (&pod["volumes"][0]["configMap"], r#"{"name":"ca"}"#),
        (&pod["imagePullSecrets"], r#"[{"name":"pull"}]"#),
        (&pod["nodeSelector"], r#"{"a":"b"}"#),
        (&pod["tolerations"], r#"[{"key":"a"}]"#),
        (&pod["affinity"], r#"{"podAntiAffinity":{}}"#),
        (&pod["topologySpreadConstraints"], r#"[{"maxSkew":1}]"#),
        (&pod["priorityClassName"], "\"high\""),
        (&deployment["spec"]["replicas"], "3"),
        (&deployment["spec"]["template"]["metadata"]["annotations"], r#"{"a":"b"}"#),
        (&deployment["spec"]["template"]["metadata"]["labels"]["team"], "\"edge\""),
        (&objects["\"ServiceAccount\" \"portcullis\""]["metadata"]["annotations"], r#"{"a":"b"}"#),
        (&objects["\"Service\" \"portcullis-xds\""]["spec"]["ports"][0]["port"], "18100"),
        (&objects["\"PodDisruptionBudget\" \"portcullis\""]["spec"]["maxUnavailable"], "1"),
        (&objects["\"GatewayClass\" \"portcullis-envoy\""]["spec"]["parametersRef"]["name"], "\"b\""),
    ];
    for (value, expected) in cases {
        assert_eq!(value.to_string(), expected);
    }
    let expected = [
        "controller",
        "--data-plane=fleet",
        "--admin=[::]:9975",
        "--image=registry.example/portcullis:9.9.9",
        "--envoy-image=registry.example/envoy:1",
        "--xds-listen=[::]:18100",
        "--xds-address=proxies.example:1",
        "--controller-name=example.com/previous",
        "--log-format=json",
    ];
    assert_eq!(arguments(&objects, "portcullis"), expected);
}

/// Values replace the default requests as a whole, so that no request exceeds a lower limit.
#[test]
fn the_controller_has_requests_unless_its_resources_are_set() {
    if !portcullis_golang::is_usable() {
        return;
    }
    for (values, expected) in [
        ("", json!({"requests": {"cpu": "100m", "memory": "128Mi"}})),
        ("resources: {limits: {memory: 100Mi}}", json!({"limits": {"memory": "100Mi"}})),
        ("resources: {requests: {}}", json!({"requests": {}})),
    ] {
        let objects = rendered("portcullis", "portcullis", values);
        let pod = &objects["\"Deployment\" \"portcullis\""]["spec"]["template"]["spec"];
        assert_eq!(pod["containers"][0]["resources"], expected, "{values}");
    }
}

#[test]
fn the_controllers_disruption_budget_has_one_bound() {
    if !portcullis_golang::is_usable() {
        return;
    }
    for (bound, mut expected) in [
        ("", json!({"maxUnavailable": 1})),
        ("maxUnavailable: 0", json!({"maxUnavailable": 0})),
        ("minAvailable: 2", json!({"minAvailable": 2})),
        ("minAvailable: 50%", json!({"minAvailable": "50%"})),
    ] {
        let values = format!("podDisruptionBudget: {{create: true, {bound}}}");
        let objects = rendered("portcullis", "portcullis", &values);
        expected["selector"] = objects["\"Deployment\" \"portcullis\""]["spec"]["selector"].clone();
        assert_eq!(objects["\"PodDisruptionBudget\" \"portcullis\""]["spec"], expected, "{bound}");
    }
}

/// The GatewayClass can be omitted, and an address pool replaces the node's addresses.
#[test]
fn optional_parts_can_be_replaced() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let none = rendered("portcullis", "portcullis", "gatewayClass: {create: false}");
    assert!(none.keys().all(|name| !name.contains("GatewayClass")));
    let pool = rendered(
        "portcullis",
        "portcullis",
        "{dataPlane: embedded, embedded: {addressPool: [192.0.2.0/28]}}",
    );
    assert_eq!(
        arguments(&pool, "portcullis"),
        ["controller", "--address-pool=192.0.2.0/28", "--node=$(NODE_NAME)"]
    );
}

#[test]
fn the_permissions_for_inference_pools_can_be_left_out() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let mentions = |values| {
        let text = chart::render("portcullis", "portcullis", values).unwrap();
        ["[inferencepools]", "[inferencepools/status]", "[pods]"].map(|resource| text.contains(resource))
    };
    assert_eq!(mentions("{dataPlane: embedded}"), [true; 3]);
    assert_eq!(mentions("{dataPlane: embedded, inferencePools: null}"), [true; 3]);
    assert_eq!(mentions("{dataPlane: embedded, inferencePools: false}"), [false; 3]);
}

/// An unknown or invalid value is rejected with its name.
#[test]
fn invalid_values_are_rejected() {
    if !portcullis_golang::is_usable() {
        return;
    }
    for (values, word) in [
        ("dataplane: fleet", "dataplane"),
        ("dataPlane: host", "dataPlane"),
        ("replicas: 0", "replicas"),
        ("fleet: {engine: nginx}", "engine"),
        ("fleet: {xdsPort: 80}", "xdsPort"),
        ("mesh: {enable: true}", "enable"),
        ("mesh: {enabled: true}", "set dataPlane=fleet and fleet.engine=native"),
        ("{mesh: {enabled: true}, dataPlane: embedded, fleet: {engine: native}}", "set dataPlane=fleet and"),
        ("image: {tags: a}", "tags"),
        ("podMonitor: {interval: soon}", "interval"),
        ("image: {digest: abc}", "digest"),
        ("commonLabels: {app.kubernetes.io/name: a}", "commonLabels"),
        (
            "{dataPlane: embedded, networkPolicy: {create: true}}",
            "networkPolicy.create needs dataPlane=fleet",
        ),
        ("{dataPlane: embedded, fleet: {replicas: 2}}", "need dataPlane=fleet"),
        ("fleet: {kind: DaemonSet, replicas: 2}", "need fleet.kind=Deployment"),
        ("fleet: {autoscaling: {enabled: true, maxReplicas: 1}}", "must not be below minReplicas"),
        ("fleet: {podDisruptionBudget: {create: true, minAvailable: 1, maxUnavailable: 0}}", "not both"),
        ("podDisruptionBudget: {create: true, minAvailable: 1, maxUnavailable: 0}", "not both"),
        ("podDisruptionBudget: {minAvailable: half}", "minAvailable"),
        ("fleet: {service: {loadBalancerSourceRanges: [office]}}", "loadBalancerSourceRanges"),
        (
            "fleet: {service: {type: NodePort, loadBalancerSourceRanges: [10.0.0.0/8]}}",
            "need fleet.service.type=LoadBalancer",
        ),
    ] {
        match chart::render("portcullis", "portcullis", values) {
            Err(Error::Exit { said, .. }) => assert!(said.contains(word), "{values}: {said}"),
            other => panic!("{values}: {other:?}"),
        }
    }
}
