//! The headers that a replacement keeps. Envoy drops them all, and no filter sees its reply. So a script saves some by name in
//! filter state, from which the policy adds them again. Dynamic metadata would reach access log services.

use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use portcullis_model::{HeaderMutations, ResponseOverride};

use crate::routes::header_with_operators;

const SCRIPT: &str = include_str!("save_headers.lua");
const PREFIX: &str = "portcullis.replaced.";
const MAX_COOKIES: usize = 8;

/// Kept by both kinds of replacement, besides cookies.
const ALWAYS: [&str; 2] = ["retry-after", "www-authenticate"];
/// Not kept by a redirect, which needs a request header for each.
const WITHOUT_REDIRECT: [&str; 12] = [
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

/// The script that saves them. It must see a response before the `custom_response` filter does.
pub(super) fn script(config: &ResponseOverride) -> String {
    let matches_any = config.rules.iter().any(|rule| rule.statuses.is_empty());
    let ranges = config.rules.iter().flat_map(|rule| &rule.statuses).filter(|_| !matches_any);
    let lowest = ranges.clone().map(|range| *range.start()).min().unwrap_or(0);
    let highest = ranges.map(|range| *range.end()).max().unwrap_or(u16::MAX);
    let headers = [&ALWAYS[..], &WITHOUT_REDIRECT].concat().join(" ");
    format!(
        "local PREFIX, HEADERS = '{PREFIX}', '{headers}'\n\
         local MAX_COOKIES, LOWEST, HIGHEST = {MAX_COOKIES}, {lowest}, {highest}\n{SCRIPT}"
    )
}

/// The headers for a fixed response, except those that it sets itself.
pub(super) fn for_response(own: &HeaderMutations) -> impl Iterator<Item = HeaderValueOption> {
    let all = entries().chain(WITHOUT_REDIRECT.map(|name| (name, name.to_owned())));
    all.filter(|(name, _)| own.set.iter().all(|(other, _)| other.as_str() != *name))
        .map(|(name, key)| restored(name, &saved(&key)))
}

/// The request headers and the response headers for a redirect. Its second request does not have that filter state.
pub(super) fn for_redirect() -> (Vec<HeaderValueOption>, Vec<HeaderValueOption>) {
    let pair = |(name, key): (&str, String)| {
        let private = format!("x-portcullis-{key}");
        // Also when empty, to overwrite a client's.
        let request =
            HeaderValueOption { keep_empty_value: true, ..header_with_operators(&private, &saved(&key)) };
        (request, restored(name, &format!("%REQ({private})%")))
    };
    entries().map(pair).unzip()
}

/// Each header's name, and its key in the filter state.
fn entries() -> impl Iterator<Item = (&'static str, String)> {
    let cookies = (0..MAX_COOKIES).map(|index| ("set-cookie", format!("set-cookie-{index}")));
    ALWAYS.map(|name| (name, name.to_owned())).into_iter().chain(cookies)
}

fn saved(key: &str) -> String {
    format!("%FILTER_STATE({PREFIX}{key}:PLAIN)%")
}

/// Envoy skips it if the value is empty.
fn restored(name: &str, value: &str) -> HeaderValueOption {
    let mut header = header_with_operators(name, value);
    if name == "set-cookie" {
        header.set_append_action(HeaderAppendAction::AppendIfExistsOrAdd);
    }
    header
}
