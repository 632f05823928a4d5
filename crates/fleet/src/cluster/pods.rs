//! The pods of a fleet: they may do nothing but serve.

use portcullis_api::core_shapes::Embedded;
use serde_json::{Map, Value, json};

use super::arguments::Ending;
use super::containers::{self, list, written};
use super::manifest::Making;
use super::program::Program;
use super::{Fleet, Supply, metadata, names};
use crate::bootstrap::Metrics;

/// The user and group of proxies: nobody's in particular.
const USER: u32 = 65_532;
/// Read by the group, 0440: the files belong to root.
const GROUP_READS: u32 = 0o440;

/// What pods show the controller.
pub(super) const CERTIFICATES_VOLUME: &str = "portcullis-xds";
/// An Envoy's bootstrap.
pub(super) const BOOTSTRAP_VOLUME: &str = "portcullis-bootstrap";
/// Our program beside an Envoy.
pub(super) const PROGRAM_VOLUME: &str = "portcullis-program";
/// The socket of Envoy's admin endpoint.
pub(super) const RUN_VOLUME: &str = "portcullis-run";
/// What our data plane remembers.
pub(super) const STATE_VOLUME: &str = "portcullis-state";

/// The pod template.
pub(super) fn template(fleet: &Fleet, supply: &Supply, making: &mut Making) -> Value {
    let settings = fleet.pod_settings();
    let labels = settings.map(|settings| super::map(&settings.labels)).unwrap_or_default();
    let mut annotations = scraping(fleet);
    annotations.extend(settings.map(|settings| super::map(&settings.annotations)).unwrap_or_default());
    if let Program::Envoy(envoy) = &supply.program {
        // Envoy reads its bootstrap once.
        let digest = names::digest(envoy.bootstrap.as_bytes(), 8);
        annotations.insert("portcullis.dev/bootstrap".to_owned(), digest.into());
    }
    let metadata = json!({
        "labels": metadata::labels(fleet, Some(&labels)),
        "annotations": metadata::annotations(fleet, Some(&annotations)),
    });
    json!({"metadata": metadata, "spec": spec(fleet, supply, making)})
}

fn spec(fleet: &Fleet, supply: &Supply, making: &mut Making) -> Map<String, Value> {
    let settings = fleet.pod_settings();
    let ours = json!({
        "serviceAccountName": fleet.service_account(),
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": Ending::of(fleet.settings.as_deref()).grace(),
        "containers": [containers::proxy(fleet, supply, making)],
    });
    let Value::Object(mut spec) = ours else { return Map::new() };
    let mut say = |field: &str, value: Value| drop(spec.insert(field.to_owned(), value));
    let security = settings.and_then(|settings| settings.security_context.as_ref());
    say("securityContext", over(pod_security(), security.map(Embedded::as_json)));
    let before = containers::init(fleet, supply, making);
    if !before.is_empty() {
        say("initContainers", before.into());
    }
    let volumes = written(settings.map(|settings| &*settings.volumes));
    say("volumes", list(making, fleet, "volumes", self::volumes(fleet, supply), &volumes));
    let spread = written(settings.map(|settings| &*settings.topology_spread_constraints));
    say("topologySpreadConstraints", if spread.is_empty() { self::spread(fleet) } else { spread.into() });
    let Some(settings) = settings else { return spec };
    if let Some(affinity) = &settings.affinity {
        say("affinity", affinity.as_json().clone());
    }
    let lists = [
        ("tolerations", written(Some(&*settings.tolerations))),
        ("imagePullSecrets", written(Some(&*settings.image_pull_secrets))),
    ];
    for (field, values) in lists.into_iter().filter(|(_, values)| !values.is_empty()) {
        say(field, values.into());
    }
    if !settings.node_selector.is_empty() {
        say("nodeSelector", super::map(&settings.node_selector).into());
    }
    if let Some(class) = settings.priority_class_name.as_deref() {
        say("priorityClassName", class.into());
    }
    spec
}

/// By what Prometheus finds pods, where it is set up that way.
fn scraping(fleet: &Fleet) -> Map<String, Value> {
    if Metrics::of(fleet.settings.as_deref()).hidden {
        return Map::new();
    }
    let annotations = [
        ("scrape", "true".to_owned()),
        ("path", "/metrics".to_owned()),
        ("port", fleet.observed_port().to_string()),
    ];
    annotations.into_iter().map(|(name, value)| (format!("prometheus.io/{name}"), value.into())).collect()
}

/// Whoever breaks in has no privilege, and may open what ports listeners have without one.
fn pod_security() -> Value {
    json!({
        "runAsNonRoot": true, "runAsUser": USER, "runAsGroup": USER, "fsGroup": USER,
        "seccompProfile": {"type": "RuntimeDefault"},
        "sysctls": [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}],
    })
}

/// What a container may do: nothing beside its work.
pub(super) fn restricted() -> Value {
    json!({
        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "runAsNonRoot": true,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    })
}

/// The fields of the settings in the place of ours.
pub(super) fn over(ours: Value, settings: Option<&Value>) -> Value {
    match (ours, settings) {
        (Value::Object(mut ours), Some(Value::Object(settings))) => {
            ours.extend(settings.clone());
            ours.into()
        }
        (ours, _) => ours,
    }
}

fn volumes(fleet: &Fleet, supply: &Supply) -> Vec<Value> {
    let secret = json!({"secretName": supply.certificates, "defaultMode": GROUP_READS});
    let mut volumes = vec![json!({"name": CERTIFICATES_VOLUME, "secret": secret})];
    volumes.extend(match &supply.program {
        Program::Envoy(_) => vec![
            json!({"name": BOOTSTRAP_VOLUME, "configMap": {"name": fleet.name(), "defaultMode": GROUP_READS}}),
            json!({"name": PROGRAM_VOLUME, "emptyDir": {}}),
            json!({"name": RUN_VOLUME, "emptyDir": {"medium": "Memory"}}),
        ],
        Program::Native(_) => vec![json!({"name": STATE_VOLUME, "emptyDir": {}})],
    });
    volumes
}

/// One failing node or zone leaves the rest, if there are more.
fn spread(fleet: &Fleet) -> Value {
    let keys = ["kubernetes.io/hostname", "topology.kubernetes.io/zone"];
    let constraint = |key| {
        json!({
            "topologyKey": key, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": metadata::selector(fleet)},
        })
    };
    keys.map(constraint).to_vec().into()
}
