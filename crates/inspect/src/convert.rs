//! Converts Ingresses to Gateway API objects and policies.
//!
//! It starts from the rules that serving them would give, so annotations are parsed once. A host is converted whole or not at
//! all: if one protected path were left out, a broader route would take its requests.
//!
//! Read in this order: `source` (resolving the input), `hosts`, `paths` (keeping nginx's order), `rules`, `filters`,
//! `policies`, `backends`, `gateway`, `l4`.

mod backends;
mod filters;
mod gateway;
mod hosts;
mod l4;
mod output;
mod paths;
mod policies;
mod rules;
mod source;

use portcullis_api::ObjectKey;
use portcullis_controller_core::FatalError;

pub use self::output::Conversion;
use self::source::Source;
use crate::Offline;

/// What to convert.
#[derive(Clone, Debug)]
pub struct ConvertOptions {
    /// The name of the IngressClass.
    pub class: String,
    /// The Gateway of the routes, in place of the class's. It is written unless the input has it.
    pub gateway: Option<ObjectKey>,
    /// The class of a Gateway that is written.
    pub gateway_class: String,
    /// The ConfigMap of ingress-nginx, in place of the class's.
    pub config_map: Option<ObjectKey>,
    /// The ConfigMap of `--tcp-services-configmap`.
    pub tcp_services: Option<ObjectKey>,
    /// The ConfigMap of `--udp-services-configmap`.
    pub udp_services: Option<ObjectKey>,
}

impl ConvertOptions {
    /// The ConfigMaps that may be needed although no object refers to them.
    #[must_use]
    pub fn config_maps(&self) -> Vec<ObjectKey> {
        let main = self.config_map.clone().unwrap_or_else(source::usual_config_map);
        [main].into_iter().chain(self.tcp_services.clone()).chain(self.udp_services.clone()).collect()
    }
}

/// Converts the Ingresses of one class.
///
/// # Errors
/// If the input cannot be read whole, lacks a ConfigMap that is named, or has nothing to convert.
pub fn convert(input: &Offline, options: &ConvertOptions) -> Result<Conversion, FatalError> {
    let mut conversion = Conversion::default();
    let source = Source::resolve(input, options, &mut conversion)?;
    let l4_listeners = l4::convert(&source, options, &mut conversion)?;
    if source.ingresses().next().is_none() && l4_listeners.is_empty() {
        return Err(FatalError::new(format!("no Ingress has the class {:?}", options.class))
            .hint("name their class with --class"));
    }
    let parents = gateway::convert(&source, options, l4_listeners, &mut conversion);
    hosts::convert(&source, &parents, &mut conversion);
    Ok(conversion)
}
