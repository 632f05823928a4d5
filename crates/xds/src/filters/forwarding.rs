//! A rule's [`Forwarding`]: its own settings for the `X-Forwarded-*` headers and the request ID.
//!
//! The Envoy listener replaces those headers before routing, when the rule is not known yet. But a rule may want to keep
//! the values that were received. So the listener first copies them to private headers, from which the rule's filter
//! restores the values that it needs.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::{Action, RemoveOnMatch};
use envoy_types::pb::envoy::config::route::v3::route_action::HostRewriteSpecifier;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation, HeaderMutationPerRoute, Mutations,
};
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::{ClientOptions, ForwardedHost, Forwarding, Rule};
use serde_json::json;

use super::chain::EnvoyFilter;
use crate::listeners::header_mutations::{list, remove, set};
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, matcher, regex};

const FORWARDED_HOST: &str = "x-forwarded-host";
const FORWARDED_PORT: &str = "x-forwarded-port";
const REQUEST_ID: &str = "x-request-id";

const RECEIVED_FOR: &str = "x-portcullis-received-for";
const RECEIVED_HOST: &str = "x-portcullis-received-host";
const RECEIVED_PORT: &str = "x-portcullis-received-port";
const RECEIVED_ID: &str = "x-portcullis-received-id";

/// The private headers that hold the copies. The route table removes them before a request is forwarded.
pub(crate) const COPIES: [&str; 4] = [RECEIVED_FOR, RECEIVED_HOST, RECEIVED_PORT, RECEIVED_ID];

/// The listener's mutations that copy the received headers. They must run before the listener changes those headers.
///
/// A client could send the private headers itself. Copying an absent header would leave the client's value in place, so
/// the private headers are removed first.
pub(crate) fn early_mutations(options: &ClientOptions) -> Vec<Action> {
    let mut actions = Vec::from(COPIES.map(remove));
    actions.push(copy("x-forwarded-for", RECEIVED_FOR));
    actions.push(copy(FORWARDED_HOST, RECEIVED_HOST));
    actions.push(copy(FORWARDED_PORT, RECEIVED_PORT));

    // If the listener has its own setting for request IDs, that setting decides, and a rule must not restore the ID.
    if options.headers.request_id.is_none() {
        actions.push(copy(REQUEST_ID, RECEIVED_ID));
    }
    actions
}

/// The filter that sets the forwarding headers, before a rule's other filters. `None` if the rule has no such settings.
pub(super) fn filter(rule: &Rule, context: &RuleContext<'_>) -> Option<EnvoyFilter> {
    let forwarding = rule.forwarding()?;
    let is_tls = context.listener.protocol.tls().is_some();

    let request_mutations = list(actions(forwarding, is_tls));
    let mutations = Some(Mutations { request_mutations, ..Mutations::default() });
    let settings = any(&HeaderMutationPerRoute { mutations });

    let key = names::digest(&json!([forwarding, is_tls]));
    Some(EnvoyFilter::with_settings("forwarding", &key, any(&HeaderMutation::default()), settings, context))
}

/// The router's setting that gives the backend the forwarded Host, if the rule asks for that.
pub(super) fn host_rewrite(rule: &Rule) -> Option<HostRewriteSpecifier> {
    let replaces_host = rule.forwarding()?.host == ForwardedHost::ReplacesHost;
    replaces_host.then(|| HostRewriteSpecifier::HostRewriteHeader(FORWARDED_HOST.to_owned()))
}

/// The changes to a request's headers that implement `forwarding`, in order.
fn actions(forwarding: Forwarding, is_tls: bool) -> Vec<Action> {
    // Headers with underscores in their names are removed, unless the rule keeps them. Even then, a client must not forge
    // `X-Original-Forwarded-For` or `-Host` by spelling it with underscores, which some backends read as hyphens.
    let removed_names = if forwarding.keeps_underscores {
        matcher(MatchPattern::SafeRegex(regex("x[-_]original[-_]forwarded[-_](?:for|host)".to_owned())))
    } else {
        matcher(MatchPattern::Contains("_".to_owned()))
    };
    let mut actions = vec![
        Action::RemoveOnMatch(RemoveOnMatch { key_matcher: Some(removed_names) }),
        copy(RECEIVED_ID, REQUEST_ID),
    ];

    for (source, name) in
        [(RECEIVED_FOR, "x-original-forwarded-for"), (RECEIVED_HOST, "x-original-forwarded-host")]
    {
        actions.extend([remove(name), copy(source, name)]);
    }

    if forwarding.host != ForwardedHost::Ignored {
        let first_entry = format!(r"re.extract(request.headers['{RECEIVED_HOST}'], r'^([^, ]+)', r'\1')");
        actions.push(set(FORWARDED_HOST, &format!("%CEL({first_entry})%")));
    }

    if forwarding.uses_proxy_port {
        actions.push(set(FORWARDED_PORT, "%DOWNSTREAM_LOCAL_PORT%"));
    } else if forwarding.sets_port() {
        actions.push(set(FORWARDED_PORT, if is_tls { "443" } else { "80" }));
    }
    // A received port, if there is one, overrides the port that was just set.
    if forwarding.keeps_port {
        actions.push(copy(RECEIVED_PORT, FORWARDED_PORT));
    }
    actions
}

/// Sets the header `destination` to the value of the header `source`. Changes nothing if `source` is absent.
fn copy(source: &str, destination: &str) -> Action {
    set(destination, &format!("%REQ({source})%"))
}
