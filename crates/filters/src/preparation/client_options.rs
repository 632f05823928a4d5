//! The parts of a listener's ClientTrafficPolicy that change or reject a request's head.

use std::borrow::Cow;

use portcullis_http1::{Known, RequestHead, ResponseHead, TargetForm, Version};
use portcullis_model::{
    ClientIpSource, ClientOptions, FormatString, HeaderMutations, HeaderValue, NormalizedPath, PathOptions,
    Reason, UnderscoreAction,
};
use portcullis_routing::is_grpc;

use super::{PreparationError, RequestSource};
use crate::filter::LocalReply;
use crate::header_mutations::ExpandedMutations;
use crate::host::Formatter;

/// Applies the options that concern a head as it was received: underscores, the host, and upgrades.
///
/// Fails for a header name with an underscore, if the listener rejects those.
#[inline]
pub(super) fn check_head(options: &ClientOptions, head: &mut RequestHead) -> Result<(), PreparationError> {
    let ClientOptions { headers, http1, .. } = options;
    let had_underscores = headers.underscores != UnderscoreAction::Allow && head.fields.remove_underscored();
    if had_underscores && headers.underscores == UnderscoreAction::RejectRequest {
        return Err(PreparationError::Underscore);
    }

    if let Some(host) = &http1.default_host
        && head.version() == Version::Http10
        && head.authority().is_none()
    {
        head.set_authority(host.as_str().as_bytes()).map_err(|_| PreparationError::InvalidHost)?;
    }

    if headers.strip_trailing_host_dot
        && let Some(authority) = without_trailing_dot(head)
    {
        head.set_authority(&authority).map_err(|_| PreparationError::InvalidHost)?;
    }

    if !http1.ignored_upgrades.is_empty() {
        head.remove_upgrades(|protocol| {
            http1.ignored_upgrades.iter().any(|ignored| ignored.matches(protocol))
        });
    }
    Ok(())
}

/// The authority without its host's trailing dot, if that has one.
fn without_trailing_dot(head: &RequestHead) -> Option<Vec<u8>> {
    let host = head.host()?;
    let bare_host = host.strip_suffix(b".")?;
    let port_suffix = head.authority()?.get(host.len()..)?;
    Some([bare_host, port_suffix].concat())
}

/// Expands command operators for a head that is being changed.
struct HeadFormatter<'r, S> {
    source: &'r S,
    head: &'r RequestHead,
}

impl<S: RequestSource> Formatter for HeadFormatter<'_, S> {
    fn expand(&self, format: &FormatString, _: Option<&ResponseHead>, absent: &str) -> String {
        self.source.expand(self.head, format, absent)
    }
}

/// Applies `earlyRequestHeaders`.
#[inline(never)]
pub(super) fn apply_early_headers(
    source: &impl RequestSource,
    mutations: &HeaderMutations,
    head: &mut RequestHead,
) {
    if mutations.is_empty() {
        return;
    }
    // Hop-by-hop headers are removed first. Otherwise a client could have the new headers removed later, by listing
    // their names in `Connection`.
    head.strip_hop_by_hop();
    for mutation in &mutations.ordered {
        ExpandedMutations::single(mutation, &HeadFormatter { source, head }, None).apply(&mut head.fields);
    }
    ExpandedMutations::new(mutations, &HeadFormatter { source, head }, None).apply(&mut head.fields);
}

/// Restores the forwarding headers that `earlyRequestHeaders` sets to a constant. `forwarding_headers::set` may have
/// replaced them, because it cannot tell them from the ones that a client sent.
#[inline(never)]
pub(super) fn restore_forwarding_headers(mutations: &HeaderMutations, request: &mut RequestHead) {
    if mutations.set.is_empty() && mutations.ordered.is_empty() {
        return;
    }
    for name in ["forwarded", "x-forwarded-host", "x-forwarded-port"] {
        if let Some(value) = mutations.constant(name).and_then(|text| HeaderValue::new(text.as_bytes())) {
            request.fields.set(name.as_bytes(), value.as_bytes());
        }
    }
}

/// Reports the client's address, if the request's headers name one. Otherwise the client is the peer.
///
/// Fails if the headers name none, but the listener requires one (`fail_closed`).
pub(super) fn detect_client(
    source: &mut impl RequestSource,
    detection: &ClientIpSource,
    head: &RequestHead,
) -> Result<(), PreparationError> {
    let Some(name) = detection.header_name() else { return Ok(()) };
    let value = joined_values(head, name);

    match (detection.detect(source.peer(), &value), detection) {
        (Some(address), _) => source.set_client(Some(address)),
        (None, ClientIpSource::Header { fail_closed: true, .. }) => {
            return Err(PreparationError::ClientUnknown);
        }

        // A trusted proxy has named a client, but its address cannot be read.
        (None, _) if detection.has_entry(source.peer(), &value) => source.set_client(None),
        (None, _) => {}
    }
    Ok(())
}

/// The values of a header, as one list.
pub(super) fn joined_values<'h>(head: &'h RequestHead, name: &'h str) -> Cow<'h, str> {
    // Lossy, so that bytes which a client puts first cannot hide the entries that trusted proxies append.
    let values = head.fields.get_all(name.as_bytes()).map(String::from_utf8_lossy);
    values.reduce(|list, next| Cow::Owned(list.into_owned() + "," + &next)).unwrap_or_default()
}

/// Normalizes the path for route matching and the backend, or returns the listener's redirect to the normalized one.
///
/// # Errors
/// If the path is invalid, or the listener rejects it.
#[inline]
pub fn normalize_path(
    options: PathOptions,
    head: &mut RequestHead,
) -> Result<Option<Box<LocalReply>>, PreparationError> {
    // A target in authority form, as CONNECT has, contains no path.
    if options == PathOptions::default() || head.form() == TargetForm::Authority {
        return Ok(None);
    }

    let path = std::str::from_utf8(head.path()).map_err(|_| PreparationError::InvalidPath)?;
    match options.normalize(path).map_err(|_| PreparationError::InvalidPath)? {
        NormalizedPath::Forward(Cow::Borrowed(_)) => {}
        NormalizedPath::Forward(Cow::Owned(path)) => head.set_path(path.as_bytes()),
        NormalizedPath::Redirect(path)
            if !head.fields.known_value(Known::ContentType).is_some_and(is_grpc) =>
        {
            return Ok(Some(Box::new(redirect_to_path(path, head))));
        }
        // A gRPC request is rejected in place of the redirect.
        NormalizedPath::Redirect(_) | NormalizedPath::Reject => return Err(PreparationError::EscapedSlash),
    }
    Ok(None)
}

/// A redirect to another path with the request's query.
#[inline]
fn redirect_to_path(path: String, head: &RequestHead) -> LocalReply {
    let mut location = path.into_bytes();
    if let Some(query) = head.query() {
        location.push(b'?');
        location.extend_from_slice(query);
    }

    let mut reply = LocalReply::new(307, Reason::Redirect);
    reply.headers.push(b"location", &location);
    reply
}
