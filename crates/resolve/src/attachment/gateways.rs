//! Gateways: which ones we manage, and their addresses and parameters.

mod addresses;
mod client_certificate;
mod fleet;
mod fleet_settings;
mod groups;

use portcullis_api::gateway::Gateway;
use portcullis_api::{FieldPath, Kind, ObjectKey};

use crate::base::age::CreationOrder;
use crate::base::causes::INVALID_GATEWAY_PARAMETERS;
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::origin::namespace_or;
use crate::base::view::View;
use crate::references::envoy_proxy::{self, Class, ManagedClass, ProxyConfigOf};
use crate::references::namespaces::AllowedNamespaces;

pub(crate) use addresses::{AddressLocation, Addresses, BindState, BindStateOf};
pub(crate) use client_certificate::ClientCertificate;
pub(crate) use fleet::FleetOf;
pub use fleet_settings::FleetSettings;
pub(crate) use fleet_settings::FleetSettingsOf;
pub(crate) use groups::{Group, GroupOf, Relation};

/// Query: a managed Gateway, without its listeners. `None` if it does not exist or we do not manage its class.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ManagedGateway {
    pub(crate) key: ObjectKey,
}

/// The properties of a Gateway that most edits leave unchanged. Queries that read only these need not run again when,
/// for example, a listener is edited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GatewayInfo {
    pub(crate) class: ManagedClass,
    pub(crate) creation_order: CreationOrder,
    /// What is wrong with the Gateway's `infrastructure.parametersRef`, if anything.
    pub(crate) parameters_finding: Option<Finding>,
}

impl Query for ManagedGateway {
    type Value = Option<GatewayInfo>;

    fn compute(&self, view: &View<'_>) -> Option<GatewayInfo> {
        let gateway = view.gateway(&self.key)?;
        let name = gateway.spec.gateway_class_name.shared();
        let class = (*view.get(&Class { name })).clone()?;
        let parameters_finding = check_parameters(view, &self.key, &gateway, &class);
        Some(GatewayInfo {
            class,
            creation_order: CreationOrder::new(&self.key, &gateway.metadata),
            parameters_finding,
        })
    }
}

/// Returns what is wrong with the Gateway's `infrastructure.parametersRef`, if anything. It checks, in this order, that:
///
/// - the Gateway has no parameters of its own if its class merges its Gateways (`mergeGateways`),
/// - the parameters are valid by themselves,
/// - they are still valid when combined with the parameters of the class.
fn check_parameters(
    view: &View<'_>,
    key: &ObjectKey,
    gateway: &Gateway,
    class: &ManagedClass,
) -> Option<Finding> {
    let own_parameters = envoy_proxy::gateway_parameters(view, key, gateway, class.for_other_controller);
    let path = FieldPath::of("spec").fields("infrastructure.parametersRef");
    if class.merges_gateways && own_parameters.proxy.is_some() {
        let message = format!(
            "GatewayClass {} merges its Gateways, so they cannot have their own parameters",
            class.name
        );
        return Some(Finding::new(&INVALID_GATEWAY_PARAMETERS, path, message));
    }

    if own_parameters.finding.is_some() {
        return own_parameters.finding;
    }

    match &*view.get(&ProxyConfigOf { gateway: key.clone() }) {
        Ok(_) => None,
        Err(message) => Some(Finding::new(&INVALID_GATEWAY_PARAMETERS, path, message.as_str())),
    }
}

impl GatewayInfo {
    /// Whether the parameters make the Gateway invalid. Not every finding does: a cause with an empty `reason` changes no
    /// status condition, and is only a warning.
    pub(crate) fn has_invalid_parameters(&self) -> bool {
        self.parameters_finding.as_ref().is_some_and(|finding| !finding.cause.reason.is_empty())
    }
}

/// The Gateway to which the listeners of `owner` belong: `owner` itself if it is a Gateway, or the Gateway in a
/// ListenerSet's `parentRef`. `None` if the ListenerSet does not exist, or its parent is not a Gateway.
pub(crate) fn parent_of(view: &View<'_>, owner: &ObjectKey) -> Option<ObjectKey> {
    match owner.kind {
        Kind::Gateway => Some(owner.clone()),
        Kind::ListenerSet => {
            let set = view.listener_set(owner)?;
            let parent = &set.spec.parent_ref;
            let kind = Kind::of(parent.group.as_str(), parent.kind.as_str())?;
            if kind != Kind::Gateway {
                return None;
            }
            let namespace = namespace_or(parent.namespace.as_ref(), &owner.namespace);
            Some(ObjectKey::new(kind, namespace, parent.name.shared()))
        }
        _ => None,
    }
}

/// Whether a Gateway can be served: we manage it, its class has usable settings, and its parameters and address types
/// are valid.
///
/// The Gateway need not have an address. Without an address, the Gateway and its ListenerSets are accepted but not
/// programmed.
pub(crate) fn is_eligible(view: &View<'_>, gateway: &ObjectKey) -> bool {
    let info = view.get(&ManagedGateway { key: gateway.clone() });
    let Some(info) = info.as_ref() else { return false };
    if info.has_invalid_parameters() || info.class.lacks_settings {
        return false;
    }
    view.get(&Addresses { gateway: gateway.clone() }).unsupported.is_empty()
}

/// Query: the namespaces from which ListenerSets may attach to a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AllowedListenerSets {
    pub(crate) gateway: ObjectKey,
}

impl Query for AllowedListenerSets {
    type Value = AllowedNamespaces;

    fn compute(&self, view: &View<'_>) -> AllowedNamespaces {
        let Some(gateway) = view.gateway(&self.gateway) else { return AllowedNamespaces::None };
        let Some(allowed) = &gateway.spec.allowed_listeners else { return AllowedNamespaces::None };
        let namespaces = &allowed.namespaces;
        AllowedNamespaces::read(&namespaces.from, namespaces.selector.as_ref(), &self.gateway.namespace)
    }
}
