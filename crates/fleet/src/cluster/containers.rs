//! The containers of a pod.

use std::borrow::Cow;

use portcullis_api::core_shapes::Embedded;
use portcullis_api::merge::Merge;
use serde_json::{Value, json};

use super::arguments::{self, Ending, PROGRAM};
use super::manifest::Making;
use super::program::{BOOTSTRAP, CERTIFICATES, Program, STATE_FOLDER};
use super::{Fleet, Supply, pods};

/// The container of the proxy.
pub(super) fn proxy(fleet: &Fleet, supply: &Supply, making: &mut Making) -> Value {
    let settings = fleet.container_settings();
    let mut container = match &supply.program {
        Program::Envoy(envoy) => json!({
            "command": ["envoy"],
            "args": arguments::envoy(fleet, envoy),
            "lifecycle": {"preStop": {"exec": {"command": Ending::of(fleet.settings.as_deref()).hook()}}},
        }),
        Program::Native(native) => json!({"args": arguments::native(fleet, native)}),
    };
    let fields = [
        ("name", supply.program.container().into()),
        ("image", image(fleet, &supply.program).into()),
        ("imagePullPolicy", "IfNotPresent".into()),
        ("env", list(making, fleet, "env", identity(), &written(settings.map(|settings| &*settings.env)))),
        ("ports", json!([{"name": "observed", "containerPort": fleet.observed_port(), "protocol": "TCP"}])),
        ("startupProbe", probe(fleet, "/livez", 1, 120)),
        ("readinessProbe", probe(fleet, "/readyz", 5, 2)),
        ("terminationMessagePolicy", "FallbackToLogsOnError".into()),
        ("resources", resources(fleet, &supply.program)),
        ("securityContext", security(fleet)),
        ("volumeMounts", {
            let more = written(settings.map(|settings| &*settings.volume_mounts));
            list(making, fleet, "volumeMounts", mounts(&supply.program), &more)
        }),
    ];
    if let Value::Object(container) = &mut container {
        container.extend(fields.map(|(name, value)| (name.to_owned(), value)));
    }
    container
}

/// The containers that run before that of the proxy: one lays our program beside an Envoy, which drains it.
pub(super) fn init(fleet: &Fleet, supply: &Supply, making: &mut Making) -> Vec<Value> {
    let ours = match &supply.program {
        Program::Envoy(envoy) => vec![json!({
            "name": "portcullis-drain",
            "image": envoy.own_image,
            "imagePullPolicy": "IfNotPresent",
            "args": ["install", PROGRAM.0],
            "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
            "securityContext": pods::restricted(),
            "volumeMounts": [{"name": pods::PROGRAM_VOLUME, "mountPath": PROGRAM.0}],
        })],
        Program::Native(_) => Vec::new(),
    };
    let deployment = fleet.kubernetes().and_then(|settings| settings.deployment.as_ref());
    let more = written(deployment.map(|deployment| &*deployment.init_containers));
    match list(making, fleet, "initContainers", ours, &more) {
        Value::Array(containers) => containers,
        _ => Vec::new(),
    }
}

/// Entries of the settings over ours.
pub(super) fn list(
    making: &mut Making,
    fleet: &Fleet,
    name: &str,
    ours: Vec<Value>,
    more: &[Value],
) -> Value {
    Merge::STRATEGIC_PATCH
        .list(name, ours, more)
        .unwrap_or_else(|error| {
            let (resource, _) = fleet.workload();
            making.problem(format!("provider.kubernetes.envoy{}", resource.kind()), error.to_string());
            Vec::new()
        })
        .into()
}

/// Values as they are written.
pub(super) fn written<T>(values: Option<&[Embedded<T>]>) -> Vec<Value> {
    values.into_iter().flatten().map(|value| value.as_json().clone()).collect()
}

/// What names the pod to the controller.
fn identity() -> Vec<Value> {
    let fields = [
        ("POD_NAME", "metadata.name"),
        ("POD_NAMESPACE", "metadata.namespace"),
        ("NODE_NAME", "spec.nodeName"),
    ];
    let variable = |(name, field)| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": field}}});
    fields.map(variable).to_vec()
}

/// The image of the settings, or ours in the repository of the settings.
fn image<'a>(fleet: &'a Fleet, program: &'a Program) -> Cow<'a, str> {
    let ours = program.image();
    let Some(settings) = fleet.container_settings() else { return ours.into() };
    match (&settings.image, &settings.image_repository) {
        (Some(image), _) => (&**image).into(),
        (None, Some(repository)) => {
            let name = ours.rfind('/').map_or(0, |slash| slash + 1);
            let version = ours.get(name..).and_then(|name| name.get(name.find(['@', ':'])?..));
            format!("{repository}{}", version.unwrap_or_default()).into()
        }
        (None, None) => ours.into(),
    }
}

fn probe(fleet: &Fleet, path: &str, period: u32, failures: u32) -> Value {
    json!({
        "httpGet": {"path": path, "port": fleet.observed_port(), "scheme": "HTTP"},
        "periodSeconds": period, "timeoutSeconds": 2, "failureThreshold": failures,
    })
}

fn resources(fleet: &Fleet, program: &Program) -> Value {
    let settings = fleet.container_settings().and_then(|settings| settings.resources.as_ref());
    let memory = match program {
        Program::Envoy(_) => "512Mi",
        Program::Native(_) => "128Mi",
    };
    let default = || json!({"requests": {"cpu": "100m", "memory": memory}});
    settings.map_or_else(default, |resources| resources.as_json().clone())
}

fn security(fleet: &Fleet) -> Value {
    let settings = fleet.container_settings().and_then(|settings| settings.security_context.as_ref());
    pods::over(pods::restricted(), settings.map(Embedded::as_json))
}

fn mounts(program: &Program) -> Vec<Value> {
    let mut mounts =
        vec![json!({"name": pods::CERTIFICATES_VOLUME, "mountPath": CERTIFICATES, "readOnly": true})];
    mounts.extend(match program {
        Program::Envoy(_) => vec![
            json!({"name": pods::BOOTSTRAP_VOLUME, "mountPath": BOOTSTRAP.0, "readOnly": true}),
            json!({"name": pods::PROGRAM_VOLUME, "mountPath": PROGRAM.0, "readOnly": true}),
            json!({"name": pods::RUN_VOLUME, "mountPath": "/run/portcullis"}),
        ],
        Program::Native(_) => vec![json!({"name": pods::STATE_VOLUME, "mountPath": STATE_FOLDER})],
    });
    mounts
}
