//! A fleet's pod template, with least privilege.

use portcullis_api::core_shapes::EmbeddedValue;
use serde_json::{Map, Value, json};

use super::arguments::DrainConfig;
use super::containers::{self, merge_list, to_json};
use super::manifest::{ManifestBuilder, Resource};
use super::network::PodNetwork;
use super::program::Program;
use super::{Fleet, PodInputs, metadata, names};
use crate::bootstrap::Metrics;

/// The unprivileged user and group ID of proxies.
const USER: u32 = 65_532;
/// Mode 0440: the files belong to root and are read through the group.
const GROUP_READABLE: u32 = 0o440;
/// Mode 0444, for pods that may have no `fsGroup`. Only the container that mounts the files can reach them.
const WORLD_READABLE: u32 = 0o444;
/// The annotation that lists the local volumes which the cluster autoscaler may discard when it removes a node.
const SAFE_TO_EVICT_VOLUMES: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";
/// The annotation with the [`bootstrap_digest`]. Envoy reads its bootstrap only at startup, so a change must restart the pods.
pub(super) const BOOTSTRAP_ANNOTATION: &str = "portcullis.dev/bootstrap";
/// The label that differs from node to node.
const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";
/// The label that differs between the revisions of a Deployment.
const REVISION_LABEL: &str = "pod-template-hash";

/// The pods' mTLS credentials.
pub(super) const CERTIFICATES_VOLUME: &str = "portcullis-xds";
/// Envoy's bootstrap.
pub(super) const BOOTSTRAP_VOLUME: &str = "portcullis-bootstrap";
/// Our binary, in an Envoy pod.
pub(super) const PROGRAM_VOLUME: &str = "portcullis-program";
/// The socket of Envoy's admin endpoint.
pub(super) const RUN_VOLUME: &str = "portcullis-run";
/// The native proxy's saved state.
pub(super) const STATE_VOLUME: &str = "portcullis-state";
/// The native proxy's large uploads. It has room for twice the default of `--spool-bytes`.
pub(super) const SPOOL_VOLUME: &str = "portcullis-spool";
const SPOOL_SIZE: &str = "5Gi";

pub(super) fn bootstrap_digest(bootstrap: &str) -> String {
    names::digest(bootstrap.as_bytes(), 8)
}

/// The pod template.
pub(super) fn template(
    fleet: &Fleet,
    inputs: &PodInputs,
    network: PodNetwork,
    builder: &mut ManifestBuilder,
) -> Value {
    let settings = fleet.pod_settings();
    let labels = settings.map(|settings| super::json_map(&settings.labels)).unwrap_or_default();
    let mut annotations = scrape_annotations(fleet);
    annotations.insert(SAFE_TO_EVICT_VOLUMES.to_owned(), empty_dir_names(fleet, inputs).into());
    annotations.extend(settings.map(|settings| super::json_map(&settings.annotations)).unwrap_or_default());
    if let Program::Envoy(envoy) = &inputs.program {
        annotations.insert(BOOTSTRAP_ANNOTATION.to_owned(), bootstrap_digest(&envoy.bootstrap).into());
    }
    let metadata = json!({
        "labels": metadata::labels(fleet, Some(&labels)),
        "annotations": metadata::annotations(fleet, Some(&annotations)),
    });
    json!({"metadata": metadata, "spec": spec(fleet, inputs, network, builder)})
}

fn spec(
    fleet: &Fleet,
    inputs: &PodInputs,
    network: PodNetwork,
    builder: &mut ManifestBuilder,
) -> Map<String, Value> {
    let settings = fleet.pod_settings();
    let defaults = json!({
        "serviceAccountName": fleet.service_account(),
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": DrainConfig::of(fleet.settings.as_deref()).grace_period_seconds(),
        "containers": [containers::proxy(fleet, inputs, network, builder)],
    });
    let Value::Object(mut spec) = defaults else { return Map::new() };
    let mut set = |field: &str, value: Value| drop(spec.insert(field.to_owned(), value));
    if network == PodNetwork::Host {
        set("hostNetwork", true.into());
        // The node's resolver does not know the controllers' Service.
        set("dnsPolicy", "ClusterFirstWithHostNet".into());
    }
    let security = settings.and_then(|settings| settings.security_context.as_ref());
    set(
        "securityContext",
        with_overrides(pod_security(inputs, network), security.map(EmbeddedValue::as_json)),
    );
    let init_containers = containers::init(fleet, inputs, builder);
    if !init_containers.is_empty() {
        set("initContainers", init_containers.into());
    }
    let volumes = to_json(settings.map(|settings| &*settings.volumes));
    set("volumes", merge_list(builder, fleet, "volumes", self::volumes(fleet, inputs), &volumes));
    let topology_spread = to_json(settings.map(|settings| &*settings.topology_spread_constraints));
    let affinity = settings.and_then(|settings| settings.affinity.as_ref()).map(EmbeddedValue::as_json);
    if topology_spread.is_empty() && fleet.is_replicated() {
        set("affinity", with_overrides(anti_affinity(fleet), affinity));
    } else if let Some(affinity) = affinity {
        set("affinity", affinity.clone());
    }
    set(
        "topologySpreadConstraints",
        if topology_spread.is_empty() { self::topology_spread(fleet) } else { topology_spread.into() },
    );
    let Some(settings) = settings else { return spec };
    let lists = [
        ("tolerations", to_json(Some(&*settings.tolerations))),
        ("imagePullSecrets", to_json(Some(&*settings.image_pull_secrets))),
    ];
    for (field, values) in lists.into_iter().filter(|(_, values)| !values.is_empty()) {
        set(field, values.into());
    }
    if !settings.node_selector.is_empty() {
        set("nodeSelector", super::json_map(&settings.node_selector).into());
    }
    if let Some(class) = settings.priority_class_name.as_deref() {
        set("priorityClassName", class.into());
    }
    spec
}

/// The conventional annotations for Prometheus' pod discovery.
fn scrape_annotations(fleet: &Fleet) -> Map<String, Value> {
    if Metrics::of(fleet.settings.as_deref()).hidden {
        return Map::new();
    }
    let annotations = [
        ("scrape", "true".to_owned()),
        ("path", "/metrics".to_owned()),
        ("port", fleet.metrics_port().to_string()),
    ];
    annotations.into_iter().map(|(name, value)| (format!("prometheus.io/{name}"), value.into())).collect()
}

/// Runs without privileges. The sysctl lets the proxy bind ports below 1024 without a capability, but is not allowed
/// on the host network.
fn pod_security(inputs: &PodInputs, network: PodNetwork) -> Value {
    let context = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
    let sysctls = json!({"sysctls": [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}]});
    let context = with_overrides(context, (network == PodNetwork::Own).then_some(&sysctls));
    let ids = json!({"runAsUser": USER, "runAsGroup": USER, "fsGroup": USER});
    with_overrides(context, (!inputs.platform_uids).then_some(&ids))
}

/// The container security context, with everything unnecessary dropped.
pub(super) fn restricted_security_context() -> Value {
    json!({
        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "runAsNonRoot": true,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    })
}

/// Overrides our top-level fields with the user's.
pub(super) fn with_overrides(defaults: Value, settings: Option<&Value>) -> Value {
    match (defaults, settings) {
        (Value::Object(mut defaults), Some(Value::Object(settings))) => {
            defaults.extend(settings.clone());
            defaults.into()
        }
        (defaults, _) => defaults,
    }
}

fn volumes(fleet: &Fleet, inputs: &PodInputs) -> Vec<Value> {
    let mode = if inputs.platform_uids { WORLD_READABLE } else { GROUP_READABLE };
    let secret = json!({"secretName": inputs.certificates, "defaultMode": mode});
    let mut volumes = vec![json!({"name": CERTIFICATES_VOLUME, "secret": secret})];
    volumes.extend(match &inputs.program {
        Program::Envoy(_) => vec![
            json!({"name": BOOTSTRAP_VOLUME, "configMap": {"name": fleet.name(), "defaultMode": mode}}),
            json!({"name": PROGRAM_VOLUME, "emptyDir": {}}),
            json!({"name": RUN_VOLUME, "emptyDir": {"medium": "Memory"}}),
        ],
        // The saved configuration holds private keys, which must not reach the node's disk.
        Program::Native(_) => vec![
            json!({"name": STATE_VOLUME, "emptyDir": {"medium": "Memory"}}),
            json!({"name": SPOOL_VOLUME, "emptyDir": {"sizeLimit": SPOOL_SIZE}}),
        ],
    });
    volumes
}

/// The names of our `emptyDir` volumes, separated by commas. A new pod fills them again.
fn empty_dir_names(fleet: &Fleet, inputs: &PodInputs) -> String {
    let volumes = volumes(fleet, inputs);
    let empty_dirs = volumes.iter().filter(|volume| volume.get("emptyDir").is_some());
    empty_dirs.filter_map(|volume| volume.get("name")?.as_str()).collect::<Vec<_>>().join(",")
}

/// Spreads the pods over nodes and zones, so that one failure leaves the rest running.
fn topology_spread(fleet: &Fleet) -> Value {
    let keys = [HOSTNAME_LABEL, "topology.kubernetes.io/zone"];
    let constraint = |key| {
        let constraint = json!({"topologyKey": key, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"});
        with_overrides(constraint, Some(&peers(fleet)))
    };
    keys.map(constraint).to_vec().into()
}

/// Prefers nodes without a pod of the fleet. [`topology_spread`] alone does not where nodes have no zone: the
/// scheduler gives no score to a node that lacks the key of any constraint.
fn anti_affinity(fleet: &Fleet) -> Value {
    let term = with_overrides(json!({"topologyKey": HOSTNAME_LABEL}), Some(&peers(fleet)));
    let preferences = json!([{"weight": 100, "podAffinityTerm": term}]);
    json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferences}})
}

/// Selects the pods that a new pod avoids. Those that a rollout is about to remove must not count, or the new ones
/// crowd onto the other nodes. Kubernetes enables `matchLabelKeys` for both uses since 1.31.
fn peers(fleet: &Fleet) -> Value {
    let selector = json!({"matchLabels": metadata::selector(fleet)});
    match fleet.workload() {
        (Resource::Deployment, _) => json!({"labelSelector": selector, "matchLabelKeys": [REVISION_LABEL]}),
        _ => json!({"labelSelector": selector}),
    }
}
