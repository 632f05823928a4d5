//! The containers of a proxy pod: the proxy, which is Envoy or our own (*native*) proxy, and the init containers.
//!
//! Each starts from our defaults, with the user's settings from the EnvoyProxy merged over them. A `Fleet` describes the pods of one Gateway.

use std::borrow::Cow;

use portcullis_api::core_shapes::EmbeddedValue;
use portcullis_api::merge::Merge;
use serde_json::{Value, json};

use super::arguments::{self, DrainConfig, PROGRAM_FOLDER};
use super::manifest::ManifestBuilder;
use super::network::PodNetwork;
use super::program::{
    BOOTSTRAP_FOLDER, CERTIFICATES, METRICS_PORT_NAME, Program, RUN_FOLDER, SPOOL_FOLDER, STATE_FOLDER,
};
use super::{Fleet, PodInputs, pods};

pub(super) const READINESS_PATH: &str = "/readyz";
/// The path of the liveness check. It succeeds even without a controller, during a drain and under overload, because a restart would help with none
/// of those.
const LIVENESS_PATH: &str = "/livez";
/// The probes of the proxy's container, and what each requests.
pub(super) const PROBE_PATHS: [(&str, &str); 3] =
    [("startupProbe", LIVENESS_PATH), ("readinessProbe", READINESS_PATH), ("livenessProbe", LIVENESS_PATH)];

/// The timing of a probe.
#[derive(Clone, Copy)]
struct ProbeTiming {
    period_seconds: u32,
    timeout_seconds: u32,
    /// The probe fails after this many consecutive failures.
    failures: u32,
}

const STARTUP: ProbeTiming = ProbeTiming { period_seconds: 1, timeout_seconds: 2, failures: 120 };
const READINESS: ProbeTiming = ProbeTiming { period_seconds: 5, timeout_seconds: 2, failures: 2 };
/// This is lenient, because restarting a proxy that is merely busy would move its load to the others. A restart needs a minute without any response.
const LIVENESS: ProbeTiming = ProbeTiming { period_seconds: 10, timeout_seconds: 10, failures: 6 };
/// The grace period of a proxy that fails its liveness probe. Such a proxy cannot drain, so its restart does not wait
/// for the pod's whole grace period.
const UNRESPONSIVE_GRACE_SECONDS: u32 = 5;

/// The proxy container.
pub(super) fn proxy(
    fleet: &Fleet,
    inputs: &PodInputs,
    network: PodNetwork,
    builder: &mut ManifestBuilder,
) -> Value {
    let mut container = match &inputs.program {
        Program::Envoy(envoy) => {
            let pre_stop_command = DrainConfig::of(fleet.settings.as_deref()).pre_stop_command();
            json!({
                "command": ["envoy"],
                "args": arguments::envoy(fleet, envoy),
                "lifecycle": {"preStop": {"exec": {"command": pre_stop_command}}},
            })
        }
        Program::Native(native) => json!({"args": arguments::native(fleet, native)}),
    };

    let metrics_port =
        json!({"name": METRICS_PORT_NAME, "containerPort": fleet.metrics_port(), "protocol": "TCP"});
    let fields = [
        ("name", inputs.program.container().into()),
        ("image", image(fleet, &inputs.program).into()),
        ("imagePullPolicy", "IfNotPresent".into()),
        ("env", environment(fleet, builder)),
        ("ports", json!([metrics_port])),
        ("startupProbe", probe(fleet, LIVENESS_PATH, STARTUP)),
        ("readinessProbe", probe(fleet, READINESS_PATH, READINESS)),
        ("livenessProbe", liveness_probe(fleet)),
        ("terminationMessagePolicy", "FallbackToLogsOnError".into()),
        ("resources", resources(fleet, &inputs.program)),
        ("securityContext", security_context(fleet, network)),
        ("volumeMounts", volume_mounts(fleet, &inputs.program, builder)),
    ];
    if let Value::Object(container) = &mut container {
        container.extend(fields.map(|(name, value)| (name.to_owned(), value)));
    }
    container
}

/// The proxy's environment variables: ours, with the user's merged over them.
fn environment(fleet: &Fleet, builder: &mut ManifestBuilder) -> Value {
    let mut defaults = identity_env();
    if let Some(variable) = module_cache_env(fleet) {
        defaults.push(variable);
    }
    let overrides = to_json(fleet.container_settings().map(|settings| &*settings.env));
    merge_list(builder, fleet, "env", defaults, &overrides)
}

/// The proxy's volume mounts: ours, with the user's merged over them.
fn volume_mounts(fleet: &Fleet, program: &Program, builder: &mut ManifestBuilder) -> Value {
    let overrides = to_json(fleet.container_settings().map(|settings| &*settings.volume_mounts));
    merge_list(builder, fleet, "volumeMounts", default_mounts(program), &overrides)
}

/// The init containers. An Envoy pod has one that copies the Portcullis binary into the pod, where it drains Envoy on shutdown.
pub(super) fn init(fleet: &Fleet, inputs: &PodInputs, builder: &mut ManifestBuilder) -> Vec<Value> {
    let defaults = match &inputs.program {
        Program::Envoy(envoy) => vec![json!({
            "name": "portcullis-drain",
            "image": envoy.own_image,
            "imagePullPolicy": "IfNotPresent",
            "args": ["install", PROGRAM_FOLDER],
            "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
            "securityContext": pods::restricted_security_context(),
            "volumeMounts": [{"name": pods::PROGRAM_VOLUME, "mountPath": PROGRAM_FOLDER}],
        })],
        Program::Native(_) => Vec::new(),
    };

    let deployment = fleet.kubernetes().and_then(|settings| settings.deployment.as_ref());
    let overrides = to_json(deployment.map(|deployment| &*deployment.init_containers));
    match merge_list(builder, fleet, "initContainers", defaults, &overrides) {
        Value::Array(containers) => containers,
        _ => Vec::new(),
    }
}

/// Merges the user's entries of the list `name` over ours, by strategic merge. If that fails, reports an error and
/// returns an empty list.
pub(super) fn merge_list(
    builder: &mut ManifestBuilder,
    fleet: &Fleet,
    name: &str,
    defaults: Vec<Value>,
    overrides: &[Value],
) -> Value {
    match Merge::STRATEGIC_PATCH.list(name, defaults, overrides) {
        Ok(merged) => Value::Array(merged),
        Err(error) => {
            let (resource, _) = fleet.workload();
            builder.error(format!("provider.kubernetes.envoy{}", resource.kind()), error.to_string());
            Value::Array(Vec::new())
        }
    }
}

/// The values as raw JSON.
pub(super) fn to_json<T>(values: Option<&[EmbeddedValue<T>]>) -> Vec<Value> {
    values.unwrap_or_default().iter().map(|value| value.as_json().clone()).collect()
}

/// The environment variables that identify the pod to the controller.
fn identity_env() -> Vec<Value> {
    let fields = [
        ("POD_NAME", "metadata.name"),
        ("POD_NAMESPACE", "metadata.namespace"),
        ("NODE_NAME", "spec.nodeName"),
    ];
    let variable = |(name, field)| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": field}}});
    fields.map(variable).to_vec()
}

/// A writable `TMPDIR`, if Envoy downloads dynamic modules. Envoy saves them in its temporary directory, and the default one is on the read-only root
/// file system.
fn module_cache_env(fleet: &Fleet) -> Option<Value> {
    let modules = &fleet.settings.as_deref()?.dynamic_modules;
    let fetches_modules = modules.iter().any(|module| module.source.remote.is_some());
    fetches_modules.then(|| json!({"name": "TMPDIR", "value": RUN_FOLDER}))
}

/// The configured image, or else our default, in the configured repository if there is one.
fn image<'a>(fleet: &'a Fleet, program: &'a Program) -> Cow<'a, str> {
    let default_image = program.image();
    let Some(settings) = fleet.container_settings() else { return default_image.into() };
    match (&settings.image, &settings.image_repository) {
        (Some(image), _) => (&**image).into(),
        (None, Some(repository)) => format!("{repository}{}", tag_or_digest(default_image)).into(),
        (None, None) => default_image.into(),
    }
}

/// The end of an image's name from its `:` or `@`. Empty if it has neither a tag nor a digest.
fn tag_or_digest(image: &str) -> &str {
    // Only after the last slash, since a registry's port also has a colon.
    let name = image.rsplit_once('/').map_or(image, |(_, name)| name);
    name.find(['@', ':']).and_then(|start| name.get(start..)).unwrap_or_default()
}

/// An HTTP probe of the metrics port.
fn probe(fleet: &Fleet, path: &str, timing: ProbeTiming) -> Value {
    json!({
        "httpGet": {"path": path, "port": fleet.metrics_port(), "scheme": "HTTP"},
        "periodSeconds": timing.period_seconds, "timeoutSeconds": timing.timeout_seconds,
        "failureThreshold": timing.failures,
    })
}

/// The liveness probe, with a short grace period of its own.
fn liveness_probe(fleet: &Fleet) -> Value {
    let grace = json!({"terminationGracePeriodSeconds": UNRESPONSIVE_GRACE_SECONDS});
    pods::with_overrides(probe(fleet, LIVENESS_PATH, LIVENESS), Some(&grace))
}

/// If a patch has given a probe another handler, such as `exec`, removes our `httpGet` from it. The patch is merged with our probe, which would leave two
/// handlers, and the API server accepts only one.
pub(super) fn keep_patched_probe_handlers(container: &mut Value) {
    for (name, _) in PROBE_PATHS {
        let Some(Value::Object(probe)) = container.get_mut(name) else { continue };
        if ["exec", "tcpSocket", "grpc"].iter().any(|handler| probe.contains_key(*handler)) {
            probe.remove("httpGet");
        }
    }
}

/// The configured resources, or else our default requests.
fn resources(fleet: &Fleet, program: &Program) -> Value {
    let settings = fleet.container_settings().and_then(|settings| settings.resources.as_ref());
    let memory = match program {
        Program::Envoy(_) => "512Mi",
        Program::Native(_) => "128Mi",
    };
    let default = || json!({"requests": {"cpu": "100m", "memory": memory}});
    settings.map_or_else(default, |resources| resources.as_json().clone())
}

/// The proxy container's security context: our restricted one, with the user's settings over it.
fn security_context(fleet: &Fleet, network: PodNetwork) -> Value {
    let mut context = pods::restricted_security_context();
    if network == PodNetwork::Host {
        // On the host's network, binding a port below 1024 needs this capability.
        let capabilities = json!({"capabilities": {"drop": ["ALL"], "add": ["NET_BIND_SERVICE"]}});
        context = pods::with_overrides(context, Some(&capabilities));
    }
    let settings = fleet.container_settings().and_then(|settings| settings.security_context.as_ref());
    pods::with_overrides(context, settings.map(EmbeddedValue::as_json))
}

/// The volumes that we mount in the proxy's container: the certificates, and the folders that this program needs.
fn default_mounts(program: &Program) -> Vec<Value> {
    let mut mounts =
        vec![json!({"name": pods::CERTIFICATES_VOLUME, "mountPath": CERTIFICATES, "readOnly": true})];
    mounts.extend(match program {
        Program::Envoy(_) => vec![
            json!({"name": pods::BOOTSTRAP_VOLUME, "mountPath": BOOTSTRAP_FOLDER, "readOnly": true}),
            json!({"name": pods::PROGRAM_VOLUME, "mountPath": PROGRAM_FOLDER, "readOnly": true}),
            json!({"name": pods::RUN_VOLUME, "mountPath": RUN_FOLDER}),
        ],
        Program::Native(_) => vec![
            json!({"name": pods::STATE_VOLUME, "mountPath": STATE_FOLDER}),
            json!({"name": pods::SPOOL_VOLUME, "mountPath": SPOOL_FOLDER}),
        ],
    });
    mounts
}
