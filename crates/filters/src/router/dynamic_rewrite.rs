//! Rewrites of host and path that depend on the request.

use portcullis_http1::{Known, RequestHead, percent_encode};
use portcullis_model::{DynamicRewrite, HostSource, Substitution};

use crate::header_edits::HeaderAction;
use crate::limits::MAX_REWRITE_BYTES;

/// A rewrite gave a path that must not be forwarded. The response is 400.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the rewritten path is too long or has a dot segment")]
pub struct InvalidRewrite;

/// Replaces the Host with the value that the rewrite takes from the request. Leaves it as it is if that value is absent
/// or not a valid authority.
pub(super) fn rewrite_host(rewrite: &DynamicRewrite, head: &mut RequestHead) {
    let host = match &rewrite.host {
        Some(HostSource::Header(name)) => head.fields.get(name.as_str().as_bytes()).map(<[u8]>::to_vec),
        Some(HostSource::Path(substitution)) => substitution.apply(head.path(), MAX_REWRITE_BYTES),
        Some(HostSource::Endpoint) | None => None, // the proxy sets an endpoint's hostname for each attempt
    };
    if let Some(host) = host.filter(|host| !host.is_empty()) {
        replace_host(head, &host, rewrite.append_forwarded_host);
    }
}

/// Replaces the Host, unless the value is not a valid authority. With `append_forwarded_host`, also appends the old
/// Host to `X-Forwarded-Host`, unless it is the last entry there already.
pub fn replace_host(head: &mut RequestHead, host: &[u8], append_forwarded_host: bool) {
    let original = head.authority().unwrap_or_default().to_vec();
    if head.set_authority(host).is_err() || !append_forwarded_host || original.is_empty() {
        return;
    }

    let forwarded_hosts =
        head.fields.known_values(Known::XForwardedHost).flat_map(|list| list.split(|byte| *byte == b','));
    if forwarded_hosts.last().map(<[u8]>::trim_ascii) != Some(&original[..]) {
        HeaderAction::Join.apply(&mut head.fields, b"x-forwarded-host", &original);
    }
}

/// Replaces the path. If the result has a `?`, what follows it goes before the request's own query.
pub(super) fn rewrite_path(
    substitution: &Substitution,
    head: &mut RequestHead,
) -> Result<(), InvalidRewrite> {
    if !head.path().starts_with(b"/") {
        return Ok(()); // `OPTIONS *` and CONNECT have no path
    }

    let replaced = substitution.apply(head.path(), MAX_REWRITE_BYTES).ok_or(InvalidRewrite)?;
    let mut target = if replaced.starts_with(b"/") { Vec::new() } else { vec![b'/'] };
    percent_encode(&mut target, &replaced, |byte| !byte.is_ascii_graphic() || byte == b'#');

    let mut parts = target.splitn(2, |byte| *byte == b'?');
    let path = parts.next().unwrap_or_default();
    // A substitution can create a `..` that the client's path did not have. Replacing `^/public(.*)` by `/files/\1`
    // turns `/public../secret` into `/files/../secret`, which is outside `/files`.
    if has_dot_segment(path) {
        return Err(InvalidRewrite);
    }

    head.set_path(path);
    if let Some(added_query) = parts.next() {
        let query = match head.query() {
            Some(original) => [added_query, b"&", original].concat(),
            None => added_query.to_vec(),
        };
        head.set_query(Some(&query));
    }
    Ok(())
}

/// Whether a backend may find a segment `.` or `..` in a path, once it has decoded the path, read `\` as a slash or
/// dropped `;parameters`.
fn has_dot_segment(path: &[u8]) -> bool {
    let decoded: Vec<u8> = portcullis_routing::decoded(&String::from_utf8_lossy(path)).collect();
    let is_dot_segment =
        |segment: &[u8]| matches!(segment.split(|byte| *byte == b';').next(), Some(b"." | b".."));
    decoded.split(|byte| matches!(byte, b'/' | b'\\')).any(is_dot_segment)
}
