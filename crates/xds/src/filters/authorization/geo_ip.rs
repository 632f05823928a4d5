//! Conditions on the client's location. Envoy's `geoip` filter writes the fields of the client's database record to
//! request headers, which the `rbac` filter then matches.
//!
//! If the record lacks a field, the `geoip` filter leaves that header as the client sent it, which would let the client
//! forge its location. So the headers are removed before that filter runs. They are removed again before the request is
//! forwarded. The `geoip` filter has no per-route configuration, so it and both removals run for the whole virtual host.

use envoy_types::pb::envoy::extensions::filters::http::geoip::v3::Geoip;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{HeaderMutation, Mutations};
use envoy_types::pb::envoy::extensions::geoip_providers::common::v3::CommonGeoipProviderConfig;
use envoy_types::pb::envoy::extensions::geoip_providers::common::v3::common_geoip_provider_config::GeolocationFieldKeys;
use envoy_types::pb::envoy::extensions::geoip_providers::maxmind::v3::MaxMindConfig;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use portcullis_model::{GeoCondition, GeoDatabase, GeoField, GeoIpDatabases, GeoLocation};

use super::predicate::{all, any_of, header_equals, header_equals_ignoring_case, negated_if};
use crate::filters::chain::{EnvoyFilter, Scope, SwitchedConfig};
use crate::listeners::header_mutations;
use crate::names;
use crate::values::{any, extension};

/// The filters that run before and after the `rbac` filter. Empty if there are no databases.
///
/// The filters run in the order of the step numbers in their names. Step 2 is the `rbac` filter itself.
pub(super) fn filters(databases: &GeoIpDatabases) -> Vec<EnvoyFilter> {
    if databases.is_empty() {
        return Vec::new();
    }

    let removals = GeoField::ALL.map(|field| header_mutations::remove(&header(field)));
    let mutations = Mutations { request_mutations: header_mutations::list(removals), ..Mutations::default() };
    let removal = any(&HeaderMutation { mutations: Some(mutations), ..HeaderMutation::default() });

    let filters = [
        ("0/geoip-remove".to_owned(), removal.clone()),
        (format!("1/geoip/{}", names::digest(databases)), any(&lookup(databases))),
        ("3/remove".to_owned(), removal),
    ];

    let filter = |(name, config)| EnvoyFilter {
        name: format!("rule/authorization/{name}"),
        scope: Scope::VirtualHost,
        config: SwitchedConfig { config, per_route: None, per_host: None },
    };
    filters.map(filter).into()
}

/// The filter that looks up the client. It has no settings for `X-Forwarded-For`, so it takes the address that the
/// connection manager has detected.
fn lookup(databases: &GeoIpDatabases) -> Geoip {
    let path = |database| databases.get(&database).map_or_default(ToString::to_string);
    // A field that none of the databases has gets no header.
    let header_if_available =
        |field: GeoField| if field.source(databases).is_some() { header(field) } else { String::new() };
    let keys = GeolocationFieldKeys {
        country: header_if_available(GeoField::Country),
        region: header_if_available(GeoField::Region),
        city: header_if_available(GeoField::City),
        asn: header_if_available(GeoField::Asn),
        isp: header_if_available(GeoField::Isp),
        anon: header_if_available(GeoField::Anonymous),
        anon_vpn: header_if_available(GeoField::Vpn),
        anon_hosting: header_if_available(GeoField::Hosting),
        anon_tor: header_if_available(GeoField::Tor),
        anon_proxy: header_if_available(GeoField::Proxy),
        ..GeolocationFieldKeys::default()
    };

    let common =
        CommonGeoipProviderConfig { geo_field_keys: Some(keys), ..CommonGeoipProviderConfig::default() };
    let provider = MaxMindConfig {
        city_db_path: path(GeoDatabase::City),
        country_db_path: path(GeoDatabase::Country),
        asn_db_path: path(GeoDatabase::Asn),
        isp_db_path: path(GeoDatabase::Isp),
        anon_db_path: path(GeoDatabase::AnonymousIp),
        common_provider_config: Some(common),
    };
    Geoip { provider: Some(extension("envoy.geoip_providers.maxmind", &provider)), ..Geoip::default() }
}

/// A predicate for a client in one of these locations. `None` if there are none.
pub(super) fn is_in_any(locations: &[GeoLocation]) -> Option<Predicate> {
    any_of(locations.iter().filter_map(|location| all(location.iter().map(condition_predicate))))
}

/// A predicate for one condition on the client's record.
fn condition_predicate(condition: &GeoCondition) -> Predicate {
    match condition {
        GeoCondition::Equals(field, value) => header_equals_ignoring_case(&header(*field), value),
        GeoCondition::Flag(field, is_set) => negated_if(!is_set, header_equals(&header(*field), "true")),
    }
}

/// The private request header that holds a field of the client's record.
fn header(field: GeoField) -> String {
    format!("x-portcullis-geoip-{field:?}").to_ascii_lowercase()
}
