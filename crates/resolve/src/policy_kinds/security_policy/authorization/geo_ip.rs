//! Converts `clientIPGeoLocations`, the authorization conditions on a client's location. It also checks what they need:
//! the listener must be able to find the client's address, and the Gateway's EnvoyProxy must have the GeoIP databases.

use portcullis_api::FieldPath;
use portcullis_api::security_policy::authorization::{AnonymousMatch, ClientIpGeoLocation};
use portcullis_model::{
    AuthorizationRule, ClientIpSource, ClientOptions, GeoCondition, GeoDatabase, GeoField, GeoIpDatabases,
    GeoLocation,
};

use crate::policy_kinds::conversion::PolicyContext;
use crate::references::envoy_proxy::geo_ip_databases;

/// The conditions of one entry of `clientIPGeoLocations`.
pub(super) fn location(source: &ClientIpGeoLocation) -> GeoLocation {
    let ClientIpGeoLocation { country, region, city, asn, isp, anonymous } = source;

    let values = [
        (GeoField::Country, country.as_ref().map(|code| code.as_str().into())),
        (GeoField::Region, region.as_ref().map(|code| code.as_str().into())),
        (GeoField::City, city.clone()),
        (GeoField::Asn, asn.map(|number| number.to_string().into())),
        (GeoField::Isp, isp.clone()),
    ];
    let mut conditions = Vec::new();
    for (field, value) in values {
        if let Some(value) = value {
            conditions.push(GeoCondition::Equals(field, value));
        }
    }

    if let Some(AnonymousMatch { is_anonymous, is_vpn, is_hosting, is_tor, is_proxy }) = *anonymous {
        let flags = [
            (GeoField::Anonymous, is_anonymous),
            (GeoField::Vpn, is_vpn),
            (GeoField::Hosting, is_hosting),
            (GeoField::Tor, is_tor),
            (GeoField::Proxy, is_proxy),
        ];
        for (field, flag) in flags {
            if let Some(flag) = flag {
                conditions.push(GeoCondition::Flag(field, flag));
            }
        }
    }

    conditions
}

/// The Gateway's GeoIP databases, which must have every field that the rules read. The result is empty if no Gateway
/// serves the policy, since there is nothing to check then.
pub(super) fn databases(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    rules: &[AuthorizationRule],
) -> Option<GeoIpDatabases> {
    let Some(gateway) = cx.gateway() else { return Some(GeoIpDatabases::new()) };
    let databases = geo_ip_databases(cx.view, gateway);

    if let Some(problem) = cx.client_options().as_deref().and_then(detection_problem) {
        return cx.invalid(path, format_args!("clientIPGeoLocations {problem}"));
    }

    let mut fields = rules.iter().flat_map(|rule| &rule.locations).flatten().map(GeoCondition::field);
    if let Some(missing) = fields.find(|field| field.source(&databases).is_none()) {
        let names: Vec<&str> = missing.databases().iter().copied().map(database_field_name).collect();
        let names = names.join(" or ");
        return cx
            .invalid(path, format_args!("clientIPGeoLocations needs {names} in the EnvoyProxy's geoIP"));
    }

    Some(databases)
}

/// Why a listener with these options cannot locate its clients, as the end of a sentence that begins
/// "clientIPGeoLocations". `None` if it can.
///
/// As in Envoy Gateway, a ClientTrafficPolicy must say explicitly how to find the client's address. Without that, behind
/// a load balancer, all clients would seem to be where the load balancer is.
fn detection_problem(options: &ClientOptions) -> Option<&'static str> {
    // The options alone cannot tell an explicit choice of the peer's address from the default. So we look at the record
    // of which fields the policy has set.
    let has_detection = options
        .effective_policy
        .as_ref()
        .is_some_and(|policy| policy.fields.iter().any(|field| field.path.starts_with("clientIPDetection.")));
    if !has_detection {
        return Some("needs a ClientTrafficPolicy with clientIPDetection");
    }
    if matches!(options.client_ip.source, ClientIpSource::TrustedCidrs(_)) {
        return Some("cannot be used with clientIPDetection.xForwardedFor.trustedCIDRs");
    }

    None
}

/// The field of an EnvoyProxy's `geoIP` that configures a database.
fn database_field_name(database: GeoDatabase) -> &'static str {
    match database {
        GeoDatabase::City => "cityDbSource",
        GeoDatabase::Country => "countryDbSource",
        GeoDatabase::Asn => "asnDbSource",
        GeoDatabase::Isp => "ispDbSource",
        GeoDatabase::AnonymousIp => "anonymousIpDbSource",
    }
}
