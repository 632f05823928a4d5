//! The headers that survive when a response override replaces a response.
//!
//! The replacement is either a fixed response, or the response to an internal *redirect* (a second request). Envoy drops
//! all headers of the original response, and no filter gets to see the replacement. So a script saves selected headers in
//! the filter state, and the override's policy adds them to the replacement from there.
//!
//! The dynamic metadata would be no safe place for these headers, because it is sent to access log services.

use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use portcullis_model::{HeaderMutations, ResponseOverride};

use crate::routes::header_with_operators;

const SCRIPT: &str = include_str!("save_headers.lua");
/// The prefix of the saved headers' keys in the filter state.
const PREFIX: &str = "portcullis.replaced.";
/// How many `Set-Cookie` headers are kept. Each has its own key.
const MAX_COOKIES: usize = 8;

/// The headers that both a fixed response and a redirect keep, besides cookies.
const ALWAYS_KEPT: [&str; 2] = ["retry-after", "www-authenticate"];
/// The headers that only a fixed response keeps. A redirect would need a private request header to carry each of them.
const KEPT_BY_FIXED_RESPONSE: [&str; 12] = [
    "access-control-allow-credentials",
    "access-control-allow-origin",
    "access-control-expose-headers",
    "allow",
    "cache-control",
    "location",
    "strict-transport-security",
    "vary",
    "x-ratelimit-limit",
    "x-ratelimit-remaining",
    "x-ratelimit-reset",
    "x-request-id",
];

/// The script that saves the headers. It must see a response before the `custom_response` filter does.
pub(super) fn script(config: &ResponseOverride) -> String {
    let (lowest, highest) = status_bounds(config);
    let headers = [&ALWAYS_KEPT[..], &KEPT_BY_FIXED_RESPONSE].concat().join(" ");
    format!(
        "local PREFIX, HEADERS = '{PREFIX}', '{headers}'\n\
         local MAX_COOKIES, LOWEST, HIGHEST = {MAX_COOKIES}, {lowest}, {highest}\n{SCRIPT}"
    )
}

/// The lowest and the highest status that may be overridden. The script skips all other responses.
fn status_bounds(config: &ResponseOverride) -> (u16, u16) {
    let matches_any_status = config.rules.iter().any(|rule| rule.statuses.is_empty());
    if matches_any_status {
        return (0, u16::MAX);
    }

    let ranges = config.rules.iter().flat_map(|rule| &rule.statuses);
    let lowest = ranges.clone().map(|range| *range.start()).min().unwrap_or(0);
    let highest = ranges.map(|range| *range.end()).max().unwrap_or(u16::MAX);
    (lowest, highest)
}

/// The saved headers that a fixed response gets, except those that its own `mutations` set.
pub(super) fn for_response(mutations: &HeaderMutations) -> impl Iterator<Item = HeaderValueOption> {
    let kept = always_kept().chain(KEPT_BY_FIXED_RESPONSE.map(|name| (name, name.to_owned())));
    kept.filter(|(name, _)| !sets_header(mutations, name))
        .map(|(name, key)| restored(name, &saved_value(&key)))
}

fn sets_header(mutations: &HeaderMutations, name: &str) -> bool {
    mutations.set.iter().any(|(set_name, _)| set_name.as_str() == name)
}

/// The request headers and the response headers that a redirect adds. The redirect's second request does not have the
/// first request's filter state. So each saved value travels in a private header of the second request, and is copied
/// from there to the response.
pub(super) fn for_redirect() -> (Vec<HeaderValueOption>, Vec<HeaderValueOption>) {
    let mut request_headers = Vec::new();
    let mut response_headers = Vec::new();
    for (name, key) in always_kept() {
        let carrier = format!("x-portcullis-{key}");
        // The private header is set even if it is empty, to overwrite one that the client sent.
        request_headers.push(HeaderValueOption {
            keep_empty_value: true,
            ..header_with_operators(&carrier, &saved_value(&key))
        });
        response_headers.push(restored(name, &format!("%REQ({carrier})%")));
    }
    (request_headers, response_headers)
}

/// The name of each header that every replacement keeps, and its key in the filter state.
fn always_kept() -> impl Iterator<Item = (&'static str, String)> {
    let cookies = (0..MAX_COOKIES).map(|index| ("set-cookie", format!("set-cookie-{index}")));
    ALWAYS_KEPT.map(|name| (name, name.to_owned())).into_iter().chain(cookies)
}

/// The command operator that expands to the value saved under `key`.
fn saved_value(key: &str) -> String {
    format!("%FILTER_STATE({PREFIX}{key}:PLAIN)%")
}

/// A response header that is added again. Envoy skips it if the value is empty. Cookies are appended, since there may
/// be several.
fn restored(name: &str, value: &str) -> HeaderValueOption {
    let mut header = header_with_operators(name, value);
    if name == "set-cookie" {
        header.set_append_action(HeaderAppendAction::AppendIfExistsOrAdd);
    }
    header
}
