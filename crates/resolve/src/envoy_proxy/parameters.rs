//! What a `parametersRef` leads to.

use portcullis_api::gateway::Gateway;
use portcullis_api::gateway_class::GatewayClass;
use portcullis_api::kind::ENVOY_GATEWAY;
use portcullis_api::spelling::nearest;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_store::PARAMETERS_NAMESPACE;

use super::outcome::{Judged, Judgement};
use crate::causes::{
    CLASS_PARAMETERS, CLASS_PARAMETERS_IGNORED, Cause, GATEWAY_PARAMETERS, GATEWAY_PARAMETERS_IGNORED,
};
use crate::finding::{Finding, messages};
use crate::view::View;

/// What a `parametersRef` leads to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Parameters {
    /// The EnvoyProxy that governs.
    pub(crate) proxy: Option<ObjectKey>,
    /// Why the reference cannot be used, or that it has no effect.
    pub(crate) finding: Option<Finding>,
}

impl Parameters {
    /// Whether whoever has the reference is refused for it.
    pub(crate) fn refuse(&self) -> bool {
        self.finding.as_ref().is_some_and(|finding| !finding.cause.reason.is_empty())
    }
}

/// A reference, and what is said of it where it stands.
struct Reference<'a> {
    group: &'a str,
    kind: &'a str,
    namespace: &'a str,
    name: &'a str,
    path: FieldPath,
    /// Whether whoever has it was written for another controller.
    foreign: bool,
    refused: &'static Cause,
    ignored: &'static Cause,
}

/// What a GatewayClass refers to. Where the reference names no namespace, `default` is meant.
pub(crate) fn of_class(view: &View<'_>, class: &GatewayClass, foreign: bool) -> Parameters {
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
            foreign,
            refused: &CLASS_PARAMETERS,
            ignored: &CLASS_PARAMETERS_IGNORED,
        },
    )
}

/// What a Gateway refers to, in its own namespace.
pub(crate) fn of_gateway(view: &View<'_>, key: &ObjectKey, gateway: &Gateway, foreign: bool) -> Parameters {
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
            foreign,
            refused: &GATEWAY_PARAMETERS,
            ignored: &GATEWAY_PARAMETERS_IGNORED,
        },
    )
}

fn resolve(view: &View<'_>, reference: &Reference<'_>) -> Parameters {
    let Reference { group, kind, namespace, name, .. } = *reference;
    let unusable = |cause: &'static Cause, message: String| Parameters {
        proxy: None,
        finding: Some(Finding::new(cause, reference.path.clone(), message)),
    };
    if Kind::of(group, kind) != Some(Kind::EnvoyProxy) {
        // A misspelt EnvoyProxy is not another controller's kind: ignoring it would drop its protections.
        let is_misspelt =
            group == ENVOY_GATEWAY || nearest(kind, [Kind::EnvoyProxy.as_str()].into_iter()).is_some();
        let cause = if reference.foreign && !is_misspelt { reference.ignored } else { reference.refused };
        return unusable(cause, format!("{kind} {name} is not a kind of parameters"));
    }
    let proxy = ObjectKey::new(Kind::EnvoyProxy, namespace, name);
    let judged = view.get(&Judged { proxy: proxy.clone(), foreign: reference.foreign });
    match judged.as_ref() {
        Judgement::Missing => {
            unusable(reference.refused, format!("EnvoyProxy {namespace}/{name} does not exist"))
        }
        Judgement::Malformed => {
            unusable(reference.refused, format!("EnvoyProxy {namespace}/{name} is invalid"))
        }
        Judgement::Read { refusals, .. } if !refusals.is_empty() => {
            let message = format!("EnvoyProxy {namespace}/{name}: {}", messages(refusals));
            unusable(reference.refused, message)
        }
        Judgement::Read { .. } => Parameters { proxy: Some(proxy), finding: None },
    }
}
