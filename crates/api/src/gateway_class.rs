//! [`GatewayClass`].

use std::sync::Arc;

use serde_json::json;

use crate::{
    references::ObjectRef,
    resource::resource,
    schema::object,
    status::{Condition, ControllerName, MAX_CONDITIONS, pending_conditions},
};

/// The `controllerName` of GatewayClasses that the native data plane serves.
pub const NATIVE_CONTROLLER: &str = "portcullis.dev/gateway-controller";

/// The `controllerName` of GatewayClasses that Envoy serves.
pub const ENVOY_CONTROLLER: &str = "portcullis.dev/envoy-gateway-controller";

/// The custom controller name of this installation, or `None` if it uses the built-in names. `controllers` are the
/// `controllerName`s that the installation serves, with its own name first.
pub fn own_controller_name(controllers: &[Arc<str>]) -> Option<&Arc<str>> {
    controllers.first().filter(|name| ![NATIVE_CONTROLLER, ENVOY_CONTROLLER].contains(&&***name))
}

resource! {
    /// Which controller serves the Gateways of a class, and how.
    pub struct GatewayClass: GatewayClass {
        spec: GatewayClassSpec,
        status: GatewayClassStatus = json!({"conditions": pending_conditions(&["Accepted"])}),
    }
}

object! {
    /// The spec of a GatewayClass.
    #[derive(Eq)]
    pub struct GatewayClassSpec {
        /// The controller.
        pub controller_name as "controllerName": ControllerName,
        /// Implementation-specific parameters. The reference has a namespace only if their kind is namespaced.
        pub parameters_ref as "parametersRef": Option<ObjectRef> [.security_setting()],
        /// A human-readable description.
        pub description: Option<Arc<str>> [.max_length(64)],
    }
}

object! {
    /// The status of a GatewayClass.
    #[derive(Eq, Default)]
    pub struct GatewayClassStatus {
        /// The GatewayClass's conditions.
        pub conditions: Vec<Condition> [
            .max_items(MAX_CONDITIONS).unique_by(&["type"])
        ] = pending_conditions(&["Accepted"]),
        /// The supported features, in ascending order.
        pub supported_features as "supportedFeatures": Vec<SupportedFeature> [
            .max_items(64).unique_by(&["name"])
        ],
    }
}

object! {
    /// A feature that an implementation supports.
    #[derive(Eq, PartialOrd, Ord)]
    pub struct SupportedFeature {
        /// The feature's name in the conformance suite.
        pub name: Arc<str>,
    }
}
