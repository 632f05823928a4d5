//! Builds the authorization filter. An allow list of addresses is expressed as one `Allow` rule with client networks,
//! and the default action `Deny`.

use std::sync::Arc;

use ipnet::IpNet;
use portcullis_api::FieldPath;
use portcullis_model::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, ClientNetworks, Filter, GeoIpDatabases,
};

use crate::base::validator::Validator;

/// Builds a filter in which the first rule that matches decides. `geo_ip` has the databases that rules about locations
/// need.
pub(crate) fn filter(
    rules: Vec<AuthorizationRule>,
    default_action: AuthorizationAction,
    geo_ip: GeoIpDatabases,
) -> Filter {
    Filter::Authorization(Arc::new(AuthorizationRules { rules, default_action, geo_ip }))
}

/// Parses the CIDRs of a rule. Returns `None` if any is invalid. Just skipping that CIDR would be unsafe: a `Deny` rule
/// would then let its clients pass.
pub(crate) fn client_networks(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    cidrs: &[&str],
) -> Option<ClientNetworks> {
    let networks = validator.each(path, cidrs, |validator, path, text| match text.parse::<IpNet>() {
        Ok(network) => Some(network),
        Err(_) => validator.invalid(path, format_args!("{text:?} is not a CIDR")),
    });
    if networks.len() != cidrs.len() {
        return None;
    }
    Some(ClientNetworks::from(networks))
}
