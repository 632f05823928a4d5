//! Converts a SecurityPolicy's settings to filters, with one module for each kind of filter. Attachment, merging and
//! status are in [`policy_filters`](crate::assembly::policy_filters).
//!
//! In all these modules, a conversion that returns `None` has reported why. An optional setting that is absent gives
//! `None` too, without a report.

mod api_key_auth;
mod authorization;
mod basic_auth;
mod cors;
mod csrf;
mod discovery;
mod ext_auth;
mod jwt;
mod oidc;

use portcullis_api::security_policy::SecurityPolicySpec;
use portcullis_api::{FieldPath, Kind};
use portcullis_model::{Filter, L4Route};

use crate::policy_kinds::conversion::PolicyContext;

pub(crate) use ext_auth::{checks_as_forward_auth, fill_route_metadata};

/// The filters for HTTP and gRPC rules. The order in which they run is not decided here, but by the model's filter order.
pub(crate) fn filters(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    spec: &SecurityPolicySpec,
) -> Vec<Filter> {
    // This pattern, like those in the submodules, names every field. A new field then fails to compile until it is
    // handled, and so cannot silently go unenforced.
    let SecurityPolicySpec {
        merge_type: _,
        api_key_auth,
        authorization,
        basic_auth,
        cors,
        csrf,
        ext_auth,
        jwt,
        oidc,
        targets: _,
    } = spec;

    let mut filters = Vec::new();
    if let Some(source) = cors {
        filters.extend(cors::filter(cx, &path.field("cors"), source));
    }
    if let Some(source) = csrf {
        filters.extend(csrf::filter(cx, &path.field("csrf"), source));
    }
    if let Some(source) = ext_auth {
        filters.extend(ext_auth::filter(cx, &path.field("extAuth"), source));
    }
    if let Some(source) = api_key_auth {
        filters.extend(api_key_auth::filter(cx, &path.field("apiKeyAuth"), source));
    }
    if let Some(source) = basic_auth {
        filters.extend(basic_auth::filter(cx, &path.field("basicAuth"), source));
    }
    if let Some(source) = oidc {
        filters.extend(oidc::filter(cx, &path.field("oidc"), source, jwt.as_ref()));
    }
    if let Some(source) = jwt {
        filters.extend(jwt::filter(cx, &path.field("jwt"), source));
    }
    if let Some(source) = authorization {
        filters.extend(authorization::filter(cx, &path.field("authorization"), source, jwt.as_ref()));
    }

    filters
}

/// The authorization of a TLSRoute, TCPRoute or UDPRoute, if the policy has one.
pub(crate) fn l4_filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    spec: &SecurityPolicySpec,
    route_kind: Kind,
) -> Option<Filter> {
    authorization::l4_filter(cx, &path.field("authorization"), spec.authorization.as_ref()?, route_kind)
}

/// Gives a route the result of [`l4_filter`].
pub(crate) fn apply_to_l4(route: &mut L4Route, filter: &Filter) {
    authorization::apply_to_l4(route, filter);
}

/// Whether an authorization rule matches clients by GeoIP.
pub(crate) fn matches_locations(spec: &SecurityPolicySpec) -> bool {
    let Some(authorization) = &spec.authorization else { return false };

    authorization
        .rules
        .iter()
        .filter_map(|rule| rule.principal.as_ref())
        .any(|principal| !principal.client_ip_geo_locations.is_empty())
}
