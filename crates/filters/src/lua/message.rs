//! Converts requests and responses to what a script sees, and applies its changes.

use portcullis_http1::{Fields, Framing, Known, Method, RequestHead, ResponseHead, is_forbidden_trailer};
use portcullis_lua::{Body, HeaderMap, Reply, ScriptError};
use portcullis_model::{HeaderName, Reason};

use crate::filter::{BodyChunk, LocalReply, Response};
use crate::request_values::set_target;

pub(super) fn request_headers(head: &RequestHead, is_tls: bool) -> HeaderMap {
    let target = head.path_and_query();
    let pseudo_headers: [(&[u8], &[u8]); 4] = [
        (b":authority", head.authority().unwrap_or_default()),
        (b":path", &target),
        (b":method", head.method_name()),
        (b":scheme", if is_tls { b"https" } else { b"http" }),
    ];
    let upgrade = head.upgrade().map(|protocols| (&b"upgrade"[..], protocols));
    pseudo_headers.into_iter().chain(lines(&head.fields)).chain(upgrade).collect()
}

pub(super) fn response_headers(head: &ResponseHead) -> HeaderMap {
    let status = head.status().to_string();
    [(&b":status"[..], status.as_bytes())].into_iter().chain(lines(&head.fields)).collect()
}

/// Without Host, which a script sees as `:authority`.
fn lines(fields: &Fields) -> impl Iterator<Item = (&[u8], &[u8])> {
    fields.iter().filter(|(.., known)| *known != Some(Known::Host)).map(|(name, value, _)| (name, value))
}

pub(super) fn body(whole: BodyChunk) -> Body {
    let trailers = whole.trailers.filter(|trailers| !trailers.is_empty());
    Body {
        data: whole.data,
        is_replaced: false,
        trailers: trailers.map(|trailers| lines(&trailers).collect()),
    }
}

pub(super) fn last_chunk(body: Body) -> BodyChunk {
    let trailers =
        body.trailers.map(|trailers| fields(&trailers, |name| !is_forbidden_trailer(name.as_bytes())));
    BodyChunk { trailers, ..BodyChunk::last(body.data) }
}

pub(super) fn local_reply(Reply { status, headers, body }: Reply) -> LocalReply {
    let mut headers = fields(&headers, |name| name != "date");
    if !body.is_empty() && !headers.has(Known::ContentType) {
        headers.push_known(Known::ContentType, b"text/plain");
    }
    LocalReply { status, reason: Reason::LuaResponse, headers, body }
}

fn fields(headers: &HeaderMap, is_kept: impl Fn(&str) -> bool) -> Fields {
    let mut fields = Fields::new();
    for (name, value) in headers.iter().filter(|(name, _)| is_end_to_end(name) && is_kept(name)) {
        fields.push(name.as_bytes(), value);
    }
    fields
}

/// Not a pseudo-header, nor one that the proxy writes itself.
fn is_end_to_end(name: &str) -> bool {
    HeaderName::new(name).is_some_and(|name| !name.is_hop_by_hop_or_framing())
}

fn change_fields(fields: &mut Fields, headers: &HeaderMap) {
    for name in headers.changed().filter(|name| is_end_to_end(name)) {
        fields.remove(name.as_bytes());
        headers.values(name).for_each(|value| fields.push(name.as_bytes(), value));
    }
}

/// Calls `set` with each changed pseudo-header. It returns `None` for a value that is not allowed.
fn change_pseudo_headers(
    headers: &HeaderMap,
    mut set: impl FnMut(&str, &str) -> Option<()>,
) -> Result<(), ScriptError> {
    headers.changed().filter(|name| name.starts_with(':')).try_for_each(|name| {
        let mut values = headers.values(name);
        let value = values.next().filter(|_| values.next().is_none()).and_then(|it| str::from_utf8(it).ok());
        let invalid = || ScriptError::Runtime(format!("invalid change of the header {name}"));
        value.and_then(|value| set(name, value)).ok_or_else(invalid)
    })
}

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

/// HEAD and CONNECT decide how the response is framed, so the client and the backend must agree on them.
fn set_method(head: &mut RequestHead, name: &str) -> Option<()> {
    HeaderName::new(name)?; // both are tokens
    let method = Method::from_bytes(name.as_bytes());
    let is_framed_alike =
        method != Method::Connect && (method == Method::Head) == (head.method() == Method::Head);
    is_framed_alike.then(|| head.set_method(name.as_bytes()))
}

pub(super) fn change_response(response: &mut Response<'_>, headers: &HeaderMap) -> Result<(), ScriptError> {
    change_fields(&mut response.head.fields, headers);
    change_pseudo_headers(headers, |name, value| match name {
        ":status" => set_status(response, value.parse().ok()?),
        _ => None,
    })
}

fn set_status(response: &mut Response<'_>, status: u16) -> Option<()> {
    let is_final = (200..600).contains(&status) && response.framing() != Framing::Tunnel;
    (is_final || status == response.head.status()).then(|| response.set_status(status))
}
