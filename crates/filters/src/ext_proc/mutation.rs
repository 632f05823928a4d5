//! The changes that a processor asks for, and the rules that limit them.
//!
//! Source: Envoy's default `HeaderMutationRules`. A change that they forbid is ignored.

use bytes::Bytes;
use envoy_types::pb::envoy::service::ext_proc::v3::body_mutation::Mutation;
use envoy_types::pb::envoy::service::ext_proc::v3::{BodyMutation, HeaderMutation, ImmediateResponse};
use portcullis_http1::{Fields, Known, percent_encode};
use portcullis_model::{HeaderName, HeaderValue, Reason};

use crate::filter::LocalReply;
use crate::grpc;
use crate::header_edits::HeaderAction;
use crate::limits::MAX_HEADER_MUTATIONS;

/// A mutation has an invalid name or value, or does not fit the processing mode.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct InvalidMutation;

/// Headers or trailers.
pub(super) trait MutableHeaders {
    fn fields(&mut self) -> &mut Fields;

    fn set_pseudo_header(&mut self, _name: &str, _value: &[u8]) -> Result<(), InvalidMutation> {
        Ok(())
    }
}

impl MutableHeaders for Fields {
    fn fields(&mut self) -> &mut Fields {
        self
    }
}

/// Removes headers, then sets headers. As in Envoy, only the fields `raw_value` and `append` of each header to set count.
#[expect(deprecated, reason = "Envoy's filter ignores `append_action`, which was to replace `append`")]
pub(super) fn mutate_headers(
    mutation: &HeaderMutation,
    headers: &mut impl MutableHeaders,
) -> Result<(), InvalidMutation> {
    if mutation.remove_headers.len() + mutation.set_headers.len() > MAX_HEADER_MUTATIONS {
        return Err(InvalidMutation);
    }

    for name in mutation.remove_headers.iter().filter(|name| !name.starts_with(':')) {
        if let Some(name) = mutable_name(name)? {
            headers.fields().remove(name.as_str().as_bytes());
        }
    }

    for option in &mutation.set_headers {
        let Some(header) = &option.header else { continue };
        let value = HeaderValue::new(&header.raw_value).ok_or(InvalidMutation)?;
        let appends = option.append.as_ref().is_some_and(|append| append.value);

        // An ordinary header is set or appended to. A pseudo-header can only be replaced, so appending to one is ignored.
        if !header.key.starts_with(':') {
            let Some(name) = mutable_name(&header.key)? else { continue };
            let action = if appends { HeaderAction::Append } else { HeaderAction::Set };
            action.apply(headers.fields(), name.as_str().as_bytes(), value.as_bytes());
        } else if !appends {
            headers.set_pseudo_header(&header.key, value.as_bytes())?;
        }
    }
    Ok(())
}

/// Parses a header name. `Ok(None)` if a processor may not change the header: Host, hop-by-hop and framing headers, and
/// those that a proxy uses internally.
fn mutable_name(name: &str) -> Result<Option<HeaderName>, InvalidMutation> {
    let name = HeaderName::new(name).ok_or(InvalidMutation)?;
    let is_internal = ["x-envoy", "x-portcullis-"].iter().any(|prefix| name.as_str().starts_with(prefix));
    if is_internal || name.as_str() == "host" || name.is_hop_by_hop_or_framing() {
        return Ok(None);
    }
    Ok(Some(name))
}

/// The bytes that replace those that the processor was sent. `None` if they stay.
pub(super) fn replacement(mutation: Option<BodyMutation>) -> Result<Option<Bytes>, InvalidMutation> {
    match mutation.and_then(|mutation| mutation.mutation) {
        None | Some(Mutation::ClearBody(false)) => Ok(None),
        Some(Mutation::ClearBody(true)) => Ok(Some(Bytes::new())),
        Some(Mutation::Body(body)) => Ok(Some(body.into())),
        Some(Mutation::StreamedResponse(_)) => Err(InvalidMutation),
    }
}

/// The response that the processor has asked to send to the client. `grpc_content_type` is set if the request is a gRPC call.
/// The response is then "trailers-only": it has no body, and its head carries the gRPC status.
pub(super) fn immediate_reply(
    response: ImmediateResponse,
    grpc_content_type: Option<&[u8]>,
) -> Result<LocalReply, InvalidMutation> {
    let requested_status = response.status.and_then(|status| u16::try_from(status.code).ok());
    let status = requested_status.filter(|status| (200..=599).contains(status)).unwrap_or(200);

    let mut reply = match grpc_content_type {
        Some(content_type) => {
            let (_, implied_code) = grpc::error_status(status);
            let code = response.grpc_status.map_or(implied_code.into(), |code| code.status);
            // The body becomes `grpc-message`, which is percent-encoded.
            let mut message = Vec::new();
            percent_encode(&mut message, &response.body, |byte| {
                byte == b'%' || !(b' '..=b'~').contains(&byte)
            });
            LocalReply::grpc_status(content_type, code, Reason::ExtProcResponse, &message)
        }
        None => LocalReply { body: response.body.into(), ..LocalReply::new(status, Reason::ExtProcResponse) },
    };

    mutate_headers(&response.headers.unwrap_or_default(), &mut reply.headers)?;
    if !reply.body.is_empty() && !reply.headers.has(Known::ContentType) {
        reply.headers.push_known(Known::ContentType, b"text/plain");
    }
    Ok(reply)
}
