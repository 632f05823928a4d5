//! The GatewayClasses that we manage, with their parameters.

use std::sync::Arc;

use portcullis_api::gateway_class::GatewayClass;
use portcullis_api::status::ControllerName;
use portcullis_api::{Kind, ObjectKey};

use super::parameters::class_parameters;
use crate::base::engine::Source;
use crate::base::memo::Query;
use crate::base::view::View;

/// Query: the settings that a class gives its Gateways. `None` if it does not exist or we do not manage it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Class {
    pub(crate) name: Arc<str>,
}

/// A GatewayClass that we manage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ManagedClass {
    pub(crate) controller: ControllerName,
    /// Whether the class was written for another controller. Parameters meant for that controller are then ignored.
    pub(crate) for_other_controller: bool,
    /// Whether its parameters are invalid.
    pub(crate) has_invalid_parameters: bool,
    /// Whether its parameters are invalid and there are no last good ones. The defaults might lack a security
    /// setting, so its Gateways serve nothing.
    pub(crate) lacks_settings: bool,
    pub(crate) name: Arc<str>,
    /// The EnvoyProxy that applies to its Gateways.
    pub(crate) parameters: Option<ObjectKey>,
    /// Whether its Gateways are merged (`mergeGateways`).
    pub(crate) merges_gateways: bool,
}

impl Query for Class {
    type Value = Option<ManagedClass>;

    fn compute(&self, view: &View<'_>) -> Option<ManagedClass> {
        let class = view.gateway_class(&ObjectKey::new(Kind::GatewayClass, "", Arc::clone(&self.name)))?;
        let controller = class.spec.controller_name.clone();
        if !view.engine().owns(controller.as_str()) {
            return None;
        }
        let for_other_controller = is_for_other_controller(view, &class);
        let parameters = class_parameters(view, &class, for_other_controller);
        let proxy = parameters.proxy.as_ref().and_then(|proxy| view.envoy_proxy(proxy));
        let last_good = parameters.is_invalid().then(|| view.last_good_parameters(&self.name).cloned());
        let proxy = proxy.or_else(|| last_good.clone().flatten());
        Some(ManagedClass {
            lacks_settings: last_good == Some(None),
            controller,
            for_other_controller,
            has_invalid_parameters: parameters.is_invalid(),
            name: Arc::clone(&self.name),
            merges_gateways: proxy.is_some_and(|proxy| proxy.spec.merge_gateways == Some(true)),
            parameters: parameters.proxy,
        })
    }
}

/// Whether a class was written for another controller. We manage such classes only when reading files.
pub(crate) fn is_for_other_controller(view: &View<'_>, class: &GatewayClass) -> bool {
    view.engine().source == Source::Files
        && !class.spec.controller_name.as_str().starts_with("portcullis.dev/")
}
