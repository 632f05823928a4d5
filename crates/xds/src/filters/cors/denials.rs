//! Adds CORS headers to the denials of authentication and authorization filters, so that a web page can read why it was
//! denied. This is needed only for rules that forward to no backend, such as redirects and direct responses.
//!
//! Envoy applies a route's response header changes to a filter's local reply only if the route has a cluster. For a route
//! without a cluster, the changes are moved to a header mutation filter, which every response passes through.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::{
    HeaderMutation as Mutation, header_mutation::Action,
};
use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutationPerRoute, Mutations,
};
use envoy_types::pb::google::protobuf::Any;

use crate::filters::chain::SwitchedConfig;
use crate::filters::external_auth::header_mutation;
use crate::values::any;

/// The filter's name, which is also the key of its per-route configuration.
pub(super) const NAME: &str = "rule/answer";

/// The filter, which does nothing until a route configures it.
pub(super) fn filter() -> SwitchedConfig {
    header_mutation(Mutations::default())
}

/// The per-route configuration that removes and then adds these response headers.
pub(super) fn response_mutations(removed: Vec<String>, added: Vec<HeaderValueOption>) -> Any {
    let actions = removed.into_iter().map(Action::Remove).chain(added.into_iter().map(Action::Append));
    let response_mutations = actions.map(|action| Mutation { action: Some(action) }).collect();
    any(&HeaderMutationPerRoute { mutations: Some(Mutations { response_mutations, ..Mutations::default() }) })
}
