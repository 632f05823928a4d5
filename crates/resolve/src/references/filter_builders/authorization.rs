//! Authorization. An allow list is one `Allow` rule with client networks, and the default action `Deny`.

use std::sync::Arc;

use ipnet::IpNet;
use portcullis_api::FieldPath;
use portcullis_model::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, ClientNetworks, Filter, GeoIpDatabases,
};

use crate::base::validator::Validator;

/// The first rule that matches decides. `geo_ip` has the databases for the rules' locations, if they have any.
pub(crate) fn filter(
    rules: Vec<AuthorizationRule>,
    default_action: AuthorizationAction,
    geo_ip: GeoIpDatabases,
) -> Filter {
    Filter::Authorization(Arc::new(AuthorizationRules { rules, default_action, geo_ip }))
}

/// The networks of a rule. `None` if any CIDR is invalid, since a `Deny` rule without it would let its clients pass.
pub(crate) fn client_networks(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    cidrs: &[&str],
) -> Option<ClientNetworks> {
    let networks = validator.each(path, cidrs, |validator, path, text| {
        text.parse::<IpNet>().ok().or_else(|| validator.invalid(path, format_args!("{text:?} is not a CIDR")))
    });
    (networks.len() == cidrs.len()).then(|| ClientNetworks::from(networks))
}
