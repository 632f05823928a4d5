//! Converts a BackendTrafficPolicy's `responseOverride`, which replaces responses, for example with error pages.

use std::ops::RangeInclusive;
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::backend_traffic_policy::response_override::{self as api, StatusMatchType};
use portcullis_api::http_filter::Scheme;
use portcullis_model::{
    Filter, HeaderName, Hostname, OverrideAction, OverrideRule, PathRewrite, Redirect, ReplacementPath,
    ResponseOverride, ResponseSource, Rule, StringMatch,
};

use super::combined_spec::CombinedSpec;
use crate::base::validator::Validator;
use crate::references::custom_response::custom_response;

/// The filter for `responseOverride`. `None` if it has no valid entry.
pub(super) fn filter(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    combined: &CombinedSpec<'_>,
) -> Option<Filter> {
    // The list comes either from the policy itself or, if it has none, from its parent. Its ConfigMaps must be looked up
    // in the namespace of whichever policy it comes from.
    let is_inherited = combined.own.spec().response_override.is_empty();
    let author = match &combined.parent {
        Some(parent) if is_inherited => parent.key,
        _ => combined.own.key,
    };

    let rules = validator.each(path, &combined.spec.response_override, |validator, path, source| {
        override_rule(validator, path, &author.namespace, source)
    });
    if rules.is_empty() { None } else { Some(Filter::ResponseOverride(ResponseOverride { rules })) }
}

/// Converts one entry. Its ConfigMaps are looked up in `namespace`.
fn override_rule(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    namespace: &Arc<str>,
    source: &api::ResponseOverride,
) -> Option<OverrideRule> {
    let api::ResponseMatch { status_codes, request_headers, response_headers } = &source.response_match;
    let statuses = validator.each(&path.fields("match.statusCodes"), status_codes, status_range);
    let request_headers =
        validator.each(&path.fields("match.requestHeaders"), request_headers, header_condition);
    let headers = validator.each(&path.fields("match.responseHeaders"), response_headers, header_condition);

    let action = if let Some(target) = &source.redirect {
        OverrideAction::Redirect(redirect(validator, &path.field("redirect"), target)?)
    } else {
        let path = path.field("response");
        let response = validator.required(&path, source.response.as_ref())?;
        OverrideAction::Respond(custom_response(validator, &path, namespace, response))
    };

    let response_source = match &source.source {
        None | Some(api::ResponseSource::All) => ResponseSource::All,
        Some(api::ResponseSource::Local) => ResponseSource::Local,
        Some(api::ResponseSource::Backend) => ResponseSource::Backend,
        Some(api::ResponseSource::Other(other)) => return validator.unknown(&path.field("source"), other),
    };
    Some(OverrideRule { statuses, headers, request_headers, source: response_source, action })
}

fn header_condition(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::ResponseHeaderMatch,
) -> Option<(HeaderName, StringMatch)> {
    let name = validator.header_name(&path.field("name"), source.name.as_str())?;
    Some((name, validator.string_match(&path.field("value"), &source.value)?))
}

/// Removes the overrides that test a request header into which the rule puts a credential or a token. The policy's author
/// could otherwise find out the secret byte by byte, by trying prefixes and seeing whether the override applies.
pub(super) fn hide_secret_headers(rule: &mut Rule) {
    let secret_headers: Vec<String> = rule.secret_headers().map(str::to_owned).collect();
    for filter in &mut rule.filters {
        if let Filter::ResponseOverride(overrides) = filter {
            overrides.rules.retain(|entry| !tests_any_header(entry, &secret_headers));
        }
    }
}

fn tests_any_header(entry: &OverrideRule, names: &[String]) -> bool {
    entry.request_headers.iter().any(|(tested, _)| names.iter().any(|name| name == tested.as_str()))
}

/// Converts a single status, or a range of them.
fn status_range(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::StatusCodeMatch,
) -> Option<RangeInclusive<u16>> {
    let (path, bounds) = match &source.match_type {
        StatusMatchType::Value => (path.field("value"), source.value.map(|value| (value, value))),
        StatusMatchType::Range => {
            (path.field("range"), source.range.as_ref().map(|range| (range.start, range.end)))
        }
        StatusMatchType::Other(other) => return validator.unknown(&path.field("type"), other),
    };

    let (start, end) = validator.required(&path, bounds)?;
    let first = validator.integer(&path, start, 0..=999)?;
    let last = validator.integer(&path, end, 0..=999)?;
    Some(first..=last)
}

fn redirect(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::CustomRedirect,
) -> Option<Redirect> {
    let full_path = source.path.as_ref().and_then(|path| path.replace_full_path.as_ref());
    if source.hostname.is_none() && full_path.is_none() {
        return validator.invalid(path, "it needs a hostname or a path, or it would repeat the request");
    }
    if let Some(Scheme::Other(other)) = &source.scheme {
        return validator.unknown(&path.field("scheme"), other);
    }

    let mut replacement = None;
    if let Some(text) = full_path {
        replacement = ReplacementPath::new(text);
        if replacement.is_none() {
            validator.invalid::<()>(
                &path.fields("path.replaceFullPath"),
                format_args!("{text:?} is not a valid path"),
            );
        }
    }

    Some(Redirect {
        scheme: source.scheme.as_ref().map(|scheme| scheme.as_str().into()),
        hostname: source.hostname.as_ref().and_then(|hostname| Hostname::new(hostname.as_str())),
        port: source.port.and_then(|port| validator.integer(&path.field("port"), port, 1..=u16::MAX)),
        path: replacement.map(PathRewrite::Full),
        status: source.status_code,
    })
}
