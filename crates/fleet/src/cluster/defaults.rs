//! [`FleetDefaults`]: the operator's defaults for every *fleet*, the proxy pods of one Gateway with their Deployment and Service.
//!
//! Fleets are normally customized by an EnvoyProxy. These defaults are given to the controller instead, so they work without Envoy Gateway's CRDs. They
//! fill in whatever a fleet's EnvoyProxy and its Gateway's `spec.infrastructure` leave unset. The EnvoyProxy's `mergeType` has no effect on that.

mod service;
mod workload;

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use ipnet::IpNet;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::provider::{KubernetesProvider, Provider, ProviderType};
use portcullis_api::{Diagnostic, Kind, Object, admit};
use serde_json::{Map, Value, json};

use super::network::PodNetwork;
use super::{DrainConfig, Fleet, SettingsError};

/// The names of two settings that exist only in the defaults. An EnvoyProxy has no such fields, and needs a patch to set them.
const HOST_NETWORK: &str = "hostNetwork";
const MIN_READY_SECONDS: &str = "minReadySeconds";
/// Kubernetes' default `progressDeadlineSeconds`, which `minReadySeconds` must stay below.
const PROGRESS_DEADLINE_SECONDS: u64 = 600;
/// The fields that cannot have a default, in the settings of any object. Each comes with the reason for the error message.
const FIELDS_OF_ONE_FLEET: [(&str, &str); 3] = [
    ("name", "the fleets of a namespace cannot share a name"),
    ("loadBalancerIP", "fleets cannot share an address"),
    ("patch", "only an EnvoyProxy can have a patch"),
];

/// A `provider.kubernetes` in which nothing is set.
const UNSET: KubernetesProvider = KubernetesProvider {
    deployment: None,
    daemon_set: None,
    scaling: None,
    disruption_budget: None,
    service: None,
    service_account: None,
    use_listener_port_as_container_port: None,
};

/// Defaults for the objects of every fleet.
///
/// They are parsed from a JSON object with the fields of an EnvoyProxy's `spec.provider.kubernetes`, its
/// `shutdown`, `hostNetwork` and `minReadySeconds`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FleetDefaults {
    /// A spec that has nothing but `provider.kubernetes` and `shutdown`.
    spec: Option<Arc<EnvoyProxySpec>>,
    pub(super) network: PodNetwork,
    pub(super) min_ready_seconds: Option<u64>,
}

/// Why a text is not valid as [`FleetDefaults`].
#[derive(Debug, thiserror::Error)]
pub enum FleetDefaultsError {
    /// The text is not a JSON object.
    #[error("expected a JSON object: {0}")]
    Syntax(#[from] serde_json::Error),
    /// These fields are unknown or invalid. Their paths start below `spec.provider.kubernetes`.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Fields(Vec<SettingsError>),
}

impl FromStr for FleetDefaults {
    type Err = FleetDefaultsError;

    fn from_str(text: &str) -> Result<Self, FleetDefaultsError> {
        let mut fields: Map<String, Value> = serde_json::from_str(text)?;
        let network = match fields.remove(HOST_NETWORK) {
            None | Some(Value::Bool(false)) => PodNetwork::Own,
            Some(Value::Bool(true)) => PodNetwork::Host,
            Some(_) => return Err(invalid(HOST_NETWORK, "expected true or false")),
        };
        let min_ready_seconds = match fields.remove(MIN_READY_SECONDS) {
            Some(value) => Some(parse_min_ready_seconds(&value)?),
            None => None,
        };
        let shutdown = fields.remove("shutdown").unwrap_or_else(|| json!({}));

        reject_fields_without_default(&fields)?;
        check_source_ranges(&fields)?;

        // The other fields are validated as those of an EnvoyProxy.
        let admitted = admit(json!({
            "apiVersion": Kind::EnvoyProxy.api_version(), "kind": Kind::EnvoyProxy.as_str(),
            "metadata": {"name": "defaults"},
            "spec": {"provider": {"type": "Kubernetes", "kubernetes": fields}, "shutdown": shutdown},
        }));
        match admitted.object {
            // Warnings are treated as errors. A warning is about an unknown field, and the defaults have no status in which it could be shown.
            Some(Object::EnvoyProxy(proxy)) if admitted.diagnostics.is_empty() => {
                // Validation also fills in the schema's default log level. That is removed again, so that setting defaults does not change the logging of a
                // fleet that has no EnvoyProxy.
                let spec = EnvoyProxySpec { logging: None, ..proxy.spec.clone() };
                check_drain(&spec)?;
                Ok(Self { spec: Some(Arc::new(spec)), network, min_ready_seconds })
            }
            _ => Err(FleetDefaultsError::Fields(admitted.diagnostics.iter().map(field_error).collect())),
        }
    }
}

impl FleetDefaults {
    /// The fleet with these defaults in its settings.
    ///
    /// # Errors
    /// If the result would have source ranges (allowed client networks) that Kubernetes ignores. The Service would then be more open than intended.
    pub(super) fn apply(&self, fleet: &Fleet) -> Result<Fleet, SettingsError> {
        let Some(spec) = &self.spec else { return Ok(fleet.clone()) };
        let defaults =
            spec.provider.as_ref().and_then(|provider| provider.kubernetes.as_ref()).unwrap_or(&UNSET);

        let mut settings = fleet.kubernetes().cloned().unwrap_or(UNSET);
        workload::fill(&mut settings, defaults, fleet);
        if let Some(defaults) = &defaults.service {
            settings.service = Some(service::filled(settings.service.take(), defaults, fleet)?);
        }

        let provider =
            Provider { provider_type: ProviderType::Kubernetes, host: None, kubernetes: Some(settings) };
        // A fleet without an EnvoyProxy starts from the defaults' own spec.
        let base_spec = fleet.settings.as_deref().unwrap_or(spec);
        let mut filled = EnvoyProxySpec { provider: Some(provider), ..base_spec.clone() };

        if let Some(defaults) = &spec.shutdown {
            let shutdown = filled.shutdown.get_or_insert_with(|| defaults.clone());
            fill_field(&mut shutdown.drain_timeout, defaults.drain_timeout.as_ref());
            fill_field(&mut shutdown.min_drain_duration, defaults.min_drain_duration.as_ref());
            fill_field(
                &mut shutdown.health_check_failure_delay,
                defaults.health_check_failure_delay.as_ref(),
            );
        }
        Ok(Fleet { settings: Some(Arc::new(filled)), ..fleet.clone() })
    }
}

fn parse_min_ready_seconds(value: &Value) -> Result<u64, FleetDefaultsError> {
    match value.as_u64() {
        Some(seconds) if seconds < PROGRESS_DEADLINE_SECONDS => Ok(seconds),
        _ => {
            let message = format!("expected a whole number below {PROGRESS_DEADLINE_SECONDS}");
            Err(invalid(MIN_READY_SECONDS, &message))
        }
    }
}

/// Rejects a minimum drain duration that exceeds the drain timeout. The minimum would silently be reduced to the timeout.
fn check_drain(spec: &EnvoyProxySpec) -> Result<(), FleetDefaultsError> {
    let minimum = spec.shutdown.as_ref().and_then(|shutdown| shutdown.min_drain_duration);
    let timeout = DrainConfig::of(Some(spec)).at_most;
    if minimum.is_some_and(|minimum| minimum.get() > timeout) {
        let message = format!("must not exceed drainTimeout, which is {timeout:?}");
        return Err(invalid("shutdown.minDrainDuration", &message));
    }
    Ok(())
}

/// Rejects the fields that make sense only for one fleet, and so cannot have a default.
fn reject_fields_without_default(fields: &Map<String, Value>) -> Result<(), FleetDefaultsError> {
    for (object, settings) in fields {
        if matches!(object.as_str(), "envoyServiceAccount" | "useListenerPortAsContainerPort") {
            return Err(invalid(object, "only an EnvoyProxy can have it"));
        }
        for (field, reason) in FIELDS_OF_ONE_FLEET {
            if settings.get(field).is_some() {
                return Err(invalid(&format!("{object}.{field}"), reason));
            }
        }
    }
    Ok(())
}

/// Rejects a source range that is not a CIDR. Validation as an EnvoyProxy would not catch that, because its schema takes any text. The API server would
/// then reject the Service of every fleet.
fn check_source_ranges(fields: &Map<String, Value>) -> Result<(), FleetDefaultsError> {
    let ranges =
        fields.get("envoyService").and_then(|service| service.get("loadBalancerSourceRanges")?.as_array());
    let Some(ranges) = ranges else { return Ok(()) };

    for range in ranges.iter().filter_map(Value::as_str) {
        if range.trim().parse::<IpNet>().is_err() {
            return Err(invalid(
                "envoyService.loadBalancerSourceRanges",
                &format!("{range:?} is not a CIDR"),
            ));
        }
    }
    Ok(())
}

fn invalid(path: &str, message: &str) -> FleetDefaultsError {
    FleetDefaultsError::Fields(vec![SettingsError { path: path.to_owned(), message: message.to_owned() }])
}

/// Converts a validation diagnostic to an error. Its path is shortened, because the defaults were wrapped in an EnvoyProxy to validate them.
fn field_error(diagnostic: &Diagnostic) -> SettingsError {
    let path = diagnostic.path.to_string();
    let relative = path.trim_start_matches("spec.").trim_start_matches("provider.kubernetes.");
    SettingsError { path: relative.to_owned(), message: diagnostic.message.clone() }
}

/// Sets a field that is unset.
fn fill_field<T: Clone>(field: &mut Option<T>, default: Option<&T>) {
    if field.is_none() {
        *field = default.cloned();
    }
}

/// Sets a list that is empty.
fn fill_list<T: Clone>(list: &mut Vec<T>, defaults: &[T]) {
    if list.is_empty() {
        list.extend_from_slice(defaults);
    }
}

/// Adds the default labels or annotations that `map` lacks. A key that the Gateway sets in `spec.infrastructure` is skipped too, because an entry in `map`
/// would override the Gateway's.
fn fill_map(
    map: &mut BTreeMap<Arc<str>, Arc<str>>,
    defaults: &BTreeMap<Arc<str>, Arc<str>>,
    infrastructure: &BTreeMap<String, String>,
) {
    for (key, value) in defaults {
        if !infrastructure.contains_key(&**key) {
            map.entry(Arc::clone(key)).or_insert_with(|| Arc::clone(value));
        }
    }
}
