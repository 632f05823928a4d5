//! The GatewayClasses that we manage, with their parameters.

use std::sync::Arc;

use portcullis_api::gateway_class::GatewayClass;
use portcullis_api::status::ControllerName;
use portcullis_api::{Kind, ObjectKey};

use super::parameters::class_parameters;
use crate::base::engine::Source;
use crate::base::memo::Query;
use crate::base::view::View;

/// Query: the settings that a GatewayClass gives its Gateways. `None` if the class does not exist or is not ours.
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
    /// Whether the class's parameters are invalid.
    pub(crate) has_invalid_parameters: bool,
    /// Whether the parameters are invalid, and no earlier valid ones are known. The class's Gateways then serve nothing. They
    /// do not fall back to defaults, because the parameters may have held a security setting.
    pub(crate) lacks_settings: bool,
    pub(crate) name: Arc<str>,
    /// The EnvoyProxy that applies to the class's Gateways.
    pub(crate) parameters: Option<ObjectKey>,
    /// Whether the class's Gateways are merged (`mergeGateways`).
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

        // While the parameters are invalid, the last valid ones stand in for them.
        let has_invalid_parameters = parameters.is_invalid();
        let last_good =
            if has_invalid_parameters { view.last_good_parameters(&self.name).cloned() } else { None };
        let lacks_settings = has_invalid_parameters && last_good.is_none();
        let proxy = proxy.or(last_good);

        Some(ManagedClass {
            lacks_settings,
            controller,
            for_other_controller,
            has_invalid_parameters,
            name: Arc::clone(&self.name),
            merges_gateways: proxy.is_some_and(|proxy| proxy.spec.merge_gateways == Some(true)),
            parameters: parameters.proxy,
        })
    }
}

/// Whether we manage a class only because objects come from files, where we manage every class: it names another vendor's
/// controller. In a cluster this is always false, even for a class that we have taken over from another controller.
pub(crate) fn is_for_other_controller(view: &View<'_>, class: &GatewayClass) -> bool {
    view.engine().source == Source::Files
        && !class.spec.controller_name.as_str().starts_with("portcullis.dev/")
}
