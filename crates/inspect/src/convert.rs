//! Converts Ingresses to Gateway API objects and policies.
//!
//! The conversion does not parse annotations itself. It resolves the Ingresses as if to serve them, and translates the
//! resulting routing rules.
//!
//! A host is converted whole or not at all. If a path that requires authentication were left out, for example, a route
//! with a shorter prefix would serve that path without authentication.
//!
//! A *difference* is a change in behaviour that the report lists, and that does not stop the conversion.
//!
//! Read in this order: `source` (resolving the input), `gateway` and `l4`, `target` (what the output is applied to), `hosts`,
//! `listeners`, `certificates`, `paths` (keeping nginx's order), `rules`, `filters`, `policies`, `limits`, `backends`,
//! `assembly` (the objects of all hosts), `verification`.

mod assembly;
mod backends;
mod certificates;
mod filters;
mod gateway;
mod hosts;
mod l4;
mod limits;
mod listeners;
mod output;
mod paths;
mod policies;
mod rules;
mod source;
mod target;
mod verification;

use portcullis_api::ObjectKey;
use portcullis_controller_core::FatalError;

use self::assembly::Assembly;
use self::hosts::Plan;
pub use self::output::Conversion;
use self::output::Manifests;
use self::source::Source;
use self::target::Target;
use self::verification::Verifier;
use crate::Offline;

/// What to convert.
#[derive(Clone, Debug)]
pub struct ConvertOptions {
    /// The name of the IngressClass.
    pub class: String,
    /// The Gateway that the routes attach to, instead of the Gateway that the IngressClass names. If the input has no
    /// such Gateway, the conversion writes one.
    pub gateway: Option<ObjectKey>,
    /// The `gatewayClassName` of the Gateway, if the conversion writes one.
    pub gateway_class: String,
    /// The ConfigMap of ingress-nginx, instead of the one that the IngressClass names.
    pub config_map: Option<ObjectKey>,
    /// The ConfigMap that ingress-nginx's option `--tcp-services-configmap` names.
    pub tcp_services: Option<ObjectKey>,
    /// The ConfigMap that ingress-nginx's option `--udp-services-configmap` names.
    pub udp_services: Option<ObjectKey>,
}

impl ConvertOptions {
    /// The ConfigMaps of ingress-nginx that the input should include. They are listed here because there may be no
    /// object that refers to them.
    #[must_use]
    pub fn config_maps(&self) -> Vec<ObjectKey> {
        let main = self.config_map.clone().unwrap_or_else(source::default_config_map);
        let mut config_maps = vec![main];
        config_maps.extend(self.tcp_services.clone());
        config_maps.extend(self.udp_services.clone());
        config_maps
    }
}

/// Converts the Ingresses of one class.
///
/// # Errors
/// If the input cannot be read whole, lacks a ConfigMap that is named, or has nothing to convert. Also if the client
/// settings in ingress-nginx's ConfigMap, once applied to the Gateway, would weaken the access control of an existing
/// route.
pub fn convert(input: &Offline, options: &ConvertOptions) -> Result<Conversion, FatalError> {
    let mut conversion = Conversion::default();
    let source = Source::resolve(input, options, &mut conversion)?;
    let l4_listeners = l4::convert(&source, options, &mut conversion)?;
    if source.ingresses().next().is_none() && l4_listeners.is_empty() {
        return Err(FatalError::new(format!("no Ingress has the class {:?}", options.class))
            .hint("name their class with --class"));
    }

    gateway::convert(&source, options, l4_listeners, &mut conversion)?;
    let target = Target::new(&source, &conversion.objects)?;
    let mut plan = Plan::new(&source, &target);
    let manifests = verified_manifests(&source, &target, &mut plan);

    conversion.objects.by_key.extend(manifests.by_key);
    report_hosts(plan, &mut conversion);
    Ok(conversion)
}

/// Assembles the objects of all hosts, and verifies them. A host that fails is left out of `plan`, and the objects are
/// assembled again without it, until the remaining hosts pass.
fn verified_manifests(source: &Source<'_>, target: &Target, plan: &mut Plan) -> Manifests {
    let verifier = Verifier::new(target);
    loop {
        let assembly = Assembly::new(plan, &source.input.store);
        let faults = verifier.faults(plan, &assembly);
        if faults.is_empty() {
            return assembly.manifests;
        }

        for (host, reason) in faults {
            plan.hosts.insert(host, Err(reason));
        }
    }
}

/// Records in `conversion` the differences of each converted host, and the reason for each host that was left out.
fn report_hosts(plan: Plan, conversion: &mut Conversion) {
    for (host, result) in plan.hosts {
        match result {
            Ok(converted) => {
                conversion.converted_hosts += 1;
                for (ingress, difference) in converted.differences {
                    conversion.differs(ingress, difference);
                }
            }
            Err(reason) => {
                conversion.skipped.insert(format!("host {host}, so keep all of its Ingresses"), reason);
            }
        }
    }
}
