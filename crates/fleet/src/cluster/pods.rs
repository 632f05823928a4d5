//! The pod template for the proxies of one Gateway or GatewayClass (a *fleet*). The pods run Envoy or our own (*native*) proxy, with as few privileges as possible.

use portcullis_api::core_shapes::EmbeddedValue;
use portcullis_api::envoy_proxy::provider::pods::PodSettings;
use serde_json::{Map, Value, json};

use super::arguments::DrainConfig;
use super::containers::{self, merge_list, to_json};
use super::manifest::{ManifestBuilder, Resource};
use super::network::PodNetwork;
use super::program::Program;
use super::{Fleet, PodInputs, metadata, names};
use crate::bootstrap::Metrics;

/// The unprivileged user and group ID of proxies.
const USER_ID: u32 = 65_532;
/// Mode 0440: the files belong to root and are read through the group.
const GROUP_READABLE: u32 = 0o440;
/// Mode 0444, for when the platform assigns the IDs, so that the pod may have no `fsGroup`. That is still safe, because only the container that mounts the files
/// can reach them.
const WORLD_READABLE: u32 = 0o444;
/// The annotation that lists the local volumes which the cluster autoscaler may discard when it removes a node.
const SAFE_TO_EVICT_VOLUMES: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";
/// The annotation with the [`bootstrap_digest`]. Envoy reads its bootstrap only at startup, so a change must restart
/// the pods.
pub(super) const BOOTSTRAP_ANNOTATION: &str = "portcullis.dev/bootstrap";
/// The label that differs from node to node.
const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";
/// The label that differs between the revisions of a Deployment.
const REVISION_LABEL: &str = "pod-template-hash";

/// The volume with the pods' mTLS credentials.
pub(super) const CERTIFICATES_VOLUME: &str = "portcullis-xds";
/// The volume with Envoy's bootstrap.
pub(super) const BOOTSTRAP_VOLUME: &str = "portcullis-bootstrap";
/// The volume with the Portcullis binary, in an Envoy pod.
pub(super) const PROGRAM_VOLUME: &str = "portcullis-program";
/// The volume with the socket of Envoy's admin endpoint.
pub(super) const RUN_VOLUME: &str = "portcullis-run";
/// The volume with the native proxy's saved state.
pub(super) const STATE_VOLUME: &str = "portcullis-state";
/// The volume in which the native proxy buffers large request bodies. Its size, `SPOOL_SIZE`, has room for twice the default of `--spool-bytes`.
pub(super) const SPOOL_VOLUME: &str = "portcullis-spool";
const SPOOL_SIZE: &str = "5Gi";

/// A short digest of Envoy's bootstrap, which makes the pod template change when the bootstrap does.
pub(super) fn bootstrap_digest(bootstrap: &str) -> String {
    names::digest(bootstrap.as_bytes(), 8)
}

/// The pod template of the fleet's workload. Settings that cannot be applied are reported to `builder`.
pub(super) fn template(
    fleet: &Fleet,
    inputs: &PodInputs,
    network: PodNetwork,
    builder: &mut ManifestBuilder,
) -> Value {
    let settings = fleet.pod_settings();
    let labels = settings.map_or_default(|settings| super::json_map(&settings.labels));

    // The user's annotations override ours, except for the bootstrap's digest.
    let mut annotations = scrape_annotations(fleet);
    annotations.insert(SAFE_TO_EVICT_VOLUMES.to_owned(), empty_dir_names(fleet, inputs).into());
    annotations.extend(settings.map_or_default(|settings| super::json_map(&settings.annotations)));
    if let Program::Envoy(envoy) = &inputs.program {
        annotations.insert(BOOTSTRAP_ANNOTATION.to_owned(), bootstrap_digest(&envoy.bootstrap).into());
    }

    let metadata = json!({
        "labels": metadata::labels(fleet, Some(&labels)),
        "annotations": metadata::annotations(fleet, Some(&annotations)),
    });
    json!({"metadata": metadata, "spec": spec(fleet, inputs, network, builder)})
}

/// The pod's `spec`: our defaults, combined with the user's pod settings.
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

    if network == PodNetwork::Host {
        spec.insert("hostNetwork".to_owned(), true.into());
        // On the host network, a pod would use the node's DNS resolver, which cannot resolve the name of the controller's Service.
        spec.insert("dnsPolicy".to_owned(), "ClusterFirstWithHostNet".into());
    }

    let user_security = settings.and_then(|settings| settings.security_context.as_ref());
    let security = with_overrides(pod_security(inputs, network), user_security.map(EmbeddedValue::as_json));
    spec.insert("securityContext".to_owned(), security);

    let init_containers = containers::init(fleet, inputs, builder);
    if !init_containers.is_empty() {
        spec.insert("initContainers".to_owned(), init_containers.into());
    }

    let user_volumes = to_json(settings.map(|settings| &*settings.volumes));
    let all_volumes = merge_list(builder, fleet, "volumes", volumes(fleet, inputs), &user_volumes);
    spec.insert("volumes".to_owned(), all_volumes);

    set_spreading(fleet, &mut spec);
    if let Some(settings) = settings {
        set_user_only_fields(settings, &mut spec);
    }
    spec
}

/// Sets the pod's `affinity` and `topologySpreadConstraints`. If the user has constraints, they replace both our
/// constraints and our anti-affinity. We add the anti-affinity only if the settings give a number of replicas or an autoscaler.
fn set_spreading(fleet: &Fleet, spec: &mut Map<String, Value>) {
    let settings = fleet.pod_settings();
    let user_constraints = to_json(settings.map(|settings| &*settings.topology_spread_constraints));
    let user_affinity = settings.and_then(|settings| settings.affinity.as_ref()).map(EmbeddedValue::as_json);

    if user_constraints.is_empty() && fleet.is_replicated() {
        spec.insert("affinity".to_owned(), with_overrides(anti_affinity(fleet), user_affinity));
    } else if let Some(affinity) = user_affinity {
        spec.insert("affinity".to_owned(), affinity.clone());
    }

    let constraints =
        if user_constraints.is_empty() { topology_spread(fleet) } else { user_constraints.into() };
    spec.insert("topologySpreadConstraints".to_owned(), constraints);
}

/// Copies the user's pod settings for which we have no default.
fn set_user_only_fields(settings: &PodSettings, spec: &mut Map<String, Value>) {
    let tolerations = to_json(Some(&*settings.tolerations));
    if !tolerations.is_empty() {
        spec.insert("tolerations".to_owned(), tolerations.into());
    }

    let pull_secrets = to_json(Some(&*settings.image_pull_secrets));
    if !pull_secrets.is_empty() {
        spec.insert("imagePullSecrets".to_owned(), pull_secrets.into());
    }

    if !settings.node_selector.is_empty() {
        spec.insert("nodeSelector".to_owned(), super::json_map(&settings.node_selector).into());
    }
    if let Some(class) = settings.priority_class_name.as_deref() {
        spec.insert("priorityClassName".to_owned(), class.into());
    }
}

/// The conventional annotations for Prometheus' pod discovery. Empty if the settings hide the metrics.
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

/// The pod's default security context, which runs it without privileges.
fn pod_security(inputs: &PodInputs, network: PodNetwork) -> Value {
    let mut context = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});

    // The sysctl lets the proxy bind ports below 1024 without a capability, but is not allowed on the host network.
    if network == PodNetwork::Own {
        let sysctls = json!({"sysctls": [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}]});
        context = with_overrides(context, Some(&sysctls));
    }
    if !inputs.platform_uids {
        let ids = json!({"runAsUser": USER_ID, "runAsGroup": USER_ID, "fsGroup": USER_ID});
        context = with_overrides(context, Some(&ids));
    }
    context
}

/// The container security context, with everything unnecessary dropped.
pub(super) fn restricted_security_context() -> Value {
    json!({
        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "runAsNonRoot": true,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    })
}

/// `defaults` with its top-level fields overridden by those of `settings`. Unchanged unless both are objects.
pub(super) fn with_overrides(defaults: Value, settings: Option<&Value>) -> Value {
    match (defaults, settings) {
        (Value::Object(mut defaults), Some(Value::Object(settings))) => {
            defaults.extend(settings.clone());
            defaults.into()
        }
        (defaults, _) => defaults,
    }
}

/// The volumes that the proxy needs, without the user's.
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

/// The names of our `emptyDir` volumes, separated by commas. They are safe to discard: a new pod fills them again.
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
        with_overrides(constraint, Some(&peer_selection(fleet)))
    };
    keys.map(constraint).to_vec().into()
}

/// An affinity that prefers nodes without a pod of the fleet.
///
/// [`topology_spread`] should already achieve that, but does not in a cluster without zones. The scheduler skips all spread constraints for a node that lacks the
/// label of any one of them, here the zone.
fn anti_affinity(fleet: &Fleet) -> Value {
    let term = with_overrides(json!({"topologyKey": HOSTNAME_LABEL}), Some(&peer_selection(fleet)));
    let preferences = json!([{"weight": 100, "podAffinityTerm": term}]);
    json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferences}})
}

/// The fields of a spread constraint or an affinity term that say which other pods a new pod should keep away from.
///
/// In a Deployment, those are only the pods of the same revision. If the old pods counted during a rollout, the new pods would avoid their nodes and crowd onto
/// the rest. `matchLabelKeys` does this, and Kubernetes enables it in both places since 1.31.
fn peer_selection(fleet: &Fleet) -> Value {
    let selector = json!({"matchLabels": metadata::selector(fleet)});
    match fleet.workload() {
        (Resource::Deployment, _) => json!({"labelSelector": selector, "matchLabelKeys": [REVISION_LABEL]}),
        _ => json!({"labelSelector": selector}),
    }
}
