//! What authentication filters share: the header mutation filters around Envoy's own.
//!
//! `basic_auth` and `api_key_auth` cannot be switched off by a route. Where the route may change after the filters are created, they run for
//! every request of the virtual host. Each request is then given a *placeholder* credential in a private header. The filter's own
//! configuration accepts it, and the settings of a protected route do not.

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
    pub(super) kind: &'static str,
    /// Identifies the settings.
    pub(super) key: String,
    /// The filter's own configuration, which applies to routes without settings.
    pub(super) idle: Any,
    pub(super) settings: Any,
    /// The value of [`CREDENTIAL_HEADER`] that `idle` accepts where the route may change.
    pub(super) placeholder: &'static str,
    /// The header that replaces the placeholder on the rule's routes, if the settings cannot name a header to read.
    pub(super) credential_source: Option<&'static str>,
    /// The scheme that the filter expects in `Authorization`.
    pub(super) scheme: Option<&'static str>,
    /// A script that removes the credential from a request that has passed.
    pub(super) sanitizer: Option<String>,
    /// The header to which [`IDENTITY_HEADER`] is moved.
    pub(super) identity_header: Option<&'a HeaderName>,
}

impl Authentication<'_> {
    /// The filters. Their names sort in running order.
    pub(super) fn filters(self, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let filter = |step: &str, idle, settings| {
            EnvoyFilter::with_settings(&format!("{}/{step}", self.kind), &self.key, idle, settings, context)
        };
        let mutation = |step, always: Mutations, on_route: Mutations| {
            let idle = HeaderMutation { mutations: Some(always), ..HeaderMutation::default() };
            filter(step, any(&idle), any(&HeaderMutationPerRoute { mutations: Some(on_route) }))
        };
        let mut filters = vec![filter("1-check", self.idle, self.settings)];
        if let Some(scheme) = self.scheme {
            filters.push(mutation(
                "0-normalize",
                Mutations::default(),
                request_mutations([normalize_scheme(scheme)]),
            ));
        }
        if let Some(script) = self.sanitizer {
            filters.push(EnvoyFilter::script(
                &format!("{}/2-sanitize", self.kind),
                &self.key,
                script,
                context,
            ));
        }
        if let Some(name) = self.identity_header.map(HeaderName::as_str) {
            let moved = [remove_trusted_header(name), copy(IDENTITY_HEADER, name), remove(IDENTITY_HEADER)];
            filters.push(mutation("3-forward", Mutations::default(), request_mutations(moved)));
        }
        if !is_route_final(context) {
            let placeholder = Action::Append(header_with_operators(CREDENTIAL_HEADER, self.placeholder));
            let credential = self.credential_source.map(|source| copy(source, CREDENTIAL_HEADER));
            let credential = request_mutations([remove(CREDENTIAL_HEADER)].into_iter().chain(credential));
            filters.push(mutation("0-prepare", request_mutations([placeholder]), credential));
            let private_headers = request_mutations([CREDENTIAL_HEADER, IDENTITY_HEADER].map(remove));
            filters.push(mutation("4-clean", private_headers, Mutations::default()));
        }
        filters
    }
}

/// Removes a header that the backend trusts to come from the proxy, and those whose names differ from it in `_` and `-`. CGI and
/// similar interfaces (RFC 3875 §4.1.18) map both to the same variable.
pub(super) fn remove_trusted_header(name: &str) -> Action {
    let spellings = regex_escape(name).replace('_', "-").replace('-', "[-_]");
    Action::RemoveOnMatch(RemoveOnMatch {
        key_matcher: Some(matcher(MatchPattern::SafeRegex(regex(spellings)))),
    })
}

/// Gives a scheme in `Authorization` the only letter case that Envoy's filters accept (RFC 9110 §11.1 allows any).
pub(super) fn normalize_scheme(scheme: &str) -> Action {
    // An empty value changes nothing, and nor does a failed expression.
    let header = "request.headers['authorization']";
    let normalized = format!(r"re.extract({header}, '^(?i:{scheme}) (.*)', '{scheme} \\1')");
    let value = format!("%CEL({header}.startsWith('{scheme} ') ? '' : {normalized})%");
    Action::Append(header_with_operators("authorization", &value))
}

fn remove(name: &str) -> Action {
    Action::Remove(name.to_owned())
}

/// Has no effect if the source is absent.
fn copy(from: &str, to: &str) -> Action {
    Action::Append(header_with_operators(to, &format!("%REQ({from})%")))
}

pub(super) fn request_mutations(actions: impl IntoIterator<Item = Action>) -> Mutations {
    let request_mutations = actions.into_iter().map(|action| Mutation { action: Some(action) }).collect();
    Mutations { request_mutations, ..Mutations::default() }
}
