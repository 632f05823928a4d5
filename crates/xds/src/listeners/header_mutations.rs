//! A listener's early request and late response header mutations.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::HeaderMutation as Mutation;
use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::{Action, RemoveOnMatch};
use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use portcullis_model::{FormatString, HeaderMutations, HeaderName, StringMatch};

use crate::filters::credential::redacting;
use crate::routes::header_with_operators;
use crate::values::string_match;

/// Envoy keeps these among the headers, and cannot process a message without them.
const PSEUDO_HEADERS: [&str; 6] = [":authority", ":method", ":path", ":protocol", ":scheme", ":status"];

/// The mutations in order, without those that would change `Host` or a pseudo-header.
pub(crate) fn actions(mutations: &HeaderMutations) -> Vec<Action> {
    let additions = [
        (&mutations.add, HeaderAppendAction::AppendIfExistsOrAdd),
        (&mutations.set, HeaderAppendAction::OverwriteIfExistsOrAdd),
        (&mutations.add_if_absent, HeaderAppendAction::AddIfAbsent),
    ];
    let additions = additions.into_iter().flat_map(|(headers, how)| {
        headers
            .iter()
            .filter(|(name, _)| is_mutable(name))
            .map(move |(name, value)| addition(name, value, how))
    });
    let removals = mutations.remove.iter().filter(|name| is_mutable(name)).map(|name| remove(name.as_str()));
    let spares_pseudo_headers =
        |names: &&StringMatch| !PSEUDO_HEADERS.iter().any(|name| names.matches(name.as_bytes()));
    let matching = mutations.remove_matching.iter().filter(spares_pseudo_headers);
    let matching =
        matching.map(|names| Action::RemoveOnMatch(RemoveOnMatch { key_matcher: Some(string_match(names)) }));
    additions.chain(removals).chain(matching).collect()
}

fn is_mutable(name: &HeaderName) -> bool {
    name.as_str() != "host"
}

/// A value whose operators expand to nothing adds no header, but a value that is written empty does.
fn addition(name: &HeaderName, value: &FormatString, how: HeaderAppendAction) -> Action {
    Action::Append(HeaderValueOption {
        append_action: how.into(),
        keep_empty_value: value.as_str().is_empty(),
        ..header_with_operators(name.as_str(), &redacting(value))
    })
}

/// Adds a header whose value may have command operators.
pub(super) fn add(name: &str, value: &str, how: HeaderAppendAction) -> Action {
    Action::Append(HeaderValueOption { append_action: how.into(), ..header_with_operators(name, value) })
}

/// Replaces a header with a value that may have command operators.
pub(crate) fn set(name: &str, value: &str) -> Action {
    Action::Append(header_with_operators(name, value))
}

pub(crate) fn remove(name: &str) -> Action {
    Action::Remove(name.to_owned())
}

pub(crate) fn list(actions: impl IntoIterator<Item = Action>) -> Vec<Mutation> {
    actions.into_iter().map(|action| Mutation { action: Some(action) }).collect()
}
