//! ingress-nginx's `$geoip2_` variables, such as `$geoip2_country_code`, which describe where a client is.
//!
//! The proxy looks up only the variables that are used. So `note_variables` collects them while templates are parsed,
//! and `take_directives` turns them into the directives that do the lookups. The databases are configured in the
//! Gateway's EnvoyProxy.

use std::sync::Arc;

use portcullis_api::ingress::ConfigKey;
use portcullis_model::GeoDatabase::{self, AnonymousIp, Asn, City, Country, Isp};
use portcullis_model::{Directive, GeoIpVariable, Template, TemplatePart};

use super::access::client_address_problem;
use super::reader::{AnnotationReader, Setting};
use crate::references::envoy_proxy::geo_ip_databases;

const PREFIX: &str = "geoip2_";

/// For each variable: its name without `PREFIX`, the databases that can provide it in order of preference, and the
/// field of the database record that holds its value.
///
/// Source: ingress-nginx's template, and the record formats of MaxMind's GeoIP2 databases.
const VARIABLES: [(&str, &[GeoDatabase], &str); 25] = [
    ("asn", &[Asn, Isp], "autonomous_system_number"),
    ("city", &[City], "city.names.en"),
    ("city_continent_code", &[City], "continent.code"),
    ("city_continent_name", &[City], "continent.names.en"),
    ("city_country_code", &[City], "country.iso_code"),
    ("city_country_name", &[City], "country.names.en"),
    ("continent_code", &[Country, City], "continent.code"),
    ("continent_name", &[Country, City], "continent.names.en"),
    ("country_code", &[Country, City], "country.iso_code"),
    ("country_name", &[Country, City], "country.names.en"),
    ("dma_code", &[City], "location.metro_code"),
    ("is_anon", &[AnonymousIp], "is_anonymous"),
    ("is_anonymous", &[AnonymousIp], "is_anonymous"),
    ("is_anonymous_vpn", &[AnonymousIp], "is_anonymous_vpn"),
    ("is_hosting_provider", &[AnonymousIp], "is_hosting_provider"),
    ("is_public_proxy", &[AnonymousIp], "is_public_proxy"),
    ("is_tor_exit_node", &[AnonymousIp], "is_tor_exit_node"),
    ("isp", &[Isp], "isp"),
    ("latitude", &[City], "location.latitude"),
    ("longitude", &[City], "location.longitude"),
    ("org", &[Asn, Isp], "autonomous_system_organization"),
    ("postal_code", &[City], "postal.code"),
    ("region_code", &[City], "subdivisions.0.iso_code"),
    ("region_name", &[City], "subdivisions.0.names.en"),
    ("time_zone", &[City], "location.time_zone"),
];

/// The databases that have a variable, in order of preference, and its field. `None` if `name` is no GeoIP variable.
fn databases_and_field(name: &str) -> Option<(&'static [GeoDatabase], &'static str)> {
    let name = name.strip_prefix(PREFIX)?;
    let &(_, databases, field) = VARIABLES.iter().find(|(variable, ..)| *variable == name)?;
    Some((databases, field))
}

pub(super) fn is_variable(name: &str) -> bool {
    databases_and_field(name).is_some()
}

/// Notes the GeoIP variables that `template`, from `setting`, reads, for [`take_directives`]. Returns `None` after
/// reporting a variable that cannot be set.
pub(super) fn note_variables(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    template: &Template,
) -> Option<()> {
    for part in &template.0 {
        if let TemplatePart::Variable(name) = part
            && let Some((kinds, field)) = databases_and_field(name)
            && !reader.geo_ip_variables.iter().any(|noted| noted.name == *name)
        {
            let database = database(reader, setting, name, kinds)?;
            reader.geo_ip_variables.push(GeoIpVariable {
                name: Arc::clone(name),
                database,
                field: field.into(),
            });
        }
    }
    Some(())
}

/// The first of the database `kinds` that the Gateway has, for the variable `name`. `None` after reporting why the
/// variable cannot be set.
fn database(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    name: &str,
    kinds: &[GeoDatabase],
) -> Option<Arc<str>> {
    if !reader.is_on_in_config(ConfigKey::UseGeoip2, false) {
        return reader.invalid(setting, format_args!("${name} needs use-geoip2 in the ConfigMap"));
    }

    // The lookup needs our own proxy, not Envoy, and it needs the client's real address.
    reader.require_native(setting)?;
    if let Some(problem) = client_address_problem(reader) {
        return reader.invalid(setting, problem);
    }

    let databases = geo_ip_databases(reader.validator.view, &reader.class.gateway);
    match kinds.iter().find_map(|kind| databases.get(kind)) {
        Some(database) => Some(Arc::clone(database)),
        None => reader.invalid(
            setting,
            format_args!("${name} needs its database in the geoIP of the Gateway's EnvoyProxy"),
        ),
    }
}

/// The directives that set the variables noted since the last call.
pub(super) fn take_directives(reader: &mut AnnotationReader<'_>) -> impl Iterator<Item = Directive> + use<> {
    std::mem::take(&mut reader.geo_ip_variables).into_iter().map(Directive::GeoIp)
}
