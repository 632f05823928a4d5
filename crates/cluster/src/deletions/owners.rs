//! Checks directly with the API server that a Gateway or GatewayClass no longer needs what we created for it. This is done
//! before every such deletion, because our cache may be outdated.
//!
//! A *fleet* is the proxy pods that we run, with their Service and other objects. Normally each of our Gateways has its own fleet.
//! If a GatewayClass *merges* its Gateways (`mergeGateways` in its EnvoyProxy), they share one fleet, which the class owns.
//!
//! The checks read only the few fields that they need, so they also work for objects that fail validation.

use std::sync::Arc;

use kube::Client;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::PARAMETERS_NAMESPACE;
use serde_json::Value;

use super::{Namespaces, text};
use crate::requests::{self, ApiError};

/// The class that a Gateway names, as the API server has it.
#[derive(Debug)]
pub(crate) enum LiveClass {
    /// The class names one of our controllers.
    Ours(Value),
    /// The class names another controller.
    Foreign(Value),
    /// No class has this name. That may be a typing error, or the class may be about to be created again, so the Gateway
    /// keeps its objects and addresses.
    Missing(String),
}

/// Reads the class of a Gateway. `controllers` are the `controllerName`s of our classes.
pub(crate) async fn class_of(
    client: &Client,
    gateway: &Value,
    controllers: &[Arc<str>],
) -> Result<LiveClass, ApiError> {
    let name = class_name(gateway);
    let class = requests::find(client, &ObjectKey::new(Kind::GatewayClass, "", name)).await?;
    Ok(match class {
        Some(class) => LiveClass::new(class, controllers),
        None => LiveClass::Missing(name.to_owned()),
    })
}

impl LiveClass {
    fn new(class: Value, controllers: &[Arc<str>]) -> LiveClass {
        let controller = text(&class, "/spec/controllerName");
        let is_ours = controllers.iter().any(|ours| **ours == *controller);
        if is_ours { Self::Ours(class) } else { Self::Foreign(class) }
    }

    /// Succeeds, with the reason for the log, if the class is another controller's.
    pub(crate) fn confirm_foreign(&self) -> Result<String, ApiError> {
        match self {
            Self::Foreign(class) => {
                let controller = text(class, "/spec/controllerName");
                Ok(format!("GatewayClass {} belongs to {controller}", name(class)))
            }
            Self::Ours(class) => Err(ApiError::Unconfirmed(format!("GatewayClass {} is ours", name(class)))),
            Self::Missing(name) => Err(ApiError::Unconfirmed(format!("GatewayClass {name} does not exist"))),
        }
    }
}

/// Succeeds, with the reason for the log, if this Gateway or GatewayClass should own no fleet of ours.
pub(super) async fn confirm_no_fleet(
    client: &Client,
    key: &ObjectKey,
    owner: &Value,
    controllers: &[Arc<str>],
    namespaces: &Namespaces,
) -> Result<String, ApiError> {
    let is_gateway = key.kind == Kind::Gateway;
    let class = if is_gateway {
        class_of(client, owner, controllers).await?
    } else {
        LiveClass::new(owner.clone(), controllers)
    };
    let LiveClass::Ours(class) = class else { return class.confirm_foreign() };

    let name = name(&class);
    // `None` means that we cannot tell whether the class merges. A Gateway then keeps its fleet, and the fleet of a class
    // may be deleted only if the class has no Gateway.
    let merges = merges_gateways(client, &class).await?;

    // A Gateway of ours has a fleet of its own, unless its class merges its Gateways.
    if is_gateway {
        return if merges == Some(true) {
            Ok(format!("GatewayClass {name} merges its Gateways into one fleet"))
        } else {
            Err(ApiError::Unconfirmed(format!("GatewayClass {name} is ours")))
        };
    }

    // The owner is a class of ours. Its fleet may be deleted if the class certainly does not merge its Gateways, or if it
    // certainly has no Gateway.
    if merges == Some(false) {
        return Ok(format!("GatewayClass {name} no longer merges its Gateways"));
    }
    let gateways = list_gateways(client, namespaces).await?;
    confirm_no_gateway_names_class(&gateways, name)?;
    confirm_no_gateway_lost_its_class(client, &gateways).await?;
    Ok(format!("GatewayClass {name} has no Gateway"))
}

/// Succeeds if no Gateway in these namespaces names the class.
pub(crate) async fn confirm_class_is_unused(
    client: &Client,
    wanted_class: &str,
    namespaces: &Namespaces,
) -> Result<(), ApiError> {
    confirm_no_gateway_names_class(&list_gateways(client, namespaces).await?, wanted_class)
}

fn confirm_no_gateway_names_class(gateways: &[Value], wanted_class: &str) -> Result<(), ApiError> {
    match gateways.iter().find(|gateway| class_name(gateway) == wanted_class) {
        Some(gateway) => Err(ApiError::Unconfirmed(format!("{} has this class", gateway_key(gateway)))),
        None => Ok(()),
    }
}

/// Fails if a Gateway has an address but names a class that does not exist.
///
/// Someone may have mistyped the class of that Gateway, which may have been the last Gateway of a shared fleet. Deleting the fleet
/// would then lose its address over a typing error.
async fn confirm_no_gateway_lost_its_class(client: &Client, gateways: &[Value]) -> Result<(), ApiError> {
    let classes = requests::list(client, Kind::GatewayClass, None).await?;
    let has_class = |gateway: &Value| classes.iter().any(|class| name(class) == class_name(gateway));
    let mut with_address = gateways.iter().filter(|gateway| gateway.pointer("/status/addresses/0").is_some());
    match with_address.find(|gateway| !has_class(gateway)) {
        Some(gateway) => {
            Err(ApiError::Unconfirmed(format!("the class of {} does not exist", gateway_key(gateway))))
        }
        None => Ok(()),
    }
}

/// Whether a class merges its Gateways. `None` if its `parametersRef` names something other than an existing EnvoyProxy.
async fn merges_gateways(client: &Client, class: &Value) -> Result<Option<bool>, ApiError> {
    let Some(parameters) = class.pointer("/spec/parametersRef") else { return Ok(Some(false)) };
    if Kind::of(text(parameters, "/group"), text(parameters, "/kind")) != Some(Kind::EnvoyProxy) {
        return Ok(None);
    }

    let namespace = parameters.get("namespace").and_then(Value::as_str).unwrap_or(PARAMETERS_NAMESPACE);
    let key = ObjectKey::new(Kind::EnvoyProxy, namespace, text(parameters, "/name"));
    let proxy = requests::find(client, &key).await?;
    Ok(proxy.map(|proxy| proxy.pointer("/spec/mergeGateways") == Some(&Value::Bool(true))))
}

async fn list_gateways(client: &Client, namespaces: &Namespaces) -> Result<Vec<Value>, ApiError> {
    let Some(namespaces) = namespaces else { return requests::list(client, Kind::Gateway, None).await };
    let mut gateways = Vec::new();
    for namespace in namespaces.iter() {
        gateways.extend(requests::list(client, Kind::Gateway, Some(namespace)).await?);
    }
    Ok(gateways)
}

fn name(object: &Value) -> &str {
    text(object, "/metadata/name")
}

fn class_name(gateway: &Value) -> &str {
    text(gateway, "/spec/gatewayClassName")
}

fn gateway_key(gateway: &Value) -> ObjectKey {
    ObjectKey::new(Kind::Gateway, text(gateway, "/metadata/namespace"), name(gateway))
}
