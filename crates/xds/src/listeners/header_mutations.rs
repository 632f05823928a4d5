//! Translates a listener's changes to headers into Envoy's header mutations. *Early* changes apply to a request before
//! routing, and *late* changes apply to a response after the route's own changes.
//!
//! A configured value goes through `redacting`, so that it never shows an `Authorization` header that the proxy has
//! injected, and so that its expansion has a bounded size.
//!
//! Other modules use the constructors at the end of this file too.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::HeaderMutation as Mutation;
use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::{Action, RemoveOnMatch};
use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use portcullis_model::{
    FormatString, HeaderMutation, HeaderMutations, HeaderName, HeaderWrite, HeaderWriteAction, StringMatch,
};

use crate::filters::credential::redacting;
use crate::routes::header_with_operators;
use crate::values::string_match;

/// Envoy stores these among a message's other headers, so a removal by pattern could hit them. Envoy cannot process a
/// message without them.
const PSEUDO_HEADERS: [&str; 6] = [":authority", ":method", ":path", ":protocol", ":scheme", ":status"];

/// The mutations in order, without those that would change `Host` or a pseudo-header.
pub(crate) fn actions(mutations: &HeaderMutations) -> Vec<Action> {
    let mut actions: Vec<Action> = mutations.ordered.iter().filter_map(ordered_action).collect();

    let additions = [
        (&mutations.add, HeaderAppendAction::AppendIfExistsOrAdd),
        (&mutations.set, HeaderAppendAction::OverwriteIfExistsOrAdd),
        (&mutations.add_if_absent, HeaderAppendAction::AddIfAbsent),
    ];
    for (headers, append_action) in additions {
        for (name, value) in headers {
            if is_mutable(name) {
                actions.push(addition(name, value, append_action));
            }
        }
    }

    actions.extend(mutations.remove.iter().filter(|name| is_mutable(name)).map(|name| remove(name.as_str())));
    actions.extend(mutations.remove_matching.iter().filter_map(remove_matching));
    actions
}

/// The action for one entry of an ordered list of mutations. `None` if it would change `Host` or a pseudo-header.
fn ordered_action(mutation: &HeaderMutation) -> Option<Action> {
    match mutation {
        HeaderMutation::Write(write) => is_mutable(&write.name).then(|| ordered_write(write)),
        HeaderMutation::Remove(name) => is_mutable(name).then(|| remove(name.as_str())),
        HeaderMutation::RemoveMatching(names) => remove_matching(names),
    }
}

/// The action that removes the headers whose names match. `None` if it would remove a pseudo-header.
fn remove_matching(names: &StringMatch) -> Option<Action> {
    if PSEUDO_HEADERS.iter().any(|name| names.matches(name.as_bytes())) {
        return None;
    }
    Some(Action::RemoveOnMatch(RemoveOnMatch { key_matcher: Some(string_match(names)) }))
}

fn ordered_write(write: &HeaderWrite) -> Action {
    let append_action = match write.action {
        HeaderWriteAction::Add => HeaderAppendAction::AppendIfExistsOrAdd,
        HeaderWriteAction::Set => HeaderAppendAction::OverwriteIfExistsOrAdd,
        HeaderWriteAction::AddIfAbsent => HeaderAppendAction::AddIfAbsent,
        HeaderWriteAction::SetIfExists => HeaderAppendAction::OverwriteIfExists,
    };
    Action::Append(HeaderValueOption {
        append_action: append_action.into(),
        keep_empty_value: write.keeps_empty,
        ..header_with_operators(write.name.as_str(), &redacting(&write.value))
    })
}

/// Whether a mutation may change this header. Envoy does not allow header mutations to change `Host`.
fn is_mutable(name: &HeaderName) -> bool {
    name.as_str() != "host"
}

/// The action that adds or sets a header. If the value has command operators that expand to nothing, no header is added. If
/// the configured value itself is empty, the header is added with that empty value.
fn addition(name: &HeaderName, value: &FormatString, append_action: HeaderAppendAction) -> Action {
    Action::Append(HeaderValueOption {
        append_action: append_action.into(),
        keep_empty_value: value.as_str().is_empty(),
        ..header_with_operators(name.as_str(), &redacting(value))
    })
}

/// Adds a header whose value may have command operators.
pub(super) fn add(name: &str, value: &str, append_action: HeaderAppendAction) -> Action {
    Action::Append(HeaderValueOption {
        append_action: append_action.into(),
        ..header_with_operators(name, value)
    })
}

/// Replaces a header with a value that may have command operators.
pub(crate) fn set(name: &str, value: &str) -> Action {
    Action::Append(header_with_operators(name, value))
}

pub(crate) fn remove(name: &str) -> Action {
    Action::Remove(name.to_owned())
}

/// Wraps actions as the list of mutations that Envoy's filters take.
pub(crate) fn list(actions: impl IntoIterator<Item = Action>) -> Vec<Mutation> {
    actions.into_iter().map(|action| Mutation { action: Some(action) }).collect()
}
