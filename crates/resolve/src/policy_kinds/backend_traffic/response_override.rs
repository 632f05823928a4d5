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

/// An inherited list refers to ConfigMaps in the namespace of the policy that it is written in.
pub(super) fn filter(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    combined: &CombinedSpec<'_>,
) -> Option<Filter> {
    let is_inherited = combined.own.1.spec.response_override.is_empty();
    let (author, _) = combined.parent.as_ref().filter(|_| is_inherited).unwrap_or(&combined.own);
    let rules = validator.each(path, &combined.spec.response_override, |validator, path, source| {
        rule(validator, path, &author.namespace, source)
    });
    (!rules.is_empty()).then_some(Filter::ResponseOverride(ResponseOverride { rules }))
}

fn rule(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    namespace: &Arc<str>,
    source: &api::ResponseOverride,
) -> Option<OverrideRule> {
    let api::ResponseMatch { status_codes, request_headers, response_headers } = &source.response_match;
    let statuses = validator.each(&path.fields("match.statusCodes"), status_codes, statuses);
    let request_headers = validator.each(&path.fields("match.requestHeaders"), request_headers, header);
    let headers = validator.each(&path.fields("match.responseHeaders"), response_headers, header);
    let action = match &source.redirect {
        Some(source) => OverrideAction::Redirect(redirect(validator, &path.field("redirect"), source)?),
        None => {
            let path = path.field("response");
            let response = validator.required(&path, source.response.as_ref())?;
            OverrideAction::Respond(custom_response(validator, &path, namespace, response))
        }
    };
    let source = match &source.source {
        None | Some(api::ResponseSource::All) => ResponseSource::All,
        Some(api::ResponseSource::Local) => ResponseSource::Local,
        Some(api::ResponseSource::Backend) => ResponseSource::Backend,
        Some(api::ResponseSource::Other(other)) => return validator.unknown(&path.field("source"), other),
    };
    Some(OverrideRule { statuses, headers, request_headers, source, action })
}

fn header(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::ResponseHeaderMatch,
) -> Option<(HeaderName, StringMatch)> {
    let name = validator.header_name(&path.field("name"), source.name.as_str())?;
    Some((name, validator.string_match(&path.field("value"), &source.value)?))
}

/// Removes the overrides that test a header into which the rule puts a credential or a token. Whether they match would
/// reveal it, byte by byte.
pub(super) fn hide_secret_headers(rule: &mut Rule) {
    let secret: Vec<String> = rule.secret_headers().map(str::to_owned).collect();
    let is_secret = |(name, _): &(HeaderName, StringMatch)| secret.iter().any(|it| it == name.as_str());
    for filter in &mut rule.filters {
        if let Filter::ResponseOverride(overrides) = filter {
            overrides.rules.retain(|one| !one.request_headers.iter().any(is_secret));
        }
    }
}

fn statuses(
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
    Some(validator.integer(&path, start, 0..=999)?..=validator.integer(&path, end, 0..=999)?)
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
    let full_path = full_path.and_then(|text| {
        let path = path.fields("path.replaceFullPath");
        ReplacementPath::new(text)
            .or_else(|| validator.invalid(&path, format_args!("{text:?} is not a valid path")))
    });
    Some(Redirect {
        scheme: source.scheme.as_ref().map(|scheme| scheme.as_str().into()),
        hostname: source.hostname.as_ref().and_then(|hostname| Hostname::new(hostname.as_str())),
        port: source.port.and_then(|port| validator.integer(&path.field("port"), port, 1..=u16::MAX)),
        path: full_path.map(PathRewrite::Full),
        status: source.status_code,
    })
}
