//! Resolves the `parametersRef` of a GatewayClass or Gateway.

use portcullis_api::gateway::Gateway;
use portcullis_api::gateway_class::GatewayClass;
use portcullis_api::kind::ENVOY_GATEWAY;
use portcullis_api::spelling::nearest;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_store::PARAMETERS_NAMESPACE;

use super::outcome::{ProxyValidation, ProxyValidationOf};
use crate::base::causes::{
    CLASS_PARAMETERS_IGNORED, Cause, GATEWAY_PARAMETERS_IGNORED, INVALID_CLASS_PARAMETERS,
    INVALID_GATEWAY_PARAMETERS,
};
use crate::base::finding::{Finding, messages};
use crate::base::unwatched::absence;
use crate::base::view::View;

/// A resolved `parametersRef`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Parameters {
    /// The referenced EnvoyProxy, if it can be used.
    pub(crate) proxy: Option<ObjectKey>,
    /// Why the reference cannot be used, or that it has no effect.
    pub(crate) finding: Option<Finding>,
}

impl Parameters {
    /// Whether the reference makes the referring object invalid. A finding whose cause has an empty `reason` affects no status
    /// condition, and is only a note.
    pub(crate) fn is_invalid(&self) -> bool {
        self.finding.as_ref().is_some_and(|finding| !finding.cause.reason.is_empty())
    }
}

/// A `parametersRef`, with the causes to report on the referring object.
struct Reference<'a> {
    group: &'a str,
    kind: &'a str,
    namespace: &'a str,
    name: &'a str,
    path: FieldPath,
    /// Whether the class was written for another controller.
    for_other_controller: bool,
    /// The cause to report if the reference cannot be used.
    invalid_cause: &'static Cause,
    /// The cause to report if the reference names another controller's kind of parameters.
    ignored_cause: &'static Cause,
}

/// Resolves a GatewayClass's `parametersRef`. Its namespace defaults to `default`.
pub(crate) fn class_parameters(
    view: &View<'_>,
    class: &GatewayClass,
    for_other_controller: bool,
) -> Parameters {
    let Some(parameters) = &class.spec.parameters_ref else { return Parameters::default() };
    let namespace =
        parameters.namespace.as_ref().map_or(PARAMETERS_NAMESPACE, |namespace| namespace.as_str());
    resolve(
        view,
        &Reference {
            group: parameters.group.as_str(),
            kind: parameters.kind.as_str(),
            namespace,
            name: parameters.name.as_str(),
            path: FieldPath::of("spec").field("parametersRef"),
            for_other_controller,
            invalid_cause: &INVALID_CLASS_PARAMETERS,
            ignored_cause: &CLASS_PARAMETERS_IGNORED,
        },
    )
}

/// Resolves a Gateway's `parametersRef`, in the Gateway's namespace.
pub(crate) fn gateway_parameters(
    view: &View<'_>,
    key: &ObjectKey,
    gateway: &Gateway,
    for_other_controller: bool,
) -> Parameters {
    let infrastructure = gateway.spec.infrastructure.as_ref();
    let Some(parameters) = infrastructure.and_then(|infrastructure| infrastructure.parameters_ref.as_ref())
    else {
        return Parameters::default();
    };
    resolve(
        view,
        &Reference {
            group: parameters.group.as_str(),
            kind: parameters.kind.as_str(),
            namespace: &key.namespace,
            name: parameters.name.as_str(),
            path: FieldPath::of("spec").fields("infrastructure.parametersRef"),
            for_other_controller,
            invalid_cause: &INVALID_GATEWAY_PARAMETERS,
            ignored_cause: &GATEWAY_PARAMETERS_IGNORED,
        },
    )
}

/// Finds the EnvoyProxy that a reference names, or the reason why it cannot be used.
fn resolve(view: &View<'_>, reference: &Reference<'_>) -> Parameters {
    let Reference { group, kind, namespace, name, .. } = *reference;
    let unusable = |cause: &'static Cause, message: String| Parameters {
        proxy: None,
        finding: Some(Finding::new(cause, reference.path.clone(), message)),
    };

    if Kind::of(group, kind) != Some(Kind::EnvoyProxy) {
        // In a class that was written for another controller, parameters of an unknown kind are that controller's, and are
        // ignored. But a misspelt EnvoyProxy is always an error, because ignoring it would drop its security settings.
        let is_misspelt =
            group == ENVOY_GATEWAY || nearest(kind, [Kind::EnvoyProxy.as_str()].into_iter()).is_some();
        let cause = if reference.for_other_controller && !is_misspelt {
            reference.ignored_cause
        } else {
            reference.invalid_cause
        };
        return unusable(cause, format!("{kind} {name} is not a supported kind of parameters"));
    }

    let proxy = ObjectKey::new(Kind::EnvoyProxy, namespace, name);
    let validation = view.get(&ProxyValidationOf {
        proxy: proxy.clone(),
        for_other_controller: reference.for_other_controller,
    });
    match validation.as_ref() {
        ProxyValidation::Missing => unusable(
            reference.invalid_cause,
            format!("EnvoyProxy {namespace}/{name} {}", absence(view, &proxy)),
        ),
        ProxyValidation::Rejected => {
            unusable(reference.invalid_cause, format!("EnvoyProxy {namespace}/{name} is invalid"))
        }
        ProxyValidation::Admitted { errors, .. } if !errors.is_empty() => {
            let message = format!("EnvoyProxy {namespace}/{name}: {}", messages(errors));
            unusable(reference.invalid_cause, message)
        }
        ProxyValidation::Admitted { .. } => Parameters { proxy: Some(proxy), finding: None },
    }
}
