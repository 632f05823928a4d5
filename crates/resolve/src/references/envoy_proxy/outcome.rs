//! Validation and status of an EnvoyProxy.

use portcullis_api::envoy_proxy::{EnvoyProxyAncestor, EnvoyProxySpec, EnvoyProxyStatus, RoutingType};
use portcullis_api::gateway::Gateway;
use portcullis_api::gateway_class::GatewayClass;
use portcullis_api::references::ParentRef;
use portcullis_api::status::Condition;
use portcullis_api::{FieldPath, Kind, ObjectKey};

use super::class::{Class, is_for_other_controller};
use super::process::{ProcessConfig, ProxiesInUse};
use super::settings::ProxyConfig;
use super::{access_logs, arguments, bootstrap, collectors, fields, logging, options, upstream_tls};
use crate::base::causes::{
    Cause, ENVOY_PROXY_UNUSED, FIELD_ALWAYS_IN_EFFECT, FIELD_DEPRECATED, FIELD_IGNORED_BY_ENGINE,
    FIELD_NEEDS_DEDICATED_PROXY, FIELD_NEEDS_GATEWAY_CLASS, FIELD_NEEDS_OTHER_ENGINE,
    FIELD_NOT_SUPPORTED_YET, INVALID_ENVOY_PROXY_VALUE,
};
use crate::base::engine::{FieldEffect, Placement};
use crate::base::finding::{Conditions, Finding, condition, messages};
use crate::base::memo::Query;
use crate::base::origin::ancestor_reference;
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;

/// Query: validates an EnvoyProxy for the engine that will serve it.
///
/// `for_other_controller` is true if the class that refers to it was written for another vendor's controller. A field that
/// only the other engine supports (`FieldEffect::OtherEngine`) is then a warning, and not an error.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ProxyValidationOf {
    pub(crate) proxy: ObjectKey,
    pub(crate) for_other_controller: bool,
}

/// The result of validating an EnvoyProxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProxyValidation {
    /// The EnvoyProxy does not exist.
    Missing,
    /// Admission (the checks of the CRD's schema) rejected the EnvoyProxy.
    Rejected,
    /// Admission accepted the EnvoyProxy.
    Admitted {
        /// Why the EnvoyProxy cannot be used. Empty if it can.
        errors: Vec<Finding>,
        /// Fields that have no effect, or an unexpected one.
        notes: Vec<Finding>,
    },
}

impl Query for ProxyValidationOf {
    type Value = ProxyValidation;

    fn compute(&self, view: &View<'_>) -> ProxyValidation {
        let Some(proxy) = view.envoy_proxy(&self.proxy) else {
            let is_rejected = view.admission_error(&self.proxy).is_some();
            return if is_rejected { ProxyValidation::Rejected } else { ProxyValidation::Missing };
        };
        let effects = &view.engine().capabilities.envoy_proxy;

        let mut findings = Vec::new();
        for (field, path) in fields::configured(&proxy.spec) {
            let effect = effects.get(field).copied().unwrap_or(FieldEffect::NotYet);
            findings.extend(field_finding(effect, self.for_other_controller, path));
        }
        findings.extend(invalid_value_findings(&self.proxy, &proxy.spec));
        if matches!(effects.get("extraArgs"), Some(FieldEffect::Takes | FieldEffect::OfProcess)) {
            findings.extend(arguments::findings(&proxy.spec));
        }
        if view.engine().placement == Placement::Fleets {
            findings.extend(container_port_finding(&proxy.spec));
            findings.extend(arguments::concurrency(&proxy.spec));
        }
        findings.extend(bootstrap::findings(&proxy.spec, view.engine().capabilities.bootstrap));
        findings.extend(access_logs::findings(&proxy.spec, &view.engine().capabilities));
        findings.extend(collectors::header_findings(&proxy.spec));
        findings.extend(logging::findings(&proxy.spec, effects));
        findings.extend(upstream_tls::findings(&proxy.spec, &view.engine().capabilities));
        findings.extend(options::findings(&proxy.spec, &view.engine().capabilities));

        for (path, replacement) in fields::deprecated(&proxy.spec) {
            let message = format!("{path} is deprecated in favour of {replacement}");
            findings.push(Finding::new(&FIELD_DEPRECATED, path, message));
        }
        // The findings with the condition reason `InvalidParameters` are the errors.
        let (errors, notes) = findings
            .into_iter()
            .partition(|finding| finding.cause.reason == INVALID_ENVOY_PROXY_VALUE.reason);
        ProxyValidation::Admitted { errors, notes }
    }
}

/// The finding for a field that is set, if it does not simply take effect.
fn field_finding(effect: FieldEffect, for_other_controller: bool, path: FieldPath) -> Option<Finding> {
    let (cause, problem): (&'static Cause, _) = match effect {
        FieldEffect::Takes | FieldEffect::OfProcess => return None,
        FieldEffect::OtherEngine if for_other_controller => {
            (&FIELD_IGNORED_BY_ENGINE, "has no effect on this engine")
        }
        FieldEffect::OtherEngine => (&FIELD_NEEDS_OTHER_ENGINE, "is not supported by this engine"),
        FieldEffect::NotYet | FieldEffect::ForPolicies => (&FIELD_NOT_SUPPORTED_YET, "has no effect yet"),
        FieldEffect::ForFleets => {
            (&FIELD_NEEDS_DEDICATED_PROXY, "has no effect: this proxy serves all Gateways in one process")
        }
        FieldEffect::Always => (&FIELD_ALWAYS_IN_EFFECT, "makes no difference: this engine always does it"),
    };
    let message = format!("{path} {problem}");
    Some(Finding::new(cause, path, message))
}

/// Reports `useListenerPortAsContainerPort: false`, which asks to move privileged ports to higher ones inside the
/// container. Our containers always listen on the listeners' own ports, which needs no privileges there.
fn container_port_finding(spec: &EnvoyProxySpec) -> Option<Finding> {
    const FIELD: &str = "provider.kubernetes.useListenerPortAsContainerPort";
    let settings = spec.provider.as_ref()?.kubernetes.as_ref()?;
    if settings.use_listener_port_as_container_port != Some(false) {
        return None;
    }
    let message =
        format!("spec.{FIELD}: false has no effect: containers always listen on the ports of listeners");
    Some(Finding::new(&FIELD_ALWAYS_IN_EFFECT, FieldPath::of("spec").fields(FIELD), message))
}

/// Reports values that the CRD accepts but that are invalid.
fn invalid_value_findings(key: &ObjectKey, spec: &EnvoyProxySpec) -> Vec<Finding> {
    let mut findings = Vec::new();
    let path = FieldPath::of("spec");
    if let Some(RoutingType::Other(value)) = &spec.routing_type {
        let message = format!("spec.routingType must be Service or Endpoint, not {value:?}");
        findings.push(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path.field("routingType"), message));
    }

    let certificate = spec.backend_tls.as_ref().and_then(|tls| tls.client_certificate_ref.as_ref());
    if let Some(namespace) = certificate.and_then(|certificate| certificate.namespace.as_ref())
        && namespace.as_str() != &*key.namespace
    {
        let message = "spec.backendTLS.clientCertificateRef must be in the EnvoyProxy's own namespace";
        findings.push(Finding::new(
            &INVALID_ENVOY_PROXY_VALUE,
            path.fields("backendTLS.clientCertificateRef"),
            message,
        ));
    }
    findings
}

/// The status of an EnvoyProxy, with an entry for each managed GatewayClass and Gateway that uses it.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(proxy) = view.envoy_proxy(key) else { return Outcome::default() };
    let users = users(view, key);
    let generation = proxy.metadata.generation.unwrap_or(1);

    let mut ancestors = Vec::new();
    let mut findings = Vec::new();
    for user in &users {
        let validation = view
            .get(&ProxyValidationOf { proxy: key.clone(), for_other_controller: user.for_other_controller });
        let ProxyValidation::Admitted { errors, notes } = validation.as_ref() else { continue };
        if let Some(ancestor_ref) = user.reference.clone() {
            ancestors
                .push(EnvoyProxyAncestor { ancestor_ref, conditions: conditions(generation, errors, notes) });
        }
        findings.extend(errors.iter().chain(notes).cloned());
        findings.extend(class_only_field_finding(&proxy.spec, &user.key));
    }

    if users.is_empty() {
        findings.push(Finding::from_cause(&ENVOY_PROXY_UNUSED, FieldPath::ROOT));
    } else {
        findings.extend(process_wide_field_findings(view, key, &proxy.spec));
        // Backends are checked here and not in `ProxyValidationOf`, to avoid a cycle of queries: resolving a backend can
        // read the process-wide settings, and those depend on the validation.
        findings.extend(collectors::findings(view, key, &proxy.spec));
    }

    ancestors.extend(stale_ancestors(view, key, &users));
    let status =
        if ancestors.is_empty() { None } else { Some(Status::EnvoyProxy(EnvoyProxyStatus { ancestors })) };
    Outcome::new(key, status, &findings)
}

/// Warns if `user` is a Gateway, and the EnvoyProxy sets `mergeGateways`, which takes effect only on a GatewayClass.
fn class_only_field_finding(spec: &EnvoyProxySpec, user: &ObjectKey) -> Option<Finding> {
    if user.kind != Kind::Gateway || spec.merge_gateways != Some(true) {
        return None;
    }
    let message = format!("spec.mergeGateways has no effect on {user}: set it on the GatewayClass");
    Some(Finding::new(&FIELD_NEEDS_GATEWAY_CLASS, FieldPath::of("spec").field("mergeGateways"), message))
}

/// Whether an EnvoyProxy names the same collectors as the process's `config`, whose settings are equal to its own. A
/// reference without a namespace means another Service in each namespace.
///
/// `ProcessConfig` does not compare this. If it did, such Gateways would lose all their process-wide settings, and not
/// only the collectors of the later ones.
fn has_same_collectors(key: &ObjectKey, spec: &EnvoyProxySpec, config: &ProxyConfig) -> bool {
    let is_own_config = config.base.as_ref() == Some(key);
    spec.telemetry.is_none() || is_own_config || key.namespace == config.proxy.namespace
}

/// Warns that the EnvoyProxy's process-wide fields have no effect. That is so if one process serves several Gateways, and
/// they do not all have these settings, or if no Gateway uses the EnvoyProxy.
fn process_wide_field_findings(view: &View<'_>, key: &ObjectKey, spec: &EnvoyProxySpec) -> Vec<Finding> {
    let effects = &view.engine().capabilities.envoy_proxy;
    let mut process_wide = fields::configured(spec);
    process_wide.retain(|(field, _)| effects.get(field) == Some(&FieldEffect::OfProcess));
    if process_wide.is_empty() {
        return Vec::new();
    }

    let is_in_use = view.get(&ProxiesInUse).contains(key);
    if is_in_use
        && let Some(config) = view.get(&ProcessConfig).as_ref()
        && has_same_collectors(key, spec, config)
    {
        return Vec::new();
    }
    let reason = if is_in_use {
        "the Gateways of this process have different settings"
    } else {
        "no Gateway of this process uses this EnvoyProxy"
    };

    let finding = |(_, path): (&str, FieldPath)| {
        let message = format!("{path} has no effect: it is process-wide, and {reason}");
        Finding::new(&FIELD_NEEDS_DEDICATED_PROXY, path, message)
    };
    process_wide.into_iter().map(finding).collect()
}

/// Builds the conditions of one status entry: `Accepted`, and a warning if deprecated fields are set.
fn conditions(generation: i64, errors: &[Finding], notes: &[Finding]) -> Vec<Condition> {
    let mut conditions = Conditions::for_generation(generation);
    conditions.set_true_unless(condition::ACCEPTED, "Accepted", "the EnvoyProxy is in use", errors);
    let deprecated: Vec<&Finding> =
        notes.iter().filter(|finding| finding.cause == &FIELD_DEPRECATED).collect();
    if !deprecated.is_empty() {
        let message = messages(deprecated.iter().copied());
        conditions.set_true(condition::WARNING, FIELD_DEPRECATED.reason, message);
    }
    conditions.finish()
}

/// The status of an EnvoyProxy that admission rejected.
pub(crate) fn rejected_status(
    view: &View<'_>,
    key: &ObjectKey,
    conditions: &[Condition],
) -> EnvoyProxyStatus {
    let references = users(view, key).into_iter().filter_map(|user| user.reference);
    let ancestors = references
        .map(|ancestor_ref| EnvoyProxyAncestor { ancestor_ref, conditions: conditions.to_vec() })
        .collect();
    EnvoyProxyStatus { ancestors }
}

/// A managed GatewayClass or Gateway that refers to an EnvoyProxy.
struct ProxyUser {
    key: ObjectKey,
    /// How the EnvoyProxy's status names this user.
    reference: Option<ParentRef>,
    /// Whether the class (or the Gateway's class) was written for another controller.
    for_other_controller: bool,
}

/// The managed GatewayClasses and Gateways that refer to an EnvoyProxy.
fn users(view: &View<'_>, proxy: &ObjectKey) -> Vec<ProxyUser> {
    let mut users = Vec::new();
    for key in view.referring(Kind::GatewayClass, proxy) {
        let Some(class) = view.gateway_class(&key) else { continue };
        if is_managed(view, &class) {
            let for_other_controller = is_for_other_controller(view, &class);
            users.push(ProxyUser { reference: ancestor_reference(&key), key, for_other_controller });
        }
    }

    for key in view.referring(Kind::Gateway, proxy) {
        let Some(gateway) = view.gateway(&key) else { continue };
        if !has_parameters_ref(&gateway) {
            continue;
        }
        let class = view.get(&Class { name: gateway.spec.gateway_class_name.shared() });
        if let Some(managed_class) = class.as_ref() {
            let for_other_controller = managed_class.for_other_controller;
            users.push(ProxyUser { reference: ancestor_reference(&key), key, for_other_controller });
        }
    }
    users
}

fn is_managed(view: &View<'_>, class: &GatewayClass) -> bool {
    view.engine().owns(class.spec.controller_name.as_str())
}

fn has_parameters_ref(gateway: &Gateway) -> bool {
    gateway.spec.infrastructure.as_ref().is_some_and(|infrastructure| infrastructure.parameters_ref.is_some())
}

/// Returns status entries for the objects that no longer use the EnvoyProxy. They have no conditions, which tells the
/// status writer to remove them.
///
/// An entry does not say which controller wrote it. So if its GatewayClass or Gateway exists and we do not manage that, we
/// assume that the entry is another controller's, and leave it alone.
fn stale_ancestors(view: &View<'_>, proxy: &ObjectKey, users: &[ProxyUser]) -> Vec<EnvoyProxyAncestor> {
    let mut stale: Vec<ObjectKey> = Vec::new();
    for entry in view.ancestors(proxy) {
        let Some(mut ancestor) = entry.ancestor.clone() else { continue };
        if ancestor.kind == Kind::GatewayClass {
            // A GatewayClass has no namespace, whatever the entry says.
            ancestor = ObjectKey::new(ancestor.kind, "", &*ancestor.name);
        }
        let is_user = users.iter().any(|user| user.key == ancestor);
        if !is_user && !is_managed_elsewhere(view, &ancestor) {
            stale.push(ancestor);
        }
    }
    stale.dedup();
    let entry = |ancestor: &ObjectKey| {
        ancestor_reference(ancestor)
            .map(|ancestor_ref| EnvoyProxyAncestor { ancestor_ref, conditions: Vec::new() })
    };
    stale.iter().filter_map(entry).collect()
}

/// Whether the status entry for `ancestor` is not ours: `ancestor` exists and we do not manage it, or it is neither a
/// GatewayClass nor a Gateway.
fn is_managed_elsewhere(view: &View<'_>, ancestor: &ObjectKey) -> bool {
    match ancestor.kind {
        Kind::GatewayClass => view.gateway_class(ancestor).is_some_and(|class| !is_managed(view, &class)),
        Kind::Gateway => view.gateway(ancestor).is_some_and(|gateway| {
            view.get(&Class { name: gateway.spec.gateway_class_name.shared() }).is_none()
        }),
        _ => true,
    }
}
