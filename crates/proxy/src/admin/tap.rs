//! `/tap`: the requests that a filter selects, as an endless stream of JSON lines. `/tap/waiting`: those that wait now.

use http::HeaderValue;
use http::header::{CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use portcullis_http_server::{Body, Request, Response, StreamingResponse, check_same_origin, response};
use portcullis_telemetry::TapFilter;

use super::TEXT;
use crate::shared::ProxyState;
use crate::tap::TapError;
use crate::telemetry::waiting;

/// Opens a tap for a request that the access rule has admitted.
pub(super) fn respond(request: &Request, shared: &ProxyState) -> StreamingResponse {
    if let Err(denied) = check_same_origin(request) {
        return denied.response().map(Body::Whole);
    }
    let filter = match TapFilter::parse(request.head.uri.query().unwrap_or_default()) {
        Ok(filter) => filter,
        Err(invalid) => return error(400, &invalid).map(Body::Whole),
    };
    match shared.taps.subscribe(filter) {
        Ok(lines) => json_lines(String::new()).map(|_| Body::Stream(Box::pin(lines))),
        Err(refused) => refusal(refused).map(Body::Whole),
    }
}

/// Lists the waiting requests for a request that the access rule has admitted.
pub(super) async fn list_waiting(request: &Request, shared: &ProxyState) -> Response {
    if let Err(denied) = check_same_origin(request) {
        return denied.response();
    }
    let filter = match TapFilter::parse_waiting(request.head.uri.query().unwrap_or_default()) {
        Ok(filter) => filter,
        Err(invalid) => return error(400, &invalid),
    };
    match shared.taps.check_enabled() {
        Ok(()) => json_lines(waiting::lines(shared, filter).await),
        Err(refused) => refusal(refused),
    }
}

fn json_lines(lines: String) -> Response {
    let mut response = response(200, "application/x-ndjson", lines);
    let headers = [(CACHE_CONTROL, "no-store"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

fn refusal(refused: TapError) -> Response {
    match refused {
        TapError::Disabled(_) => error(501, &refused),
        TapError::TooMany(_) => error(429, &refused),
    }
}

fn error(status: u16, error: &dyn std::error::Error) -> Response {
    response(status, TEXT, format!("{error}\n"))
}
