//! Gateways: whether they are ours, what they ask for, and which share addresses.

mod addresses;
mod client_certificate;
mod fleet;
mod governance;
mod groups;
mod status;

use portcullis_api::gateway::Gateway;
use portcullis_api::{FieldPath, ObjectKey};

use crate::age::Seniority;
use crate::causes::GATEWAY_PARAMETERS;
use crate::envoy_proxy::{self, Effective};
use crate::finding::Finding;
use crate::gateway_classes::{Class, OurClass};
use crate::listeners::{Decision, Decisions};
use crate::memo::Query;
use crate::namespaces::Allowed;
use crate::view::View;
pub(crate) use addresses::{Addresses, Binding, Bound};
pub(crate) use client_certificate::ClientCertificate;
pub(crate) use fleet::FleetOf;
pub use governance::Governance;
pub(crate) use governance::GovernanceOf;
pub(crate) use groups::{Group, GroupOf, Relation};
pub(crate) use status::{GatewayProgrammed, ProgrammedState, outcome};

/// A Gateway of ours, apart from its listeners. Nothing if it does not exist or its class is not ours.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct OurGateway {
    pub(crate) key: ObjectKey,
}

/// What does not change with every edit of the Gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Standing {
    pub(crate) class: OurClass,
    pub(crate) seniority: Seniority,
    /// Why its parameters refuse it.
    pub(crate) parameters: Option<Finding>,
}

impl Query for OurGateway {
    type Value = Option<Standing>;

    fn compute(&self, view: &View<'_>) -> Option<Standing> {
        let gateway = view.gateway(&self.key)?;
        let name = gateway.spec.gateway_class_name.shared();
        let class = (*view.get(&Class { name })).clone()?;
        let parameters = parameters(view, &self.key, &gateway, &class);
        Some(Standing { class, seniority: Seniority::of(&self.key, &gateway.metadata), parameters })
    }
}

/// What `infrastructure.parametersRef` comes to, by itself and with that of the class. Gateways that are merged have no
/// parameters of their own.
fn parameters(view: &View<'_>, key: &ObjectKey, gateway: &Gateway, class: &OurClass) -> Option<Finding> {
    let own = envoy_proxy::of_gateway(view, key, gateway, class.foreign);
    let path = FieldPath::of("spec").fields("infrastructure.parametersRef");
    if class.merges && own.proxy.is_some() {
        let message =
            format!("GatewayClass {} merges its Gateways, whose parameters are its own", class.name);
        return Some(Finding::new(&GATEWAY_PARAMETERS, path, message));
    }
    own.finding.or_else(|| {
        let effective = view.get(&Effective { gateway: key.clone() });
        let message = effective.as_ref().as_ref().err()?;
        Some(Finding::new(&GATEWAY_PARAMETERS, path, message.as_str()))
    })
}

impl Standing {
    pub(crate) fn parameters_refuse(&self) -> bool {
        self.parameters.as_ref().is_some_and(|finding| !finding.cause.reason.is_empty())
    }
}

/// Whether a Gateway's listeners are served wherever it has an address: it is ours, what it asks for can be had,
/// and a listener of its own is accepted. Only then its ListenerSets count.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct IsServed {
    pub(crate) gateway: ObjectKey,
}

impl Query for IsServed {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        is_eligible(view, &self.gateway)
            && view.get(&Decisions { owner: self.gateway.clone() }).contains(&Decision::Accepted)
    }
}

/// Whether a Gateway is ours and what it asks for beside listeners can be had. That it has an address is not
/// asked: one without is accepted and not programmed, and so are its ListenerSets.
pub(crate) fn is_eligible(view: &View<'_>, gateway: &ObjectKey) -> bool {
    let standing = view.get(&OurGateway { key: gateway.clone() });
    let ours = standing
        .as_ref()
        .as_ref()
        .is_some_and(|standing| !standing.parameters_refuse() && !standing.class.lacks_settings);
    ours && view.get(&Addresses { gateway: gateway.clone() }).unsupported.is_empty()
}

/// From where ListenerSets may attach to a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AllowedSets {
    pub(crate) gateway: ObjectKey,
}

impl Query for AllowedSets {
    type Value = Allowed;

    fn compute(&self, view: &View<'_>) -> Allowed {
        let gateway = view.gateway(&self.gateway);
        let allowed = gateway.as_ref().and_then(|gateway| gateway.spec.allowed_listeners.as_ref());
        allowed.map_or(Allowed::None, |allowed| {
            let namespaces = &allowed.namespaces;
            Allowed::read(&namespaces.from, namespaces.selector.as_ref(), &self.gateway.namespace)
        })
    }
}
