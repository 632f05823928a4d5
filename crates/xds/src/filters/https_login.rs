//! Redirects a visitor to HTTPS in place of a login, if a trusted proxy says that the visitor came by `http://`.
//! Otherwise the visitor would send credentials to that proxy in plaintext.
//!
//! Whether an authentication filter asks for a login shows only in its response. So it is surrounded by other filters. A
//! *marker* filter after it records that the request has passed. A script before it sees the response on its way back.
//! If the marker has not run, that response is the authentication filter's own, and the script may replace it by the
//! redirect.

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
/// Filters run in the order of their names, and the names of `checks` begin with `{owner}/`. The added filters continue
/// that prefix with `-` or `~`, which sort before and after all letters and digits.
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
    // Browsers send `Sec-Fetch-Site` only to secure origins (Fetch Metadata §3). So a visitor who sends it is using HTTPS,
    // whatever the proxy says, and a redirect to HTTPS would loop.
    let is_secure_origin = header_matches("sec-fetch-site", r"\C*".to_owned());
    let says_http = both(header_equals_ignoring_case("x-forwarded-proto", "http"), negated(is_secure_origin));

    let client = &context.listener.client;
    if client.scheme.trusts_any_peer {
        return Some(says_http);
    }
    match &client.client_ip.source {
        // These sources trust no proxy, or in the case of `TrustedHeader` are only supported by the native proxy.
        ClientIpSource::Peer | ClientIpSource::TrustedHops(0) | ClientIpSource::TrustedHeader { .. } => None,
        ClientIpSource::TrustedCidrs(networks) if networks.is_empty() => None,
        ClientIpSource::TrustedHops(_) | ClientIpSource::Header { .. } => Some(says_http),
        // Envoy keeps `X-Forwarded-Proto` even from an untrusted peer, so the peer must be tested too. If a trusted peer has
        // named a client, Envoy reports that client's address, with port 0. Otherwise it reports the peer's own address,
        // which must then be in the trusted networks.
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
