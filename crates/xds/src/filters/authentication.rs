//! What authentication filters share: the header mutation filters around Envoy's own.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::HeaderMutation as Mutation;
use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::{Action, RemoveOnMatch};
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::Mutations;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::routes::matching::regex_escape;
use crate::values::{matcher, regex};

/// Removes a header that the backend trusts to come from the proxy, and those whose names differ from it in `_` and `-`. CGI and
/// similar interfaces (RFC 3875 §4.1.18) map both to the same variable.
pub(super) fn remove_trusted_header(name: &str) -> Action {
    let spellings = regex_escape(name).replace('_', "-").replace('-', "[-_]");
    Action::RemoveOnMatch(RemoveOnMatch {
        key_matcher: Some(matcher(MatchPattern::SafeRegex(regex(spellings)))),
    })
}

pub(super) fn request_mutations(actions: impl IntoIterator<Item = Action>) -> Mutations {
    let request_mutations = actions.into_iter().map(|action| Mutation { action: Some(action) }).collect();
    Mutations { request_mutations, ..Mutations::default() }
}
