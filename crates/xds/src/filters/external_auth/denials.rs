//! CORS on the refusals of rules that forward nothing, so that a page can read why it was refused.
//!
//! Envoy changes headers of a filter's answer as the route says only where the route leads to a cluster. For the others a filter
//! makes the changes, which every answer passes.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::{
    HeaderMutation as Mutation, header_mutation::Action,
};
use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::Mutations;
use envoy_types::pb::google::protobuf::Any;

use crate::filters::chain::SwitchedConfig;

/// The filter's name.
pub(crate) const NAME: &str = "rule/answer";

/// The filter, which changes nothing until a route says what.
pub(super) fn filter() -> SwitchedConfig {
    super::header_mutation(Mutations::default())
}

/// What has the filter remove headers of answers, and then add some.
pub(crate) fn response_mutations(removed: Vec<String>, added: Vec<HeaderValueOption>) -> Any {
    let actions = removed.into_iter().map(Action::Remove).chain(added.into_iter().map(Action::Append));
    let response_mutations = actions.map(|action| Mutation { action: Some(action) }).collect();
    super::header_mutation(Mutations { response_mutations, ..Mutations::default() }).on
}
