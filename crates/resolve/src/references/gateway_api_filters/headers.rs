//! RequestHeaderModifier and ResponseHeaderModifier.

use std::net::Ipv6Addr;

use portcullis_api::http_filter::{HeaderModifier as ApiHeaderModifier, HttpHeader};
use portcullis_model::{Filter, HeaderModifier, HeaderName, HeaderValue};

use super::{Context, FilterDefinition, FilterError, ResolvedFilter, Scope};
use crate::base::causes::{INCOMPATIBLE_RULE_FILTERS, RULE_HEADER_NO_EFFECT};

pub(super) const REQUEST_FILTER: FilterDefinition<ApiHeaderModifier> = FilterDefinition {
    field: "requestHeaderModifier",
    scopes: &[Scope::Rule, Scope::Backend],
    resolve: |ctx, source| {
        let modifier = request_modifier(source)?;
        Ok(ResolvedFilter::Filter(Filter::RequestHeaders(without_hop_by_hop(ctx, modifier))))
    },
};

pub(super) const RESPONSE_FILTER: FilterDefinition<ApiHeaderModifier> = FilterDefinition {
    field: "responseHeaderModifier",
    scopes: &[Scope::Rule, Scope::Backend],
    resolve: |ctx, source| {
        let modifier = modifier(source)?;
        Ok(ResolvedFilter::Filter(Filter::ResponseHeaders(without_hop_by_hop(ctx, modifier))))
    },
};

/// Converts an `HTTPHeaderFilter`. A header may appear in only one of `set`, `add` and `remove`.
fn modifier(source: &ApiHeaderModifier) -> Result<HeaderModifier, FilterError> {
    let modifier = HeaderModifier {
        set: fields(&source.set)?,
        add: fields(&source.add)?,
        remove: source.remove.iter().map(|name| header_name(name)).collect::<Result<_, _>>()?,
    };
    match name_in_several_lists(&modifier) {
        Some(name) => Err(FilterError::Invalid(
            &INCOMPATIBLE_RULE_FILTERS,
            format!("header {} appears in more than one of set, add and remove", name.as_str()),
        )),
        None => Ok(modifier),
    }
}

/// Finds the first header that more than one of `set`, `add` and `remove` names.
fn name_in_several_lists(modifier: &HeaderModifier) -> Option<&HeaderName> {
    for (name, _) in &modifier.set {
        let is_added = modifier.add.iter().any(|(added, _)| added == name);
        if is_added || modifier.remove.contains(name) {
            return Some(name);
        }
    }
    modifier.add.iter().map(|(name, _)| name).find(|name| modifier.remove.contains(name))
}

/// Converts a request header modifier. `Host` can be set, as with URLRewrite.hostname, but not added or removed: a
/// request has exactly one (RFC 9112 §3.2), which is `:authority` in HTTP/2.
fn request_modifier(source: &ApiHeaderModifier) -> Result<HeaderModifier, FilterError> {
    let modifier = modifier(source)?;
    if modifier.add.iter().any(|(name, _)| is_host(name)) || modifier.remove.iter().any(is_host) {
        return Err(FilterError::invalid_value(
            "header Host can be set, but not added or removed".to_owned(),
        ));
    }
    match modifier.set.iter().find(|(name, _)| is_host(name)) {
        Some((_, host)) if !is_valid_host(host.as_bytes()) => {
            Err(FilterError::invalid_value(format!("the value of header Host is not a valid host: {host:?}")))
        }
        _ => Ok(modifier),
    }
}

/// Removes hop-by-hop and framing headers, which no filter can change, with a warning for each.
fn without_hop_by_hop(ctx: &mut Context<'_>, mut modifier: HeaderModifier) -> HeaderModifier {
    let set = modifier.set.extract_if(.., |(name, _)| name.is_hop_by_hop_or_framing()).map(|(name, _)| name);
    let add = modifier.add.extract_if(.., |(name, _)| name.is_hop_by_hop_or_framing()).map(|(name, _)| name);
    let remove = modifier.remove.extract_if(.., |name| name.is_hop_by_hop_or_framing());
    for name in set.chain(add).chain(remove) {
        let message =
            format!("header {} is a hop-by-hop or framing header and cannot be modified", name.as_str());
        ctx.note(&RULE_HEADER_NO_EFFECT, message);
    }
    modifier
}

/// Converts the entries of `set` or `add`. If a name has several entries, the first wins, as `HTTPHeaderFilter` says.
fn fields(source: &[HttpHeader]) -> Result<Vec<(HeaderName, HeaderValue)>, FilterError> {
    let mut fields: Vec<(HeaderName, HeaderValue)> = Vec::new();
    for header in source {
        let name = header_name(header.name.as_str())?;
        let value = HeaderValue::new(header.value.as_str().as_bytes()).ok_or_else(|| {
            FilterError::invalid_value(format!("the value of header {} is not allowed", header.name))
        })?;
        if fields.iter().all(|(earlier, _)| *earlier != name) {
            fields.push((name, value));
        }
    }
    Ok(fields)
}

pub(super) fn header_name(name: &str) -> Result<HeaderName, FilterError> {
    HeaderName::new(name)
        .ok_or_else(|| FilterError::invalid_value(format!("{name:?} is not a valid header name")))
}

fn is_host(name: &HeaderName) -> bool {
    name.as_str() == "host"
}

/// Whether a value is `uri-host [ ":" port ]` (RFC 9110 §7.2) with a DNS name or an IP address.
fn is_valid_host(value: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(value) else { return false };
    let (host, port) = match text.rsplit_once(':') {
        // In `[::1]`, the last colon is part of the address.
        Some((host, port)) if !text.ends_with(']') => (host, Some(port)),
        _ => (text, None),
    };

    let is_host_valid = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(literal) => literal.parse::<Ipv6Addr>().is_ok(),
        None => {
            !host.is_empty()
                && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
        }
    };
    is_host_valid && port.is_none_or(is_valid_port)
}

fn is_valid_port(port: &str) -> bool {
    // `parse` alone would accept a leading `+`.
    port.bytes().all(|byte| byte.is_ascii_digit()) && port.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_a_name_or_an_address_with_or_without_port() {
        for host in [
            "a",
            "a.test",
            "A.test.",
            "a_b.test:8080",
            "192.0.2.1",
            "192.0.2.1:1",
            "[::1]",
            "[2001:db8::1]:80",
        ] {
            assert!(is_valid_host(host.as_bytes()), "{host}");
        }
        for host in [
            "", ":80", "a b", "a/b", "a@b", "a:", "a:x", "a:+1", "a:65536", "a,b", "http://a", "::1", "[::1",
            "[a]", "\u{e4}",
        ] {
            assert!(!is_valid_host(host.as_bytes()), "{host}");
        }
    }
}
