//! The filters that surround Envoy's `basic_auth` and `api_key_auth` filters, to prepare and clean up request headers.
//!
//! Envoy creates a request's filters for the route that matches first, but a filter may then move the request to another
//! route of the virtual host. Where that can happen, the authentication filter must be created for every request. A route
//! cannot switch `basic_auth` or `api_key_auth` off afterwards, so requests to unprotected routes need a way to pass.
//!
//! So each request is given a *placeholder* credential in a private header. The filter's own (*idle*) configuration
//! accepts the placeholder. A protected route overrides that configuration with its *settings*, which do not accept it.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::HeaderMutation as Mutation;
use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::{Action, RemoveOnMatch};
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation, HeaderMutationPerRoute, Mutations,
};
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::HeaderName;

use super::chain::{EnvoyFilter, is_route_final};
use crate::routes::matching::regex_escape;
use crate::routes::{RuleContext, header_with_operators};
use crate::values::{any, matcher, regex};

/// The private header that holds the placeholder.
pub(super) const CREDENTIAL_HEADER: &str = "x-portcullis-credential";
/// The private header in which Envoy's filter names the user or client.
pub(super) const IDENTITY_HEADER: &str = "x-portcullis-identity";

/// One of Envoy's authentication filters, and what surrounds it.
pub(super) struct Authentication<'a> {
    /// The name of Envoy's filter, such as `basic_auth`.
    pub(super) kind: &'static str,
    /// A digest that tells these settings from those of other rules.
    pub(super) key: String,
    /// The filter's own configuration, which applies to routes without settings.
    pub(super) idle: Any,
    /// The per-route configuration of the rule's routes.
    pub(super) settings: Any,
    /// The value of [`CREDENTIAL_HEADER`] that `idle` accepts where the route may change.
    pub(super) placeholder: &'static str,
    /// The header that holds the real credential, if the settings cannot tell Envoy's filter which header to read. On the
    /// rule's routes, its value is copied over the placeholder.
    pub(super) credential_source: Option<&'static str>,
    /// The scheme that the filter expects in `Authorization`.
    pub(super) scheme: Option<&'static str>,
    /// A script that removes the credential from a request that has passed.
    pub(super) sanitizer: Option<String>,
    /// The header in which the backend is told the authenticated user or client. [`IDENTITY_HEADER`] is moved to it.
    pub(super) identity_header: Option<&'a HeaderName>,
}

impl Authentication<'_> {
    /// Envoy's filter, and the filters before and after it. They run in the order of their names, which start with a step
    /// number, and not in the order of the returned list.
    pub(super) fn filters(self, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let step_filter = |step: &str, idle, settings| {
            EnvoyFilter::with_settings(&format!("{}/{step}", self.kind), &self.key, idle, settings, context)
        };
        // A header mutation filter, which applies `always` to every request, and `on_route` only on the rule's routes.
        let mutation_filter = |step, always: Mutations, on_route: Mutations| {
            let idle = HeaderMutation { mutations: Some(always), ..HeaderMutation::default() };
            step_filter(step, any(&idle), any(&HeaderMutationPerRoute { mutations: Some(on_route) }))
        };

        let mut filters = vec![step_filter("1-check", self.idle, self.settings)];
        if let Some(scheme) = self.scheme {
            let normalize = request_mutations([normalize_scheme(scheme)]);
            filters.push(mutation_filter("0-normalize", Mutations::default(), normalize));
        }
        if let Some(script) = self.sanitizer {
            let kind = format!("{}/2-sanitize", self.kind);
            filters.push(EnvoyFilter::script(&kind, &self.key, script, context));
        }
        if let Some(name) = self.identity_header.map(HeaderName::as_str) {
            let move_identity =
                [remove_trusted_header(name), copy(IDENTITY_HEADER, name), remove(IDENTITY_HEADER)];
            filters.push(mutation_filter(
                "3-forward",
                Mutations::default(),
                request_mutations(move_identity),
            ));
        }

        // If the route may change, every request gets the placeholder. On the rule's routes it is removed again, or
        // replaced by the real credential.
        if !is_route_final(context) {
            let add_placeholder = Action::Append(header_with_operators(CREDENTIAL_HEADER, self.placeholder));
            let mut replace_placeholder = vec![remove(CREDENTIAL_HEADER)];
            if let Some(source) = self.credential_source {
                replace_placeholder.push(copy(source, CREDENTIAL_HEADER));
            }
            filters.push(mutation_filter(
                "0-prepare",
                request_mutations([add_placeholder]),
                request_mutations(replace_placeholder),
            ));

            let remove_private_headers = request_mutations([CREDENTIAL_HEADER, IDENTITY_HEADER].map(remove));
            filters.push(mutation_filter("4-clean", remove_private_headers, Mutations::default()));
        }
        filters
    }
}

/// Removes a header that the backend trusts to come from the proxy, so that a client cannot forge it. Also removes the
/// headers whose names differ only by `_` in place of `-` or the reverse, because CGI and similar interfaces
/// (RFC 3875 §4.1.18) map all these names to the same variable.
pub(super) fn remove_trusted_header(name: &str) -> Action {
    let spellings = regex_escape(name).replace('_', "-").replace('-', "[-_]");
    Action::RemoveOnMatch(RemoveOnMatch {
        key_matcher: Some(matcher(MatchPattern::SafeRegex(regex(spellings)))),
    })
}

/// Rewrites the scheme in `Authorization` to the letter case of `scheme`. RFC 9110 §11.1 allows any case, but Envoy's
/// filters accept only one.
pub(super) fn normalize_scheme(scheme: &str) -> Action {
    // The header stays as it is if the expression gives an empty value, or fails because the scheme is another one.
    let header = "request.headers['authorization']";
    let normalized = format!(r"re.extract({header}, '^(?i:{scheme}) (.*)', '{scheme} \\1')");
    let value = format!("%CEL({header}.startsWith('{scheme} ') ? '' : {normalized})%");
    Action::Append(header_with_operators("authorization", &value))
}

fn remove(name: &str) -> Action {
    Action::Remove(name.to_owned())
}

/// Sets the request header `to` to the value of `from`. Has no effect if `from` is absent.
fn copy(from: &str, to: &str) -> Action {
    Action::Append(header_with_operators(to, &format!("%REQ({from})%")))
}

pub(super) fn request_mutations(actions: impl IntoIterator<Item = Action>) -> Mutations {
    let request_mutations = actions.into_iter().map(|action| Mutation { action: Some(action) }).collect();
    Mutations { request_mutations, ..Mutations::default() }
}
