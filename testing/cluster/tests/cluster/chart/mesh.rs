//! The objects that `mesh.enabled` adds.

use serde_json::{Value, json};

use super::{Objects, arguments, rendered};

const NATIVE: &str = "fleet: {engine: native}";

fn with_mesh(values: &str) -> Objects {
    rendered("edge", "team-a", &format!("{NATIVE}\nmesh: {{enabled: true}}\n{values}"))
}

fn pod(objects: &Objects) -> &Value {
    &objects["\"DaemonSet\" \"edge-mesh\""]["spec"]["template"]
}

#[test]
fn the_mesh_adds_an_option_a_role_and_a_daemon_set_with_its_account() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let (without, with) = (rendered("edge", "team-a", NATIVE), with_mesh(""));
    let changed = with.iter().filter(|(name, object)| without.get(*name) != Some(object));
    let expected = [
        "\"ClusterRole\" \"team-a-edge-mesh\"",
        "\"ClusterRoleBinding\" \"team-a-edge-mesh\"",
        "\"DaemonSet\" \"edge-mesh\"",
        "\"Deployment\" \"edge\"",
        "\"ServiceAccount\" \"edge-mesh\"",
    ];
    assert_eq!(changed.map(|(name, _)| name).collect::<Vec<_>>(), expected);
    let mut added = arguments(&with, "edge");
    added.retain(|argument| !arguments(&without, "edge").contains(argument));
    assert_eq!(added, ["--mesh"]);
    let group = ["gateway.networking.x-k8s.io"];
    let rules = json!([
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]},
        {"apiGroups": group, "resources": ["xmeshes"], "verbs": ["create", "get"]},
        {"apiGroups": group, "resources": ["xmeshes/status"], "verbs": ["patch"]},
    ]);
    assert_eq!(with[expected[0]]["rules"], rules);
    let strategy = json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}});
    assert_eq!(with[expected[2]]["spec"]["updateStrategy"], strategy);
    let labels = json!({"app.kubernetes.io/name": "edge-mesh", "portcullis.dev/mesh": "disabled", "portcullis.dev/component": "mesh-proxy"});
    assert_eq!(pod(&with)["metadata"]["labels"], labels);
    assert_eq!(pod(&with)["spec"]["serviceAccountName"], "edge-mesh");
}

#[test]
fn only_the_agent_is_privileged() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let objects = with_mesh("");
    let spec = &pod(&objects)["spec"];
    let fields =
        ["hostPID", "hostNetwork", "automountServiceAccountToken"].map(|field| spec[field].as_bool());
    assert_eq!(fields, [Some(true), None, Some(false)]);
    let (agent, proxy) = (&spec["containers"][0], &spec["containers"][1]);
    let privileged = json!({
        "runAsUser": 0, "appArmorProfile": {"type": "Unconfined"},
        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
        "capabilities": {"drop": ["ALL"], "add": ["SYS_ADMIN", "NET_ADMIN", "SYS_PTRACE"]},
    });
    assert_eq!(agent["securityContext"], privileged);
    let restricted = json!({
        "runAsNonRoot": true, "runAsUser": 61_580, "runAsGroup": 65_532,
        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
    });
    assert_eq!(proxy["securityContext"], restricted);
    let volumes = |container: &Value| -> Value {
        container["volumeMounts"].as_array().unwrap().iter().map(|mount| mount["name"].clone()).collect()
    };
    assert_eq!(
        [volumes(agent), volumes(proxy)],
        [json!(["socket", "handover"]), json!(["socket", "xds", "state"])]
    );
}

#[test]
fn the_proxy_connects_to_its_release_as_its_node() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let objects = with_mesh("");
    let spec = &pod(&objects)["spec"];
    let expected = json!([
        "proxy",
        "--controller=edge-xds.team-a.svc:18000",
        "--certificates=/etc/portcullis/xds",
        "--node-id=$(NODE_NAME)",
        "--cluster=mesh/",
        "--state-dir=/var/lib/portcullis",
        "--admin=[::]:19001",
        "--node=$(NODE_NAME)",
        "--mesh-agent=/run/portcullis-mesh/agent.sock",
        "--drain-delay=10s",
        "--drain-timeout=50s",
    ]);
    assert_eq!(spec["containers"][1]["args"], expected);
    assert_eq!(spec["volumes"][2]["secret"], json!({"secretName": "edge-xds-mesh", "defaultMode": 0o440}));
}

const VALUES: &str = "
fleet: {engine: native, xdsAddress: '[fd00::1]:1'}
platformUIDs: true
imagePullSecrets: [{name: pull}]
podMonitor: {create: true}
mesh:
  enabled: true
  extraArgs: [--workers=2]
  resources: {limits: {memory: 1Gi}}
  agentResources: {limits: {memory: 64Mi}}
  nodeSelector: {a: b}
  tolerations: [{operator: Exists}]
  priorityClassName: high
  seLinuxOptions: {type: spc_t}
";

#[test]
fn mesh_values_have_their_effect() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let objects = rendered("edge", "team-a", VALUES);
    let spec = &pod(&objects)["spec"];
    let (agent, proxy) = (&spec["containers"][0], &spec["containers"][1]);
    let monitor = &objects["\"PodMonitor\" \"edge-mesh\""]["spec"];
    let cases = [
        (&proxy["args"][1], json!("--controller=[fd00::1]:1")),
        (&proxy["args"][11], json!("--workers=2")),
        (&proxy["resources"]["limits"], json!({"memory": "1Gi"})),
        (&proxy["securityContext"]["runAsUser"], Value::Null),
        (&agent["resources"]["limits"], json!({"memory": "64Mi"})),
        (&spec["securityContext"]["fsGroup"], Value::Null),
        (&spec["securityContext"]["seLinuxOptions"], json!({"type": "spc_t"})),
        (&spec["volumes"][2]["secret"]["defaultMode"], json!(0o444)),
        (&spec["imagePullSecrets"], json!([{"name": "pull"}])),
        (&spec["nodeSelector"], json!({"a": "b"})),
        (&spec["tolerations"], json!([{"operator": "Exists"}])),
        (&spec["priorityClassName"], json!("high")),
        (&monitor["selector"], json!({"matchLabels": {"app.kubernetes.io/name": "edge-mesh"}})),
        (&monitor["podMetricsEndpoints"], json!([{"port": "observed", "path": "/metrics"}])),
    ];
    for (value, expected) in cases {
        assert_eq!(*value, expected);
    }
}
