//! The directives of snippets, as filters and rules. Any other directive is an error, since it may protect.

use portcullis_api::ingress::snippet::{self, Directive};
use portcullis_model::{Action, AuthorizationAction, AuthorizationRule};

use super::access::address_rule;
use super::headers::{HeaderSettings, within_limit};
use super::paths::Location;
use super::reader::{AnnotationReader, Setting};
use super::responses::{is_url, respond};

/// The directives that neither route nor protect.
const HARMLESS: [&str; 24] = [
    "access_log",
    "chunked_transfer_encoding",
    "client_body_buffer_size",
    "client_body_timeout",
    "client_header_buffer_size",
    "client_header_timeout",
    "default_type",
    "error_log",
    "grpc_read_timeout",
    "grpc_send_timeout",
    "gzip",
    "gzip_types",
    "keepalive_timeout",
    "large_client_header_buffers",
    "log_not_found",
    "proxy_buffer_size",
    "proxy_buffering",
    "proxy_buffers",
    "proxy_busy_buffers_size",
    "proxy_cache_bypass",
    "proxy_http_version",
    "proxy_read_timeout",
    "proxy_send_timeout",
    "server_tokens",
];

/// Adds the directives of `configuration-snippet`. Returns the response of its `return`, if it has one.
pub(super) fn configuration(
    reader: &mut AnnotationReader<'_>,
    headers: &mut HeaderSettings,
    addresses: &mut Vec<AuthorizationRule>,
) -> Option<Action> {
    let at = &reader.get("configuration-snippet")?;
    let mut response = None;
    for directive in parse(reader, at, false)? {
        match *arguments(&directive) {
            ["proxy_set_header" | "grpc_set_header", name, value] => {
                headers.set_request(reader, at, name, value)?;
            }
            ["add_header", name, value] | ["add_header", name, value, "always"] => {
                headers.add_response(reader, at, name, value)?;
            }
            ["proxy_hide_header", name] => headers.set_response(reader, at, name, "")?,
            [name @ ("more_set_headers" | "more_clear_headers"), ref lines @ ..]
                if !lines.iter().any(|line| line.starts_with('-')) =>
            {
                for line in lines {
                    let (header, value) = line.split_once(':').unwrap_or((line, ""));
                    headers.set_response(
                        reader,
                        at,
                        header.trim(),
                        if name == "more_set_headers" { value.trim() } else { "" },
                    )?;
                }
            }
            [name @ ("allow" | "deny"), text] => {
                let action =
                    if name == "allow" { AuthorizationAction::Allow } else { AuthorizationAction::Deny };
                addresses.push(address_rule(reader, &Setting { text, path: at.path.clone() }, action)?);
                within_limit(reader, at, addresses.len())?;
            }
            ["return", ref rest @ ..] => response = response.or(Some(returned(reader, at, rest)?)),
            _ => other(reader, at, &directive)?,
        }
    }
    response
}

/// The locations of `server-snippet`, each with its response. `None` if it is invalid.
pub(super) fn server(reader: &mut AnnotationReader<'_>) -> Option<Vec<(Location, Action)>> {
    let mut locations = Vec::new();
    let Some(at) = &reader.get("server-snippet") else { return Some(locations) };
    for directive in parse(reader, at, false)? {
        match (directive.words.split_first(), &directive.block) {
            (Some((name, words)), Some(block)) if name == "location" => {
                let location =
                    Location::of_snippet(words).map_or_else(|error| reader.invalid(at, error), Some)?;
                locations.push((location, location_response(reader, at, block)?));
                within_limit(reader, at, locations.len())?;
            }
            _ => other(reader, at, &directive)?,
        }
    }
    Some(locations)
}

/// nginx runs `return` before `deny`, wherever it stands.
fn location_response(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    block: &[Directive],
) -> Option<Action> {
    let (mut response, mut denial) = (None, None);
    for directive in block {
        match *arguments(directive) {
            ["return", ref rest @ ..] => response = response.or(Some(returned(reader, at, rest)?)),
            ["deny", "all"] => denial = respond(reader, at, 403, None),
            _ => other(reader, at, directive)?,
        }
    }
    response.or(denial).or_else(|| reader.invalid(at, "a location needs return or deny all"))
}

/// The headers that `auth-snippet` sets.
pub(super) fn auth_headers(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    is_global: bool,
) -> Option<Vec<(String, String)>> {
    let mut headers = Vec::new();
    for directive in parse(reader, at, is_global)? {
        match *arguments(&directive) {
            ["proxy_set_header", name, value] => headers.push((name.to_owned(), value.to_owned())),
            _ => other(reader, at, &directive)?,
        }
    }
    Some(headers)
}

fn parse(reader: &mut AnnotationReader<'_>, at: &Setting<'_>, is_global: bool) -> Option<Vec<Directive>> {
    if !is_global && !reader.is_configured("allow-snippet-annotations", false) {
        return reader.invalid(at, "the class's ConfigMap does not set allow-snippet-annotations");
    }
    snippet::parse(at.text).map_or_else(|error| reader.invalid(at, error), Some)
}

/// The words of a directive without a block.
fn arguments(directive: &Directive) -> Vec<&str> {
    directive.words.iter().map(String::as_str).filter(|_| directive.block.is_none()).collect()
}

fn returned(reader: &mut AnnotationReader<'_>, at: &Setting<'_>, arguments: &[&str]) -> Option<Action> {
    let status =
        arguments.first().and_then(|text| text.parse().ok()).filter(|status| (200..600).contains(status));
    match (status, arguments) {
        (Some(status), [_] | [_, _]) => respond(reader, at, status, arguments.get(1).copied()),
        (None, [url]) if is_url(url) => respond(reader, at, 302, Some(url)),
        _ => reader.invalid(at, "return takes a status and a text, or a URL"),
    }
}

fn other(reader: &mut AnnotationReader<'_>, at: &Setting<'_>, directive: &Directive) -> Option<()> {
    let name = directive.words.first().map_or("", String::as_str);
    if directive.block.is_some() || !HARMLESS.contains(&name) {
        return reader.invalid(at, format_args!("this use of the directive {name:?} is not supported"));
    }
    reader.validator.partly_ignored(&at.path, format_args!("the directive {name} has no effect"));
    Some(())
}
