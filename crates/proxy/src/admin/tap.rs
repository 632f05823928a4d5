//! The admin pages that show single requests.
//!
//! `/tap` opens a *tap*: an endless stream of the requests that a filter in the query selects, one JSON line each.
//! `/tap/waiting` lists the requests that are waiting at this moment.

use http::HeaderValue;
use http::header::{CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use portcullis_http_server::{Body, Request, Response, StreamingResponse, check_same_origin, response};
use portcullis_telemetry::TapFilter;

use super::TEXT;
use crate::shared::ProxyState;
use crate::tap::TapError;
use crate::telemetry::waiting;

/// Responds to `/tap` by opening a tap. The caller has checked that the client may see the private pages.
pub(super) fn respond(request: &Request, shared: &ProxyState) -> StreamingResponse {
    // A web page of another origin could not read the stream, but it could make a browser use up the available taps.
    if let Err(denied) = check_same_origin(request) {
        return denied.response().map(Body::Whole);
    }

    let filter = match TapFilter::parse(request.head.uri.query().unwrap_or_default()) {
        Ok(filter) => filter,
        Err(parse_error) => return error_response(400, &parse_error).map(Body::Whole),
    };

    match shared.taps.subscribe(filter) {
        // Take the status and headers of an empty response, and replace its body with the stream.
        Ok(lines) => json_lines(String::new()).map(|_| Body::Stream(Box::pin(lines))),
        Err(tap_error) => tap_error_response(tap_error).map(Body::Whole),
    }
}

/// Responds to `/tap/waiting`. The caller has checked that the client may see the private pages.
pub(super) async fn list_waiting(request: &Request, shared: &ProxyState) -> Response {
    if let Err(denied) = check_same_origin(request) {
        return denied.response();
    }

    let filter = match TapFilter::parse_waiting(request.head.uri.query().unwrap_or_default()) {
        Ok(filter) => filter,
        Err(parse_error) => return error_response(400, &parse_error),
    };

    match shared.taps.check_enabled() {
        Ok(()) => json_lines(waiting::lines(shared, filter).await),
        Err(tap_error) => tap_error_response(tap_error),
    }
}

fn json_lines(lines: String) -> Response {
    let mut response = response(200, "application/x-ndjson", lines);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

fn tap_error_response(tap_error: TapError) -> Response {
    match tap_error {
        TapError::Disabled(_) => error_response(501, &tap_error),
        TapError::TooMany(_) => error_response(429, &tap_error),
    }
}

fn error_response(status: u16, error: &dyn std::error::Error) -> Response {
    response(status, TEXT, format!("{error}\n"))
}
