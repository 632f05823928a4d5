//! Redirects a visitor to HTTPS in place of a login, if a trusted proxy says that the visitor came by `http://`.
//!
//! Only the response of a filter shows whether it asks for a login. So a script before the filter replaces that
//! response, unless a marker after the filter has recorded that the request passed it.

use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::Config as HeaderToMetadata;
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::config::{
    KeyValuePair, Rule as HeaderRule,
};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use portcullis_model::{ClientIpSource, FilterKind};

use super::authorization::predicate::{
    both, client_in, client_port_is, either, header_equals_ignoring_case, header_matches, negated,
};
use super::authorization::shadow;
use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use super::recompute;
use crate::routes::RuleContext;
use crate::values::any;

const SCRIPT: &str = include_str!("https_login.lua");
/// The name of the condition that the visitor came by `http://`.
const CONDITION: &str = "plaintext_visitor";
/// The script's namespace in the dynamic metadata.
const NAMESPACE: &str = "portcullis.https_login";
/// The key in that namespace that says whether the request is still being checked, or has passed.
const STEP: &str = "step";

/// Surrounds `checks`, which implement one filter of this `kind`, with the filters that replace its login challenge by
/// the redirect. Returns `checks` alone where no redirect can be needed.
///
/// The names of the added filters begin with `owner`. By `-` and `~`, they sort before and after all others that do.
pub(super) fn around(
    owner: &str,
    kind: FilterKind,
    checks: Vec<EnvoyFilter>,
    context: &RuleContext<'_>,
) -> Vec<EnvoyFilter> {
    if !kind.may_ask_for_login() || !context.tls || checks.is_empty() {
        return checks;
    }
    let Some(is_plaintext) = came_by_http(context) else { return checks };

    let results = shadow::NAMESPACE;
    let result_key = shadow::key(CONDITION);
    let source = format!(
        "local RESULTS, RESULT_KEY, NAMESPACE, STEP = '{results}', '{result_key}', '{NAMESPACE}', '{STEP}'\n{SCRIPT}"
    );

    let mut filters = vec![
        shadow::filter(&format!("{owner}/-https_login/{kind}/0-test"), CONDITION, is_plaintext, "true"),
        recompute::script(format!("{owner}/-https_login/{kind}/1-redirect"), &source, None),
    ];
    filters.extend(checks);
    filters.push(marker(format!("{owner}/~https_login/{kind}")));
    filters
}

/// True if a trusted proxy says that the visitor came by `http://`. `None` if the listener trusts no proxy.
fn came_by_http(context: &RuleContext<'_>) -> Option<Predicate> {
    // Browsers send this header only to secure origins (Fetch Metadata §3). The proxy is then wrong, and a redirect
    // would loop.
    let is_secure_origin = header_matches("sec-fetch-site", r"\C*".to_owned());
    let says_http = both(header_equals_ignoring_case("x-forwarded-proto", "http"), negated(is_secure_origin));

    let client = &context.listener.client;
    if client.scheme.trusts_any_peer {
        return Some(says_http);
    }
    match &client.client_ip.source {
        ClientIpSource::Peer | ClientIpSource::TrustedHops(0) | ClientIpSource::TrustedHeader { .. } => None,
        ClientIpSource::TrustedCidrs(networks) if networks.is_empty() => None,
        ClientIpSource::TrustedHops(_) | ClientIpSource::Header { .. } => Some(says_http),
        // Envoy keeps the header whoever the peer is, so the peer must be tested too. If a trusted peer has named a
        // client, the address has port 0. Otherwise the address is the peer's own.
        ClientIpSource::TrustedCidrs(networks) => {
            Some(both(says_http, either(client_port_is(0), client_in(networks))))
        }
    }
}

/// The filter that records that a request has passed the checks.
fn marker(name: String) -> EnvoyFilter {
    let entry = KeyValuePair {
        metadata_namespace: NAMESPACE.to_owned(),
        key: STEP.to_owned(),
        value: "passed".to_owned(),
        ..KeyValuePair::default()
    };
    // Every request has a method, so this rule always applies.
    let rule =
        HeaderRule { header: ":method".to_owned(), on_header_present: Some(entry), ..HeaderRule::default() };
    let enabled = HeaderToMetadata { request_rules: vec![rule], ..HeaderToMetadata::default() };
    let config = SwitchedConfig {
        config: any(&HeaderToMetadata::default()),
        per_route: Some(any(&enabled)),
        per_host: None,
    };
    EnvoyFilter { name, scope: Scope::VirtualHost, config }
}
