//! Converts requests and responses to what a script sees, and applies its changes.

use portcullis_http1::{Fields, Framing, Known, Method, RequestHead, ResponseHead, is_forbidden_trailer};
use portcullis_lua::{Body, HeaderMap, Reply, ScriptError};
use portcullis_model::{HeaderName, Reason};

use crate::filter::{BodyChunk, LocalReply, Response};
use crate::request_values::set_target;

/// A request's headers as Envoy shows them to a script, with pseudo-headers.
pub(super) fn request_headers(head: &RequestHead, is_tls: bool) -> HeaderMap {
    let target = head.path_and_query();
    let pseudo_headers: [(&[u8], &[u8]); 4] = [
        (b":authority", head.authority().unwrap_or_default()),
        (b":path", &target),
        (b":method", head.method_name()),
        (b":scheme", if is_tls { b"https" } else { b"http" }),
    ];
    let upgrade = head.upgrade().map(|protocols| (&b"upgrade"[..], protocols));
    pseudo_headers.into_iter().chain(fields_without_host(&head.fields)).chain(upgrade).collect()
}

/// A response's headers as Envoy shows them to a script, with `:status`.
pub(super) fn response_headers(head: &ResponseHead) -> HeaderMap {
    let status = head.status().to_string();
    [(&b":status"[..], status.as_bytes())].into_iter().chain(fields_without_host(&head.fields)).collect()
}

/// The names and values of all fields except Host, which a script sees as `:authority`.
fn fields_without_host(fields: &Fields) -> impl Iterator<Item = (&[u8], &[u8])> {
    fields.iter().filter(|(.., known)| *known != Some(Known::Host)).map(|(name, value, _)| (name, value))
}

/// A whole body as a script sees it.
pub(super) fn body(whole: BodyChunk) -> Body {
    let trailers = whole.trailers.filter(|trailers| !trailers.is_empty());
    Body {
        data: whole.data,
        is_replaced: false,
        trailers: trailers.map(|trailers| fields_without_host(&trailers).collect()),
    }
}

/// The inverse of `body`. Drops the fields that are not allowed in trailers.
pub(super) fn last_chunk(body: Body) -> BodyChunk {
    let trailers =
        body.trailers.map(|trailers| fields(&trailers, |name| !is_forbidden_trailer(name.as_bytes())));
    BodyChunk { trailers, ..BodyChunk::last(body.data) }
}

/// The response for a script's call of `respond`.
pub(super) fn local_reply(Reply { status, headers, body }: Reply) -> LocalReply {
    let mut headers = fields(&headers, |name| name != "date");
    if !body.is_empty() && !headers.has(Known::ContentType) {
        headers.push_known(Known::ContentType, b"text/plain");
    }
    LocalReply { status, reason: Reason::LuaResponse, headers, body }
}

/// Converts the end-to-end headers whose names `is_kept` accepts.
fn fields(headers: &HeaderMap, is_kept: impl Fn(&str) -> bool) -> Fields {
    let mut fields = Fields::new();
    for (name, value) in headers.iter().filter(|(name, _)| is_end_to_end(name) && is_kept(name)) {
        fields.push(name.as_bytes(), value);
    }
    fields
}

/// Whether a header is neither a pseudo-header nor one that the proxy writes itself.
fn is_end_to_end(name: &str) -> bool {
    HeaderName::new(name).is_some_and(|name| !name.is_hop_by_hop_or_framing())
}

/// Applies a script's changes of end-to-end headers.
fn change_fields(fields: &mut Fields, headers: &HeaderMap) {
    for name in headers.changed().filter(|name| is_end_to_end(name)) {
        fields.remove(name.as_bytes());
        for value in headers.values(name) {
            fields.push(name.as_bytes(), value);
        }
    }
}

/// Calls `set` with the name and value of each changed pseudo-header. `set` returns `None` to refuse the change.
///
/// Fails if it does, or if the pseudo-header does not have exactly one value in UTF-8.
fn change_pseudo_headers(
    headers: &HeaderMap,
    mut set: impl FnMut(&str, &str) -> Option<()>,
) -> Result<(), ScriptError> {
    for name in headers.changed().filter(|name| name.starts_with(':')) {
        let invalid = || ScriptError::Runtime(format!("invalid change of the header {name}"));
        let mut values = headers.values(name);
        let (Some(value), None) = (values.next(), values.next()) else { return Err(invalid()) };
        let value = str::from_utf8(value).map_err(|_| invalid())?;
        set(name, value).ok_or_else(invalid)?;
    }
    Ok(())
}

/// Applies a script's changes to a request. The pseudo-headers of a CONNECT request cannot be changed.
pub(super) fn change_request(head: &mut RequestHead, headers: &HeaderMap) -> Result<(), ScriptError> {
    change_fields(&mut head.fields, headers);
    change_pseudo_headers(headers, |name, value| match name {
        _ if head.method() == Method::Connect => None,
        ":authority" => head.set_authority(value.as_bytes()).ok(),
        ":path" => set_target(head, value),
        ":method" => set_method(head, value),
        _ => None,
    })
}

/// Changes the request's method. `None` if the name is invalid or the change is refused.
///
/// A change to CONNECT, or to or from HEAD, is refused. Those methods change how the response is framed, and the client would still
/// expect the framing of its own method.
fn set_method(head: &mut RequestHead, name: &str) -> Option<()> {
    HeaderName::new(name)?; // a method is a token, like a header name
    let method = Method::from_bytes(name.as_bytes());
    let keeps_response_framing =
        method != Method::Connect && (method == Method::Head) == (head.method() == Method::Head);
    if !keeps_response_framing {
        return None;
    }
    head.set_method(name.as_bytes());
    Some(())
}

/// Applies a script's changes to a response. `:status` is the only pseudo-header that can be changed.
pub(super) fn change_response(response: &mut Response<'_>, headers: &HeaderMap) -> Result<(), ScriptError> {
    change_fields(&mut response.head.fields, headers);
    change_pseudo_headers(headers, |name, value| match name {
        ":status" => set_status(response, value.parse().ok()?),
        _ => None,
    })
}

/// `None` if the change is refused: a new status must be a final one, and that of a tunnel cannot change.
fn set_status(response: &mut Response<'_>, status: u16) -> Option<()> {
    let is_allowed = (200..600).contains(&status) && response.framing() != Framing::Tunnel;
    if !is_allowed && status != response.head.status() {
        return None;
    }
    response.set_status(status);
    Some(())
}
