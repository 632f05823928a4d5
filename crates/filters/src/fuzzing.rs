//! The entry points for fuzzing the parsers of credentials, origins and processors' messages.

use envoy_types::pb::envoy::service::ext_proc::v3::processing_response::Response;
use envoy_types::pb::envoy::service::ext_proc::v3::{HeaderMutation, ProcessingResponse};
use portcullis_http1::RequestHead;
use prost::Message;

use crate::request_values::{cookie, query_parameter, remove_cookie, remove_query_parameter};
use crate::{basic_auth, csrf, ext_proc};

/// Parses a request's credentials and origin, and removes its cookie and query parameter `a`. Returns whether the results are
/// consistent: a user name has no colon, and only `a` is gone.
#[doc(hidden)]
#[must_use]
pub fn credentials_are_consistent(request: &mut RequestHead) -> bool {
    let values_of_b =
        |request: &RequestHead| (cookie(request, "b").map(<[u8]>::to_vec), query_parameter(request, "b"));
    let before = values_of_b(request);
    remove_cookie(request, "a");
    remove_query_parameter(request, "a");

    let has_valid_user = !basic_auth::login(request).is_ok_and(|login| login.user.contains(&b':'));
    let has_valid_source = csrf::source_host(request).is_none_or(|host| !host.is_empty());
    let is_removed = cookie(request, "a").is_none() && query_parameter(request, "a").is_none();
    has_valid_user && has_valid_source && is_removed && values_of_b(request) == before
}

/// Checks the estimate of what an external processor's message costs to decode. The estimate must be large enough for all the
/// header changes that the message decodes to, and no larger than the message.
#[doc(hidden)]
#[must_use]
pub fn processor_message_is_counted(message: &[u8]) -> bool {
    let mutation = ProcessingResponse::decode(message).ok().and_then(header_mutation);
    let change_count =
        mutation.map_or(0, |mutation| mutation.set_headers.len() + mutation.remove_headers.len());

    // Each change takes at least two encoded bytes: a key and a length.
    let estimated_bytes = ext_proc::size::field_bytes(message);
    (2 * change_count..=message.len()).contains(&estimated_bytes)
}

/// The header changes in a processor's message, whichever part it replies to.
fn header_mutation(message: ProcessingResponse) -> Option<HeaderMutation> {
    match message.response? {
        Response::RequestHeaders(reply) | Response::ResponseHeaders(reply) => reply.response?.header_mutation,
        Response::RequestBody(reply) | Response::ResponseBody(reply) => reply.response?.header_mutation,
        Response::RequestTrailers(reply) | Response::ResponseTrailers(reply) => reply.header_mutation,
        Response::ImmediateResponse(response) => response.headers,
        Response::StreamedImmediateResponse(_) => None,
    }
}
