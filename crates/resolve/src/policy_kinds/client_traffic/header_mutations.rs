//! Converts a ClientTrafficPolicy's early request headers and late response headers.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::client_traffic_policy::headers as api;
use portcullis_api::envoy_proxy::telemetry::metrics::StringMatch as ApiStringMatch;
use portcullis_api::envoy_proxy::telemetry::sinks::SinkHeader;
use portcullis_model::{
    FormatString, HeaderMutation, HeaderMutations, HeaderName, HeaderWrite, HeaderWriteAction, StringMatch,
};

use crate::base::engine::Capability;
use crate::base::validator::Validator;

/// Headers that mutations leave alone, because routing depends on them.
const FIXED_HEADERS: [&str; 7] =
    ["host", ":authority", ":method", ":path", ":protocol", ":scheme", ":status"];

/// Converts `earlyRequestHeaders` or `lateResponseHeaders`.
pub(super) fn mutations(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::HeaderFilter,
) -> HeaderMutations {
    let api::HeaderFilter { mutations, set, add, add_if_absent, remove, remove_on_match } = source;
    HeaderMutations {
        ordered: validator.each(&path.field("mutations"), mutations, mutation),
        add: validator.each(&path.field("add"), add, header),
        set: validator.each(&path.field("set"), set, header),
        add_if_absent: validator.each(&path.field("addIfAbsent"), add_if_absent, header),
        remove: validator
            .each(&path.field("remove"), remove, |validator, path, name| removed_name(validator, path, name)),
        remove_matching: validator.each(&path.field("removeOnMatch"), remove_on_match, removed_name_matcher),
    }
}

/// Converts an entry of the ordered list `mutations`, which has one of `write`, `remove` and `removeOnMatch`.
fn mutation(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::HeaderMutation,
) -> Option<HeaderMutation> {
    if let Some(source) = &source.write {
        return write(validator, &path.field("write"), source).map(HeaderMutation::Write);
    }
    if let Some(name) = &source.remove {
        return removed_name(validator, &path.field("remove"), name).map(HeaderMutation::Remove);
    }
    let names = source.remove_on_match.as_ref()?;
    removed_name_matcher(validator, &path.field("removeOnMatch"), names).map(HeaderMutation::RemoveMatching)
}

fn write(validator: &mut Validator<'_>, path: &FieldPath, source: &api::HeaderWrite) -> Option<HeaderWrite> {
    let (name, value) = header(validator, &path.field("header"), &source.header)?;
    let action = match &source.action {
        api::HeaderWriteAction::Add => HeaderWriteAction::Add,
        api::HeaderWriteAction::Set => HeaderWriteAction::Set,
        api::HeaderWriteAction::AddIfAbsent => HeaderWriteAction::AddIfAbsent,
        api::HeaderWriteAction::SetIfExists => HeaderWriteAction::SetIfExists,
        api::HeaderWriteAction::Other(other) => return validator.unknown(&path.field("action"), other),
    };

    // Without `keepEmptyValue`, a header is sent empty only if the author wrote an empty value. A value with operators
    // that happen to expand to nothing is not sent.
    let keeps_empty = source.keep_empty_value.unwrap_or(value.as_str().is_empty());
    Some(HeaderWrite { name, value, action, keeps_empty })
}

/// The name and value of a header to write. `None`, with a finding, if it is invalid or cannot be changed.
fn header(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &SinkHeader,
) -> Option<(HeaderName, FormatString)> {
    let name = changeable_name(validator, path, source.name.as_str())?;
    validator.header(path, name, &source.value)
}

/// The name of a header to remove. `None`, with a finding, if it is invalid or is one of `FIXED_HEADERS`. A hop-by-hop or
/// framing header is returned, with a warning if the engine cannot remove it.
fn removed_name(validator: &mut Validator<'_>, path: &FieldPath, name: &str) -> Option<HeaderName> {
    let name = changeable_name(validator, path, name)?;
    let name = validator.header_name(path, name)?;
    if name.is_hop_by_hop_or_framing() && !validator.view.engine().has(Capability::HopByHopRemoval) {
        validator.ignored(path, format_args!("the native proxy manages {} itself", name.as_str()));
    }
    Some(name)
}

/// The condition on the names of headers to remove. It is invalid if it also matches one of the fixed headers.
fn removed_name_matcher(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &ApiStringMatch,
) -> Option<StringMatch> {
    let matcher = lower_case(validator.string_match(path, source)?);
    match FIXED_HEADERS.iter().find(|name| matcher.matches(name.as_bytes())) {
        Some(name) => {
            validator.invalid(path, format_args!("it also matches {name}, which cannot be removed"))
        }
        None => Some(matcher),
    }
}

/// The name, if the header may be changed. One of [`FIXED_HEADERS`] is reported, and gives `None`.
fn changeable_name<'n>(validator: &mut Validator<'_>, path: &FieldPath, name: &'n str) -> Option<&'n str> {
    if FIXED_HEADERS.iter().any(|fixed| fixed.eq_ignore_ascii_case(name)) {
        validator.ignored(path, format_args!("{name} cannot be changed here"));
        return None;
    }
    Some(name)
}

/// The condition with its text in lower case, because it will be compared with lower-case header names. A regular
/// expression stays as it is written.
fn lower_case(matcher: StringMatch) -> StringMatch {
    let lower = |text: Arc<str>| text.to_ascii_lowercase().into();
    match matcher {
        StringMatch::Exact(text) => StringMatch::Exact(lower(text)),
        StringMatch::Prefix(text) => StringMatch::Prefix(lower(text)),
        StringMatch::Suffix(text) => StringMatch::Suffix(lower(text)),
        StringMatch::Regex(pattern) => StringMatch::Regex(pattern),
    }
}
