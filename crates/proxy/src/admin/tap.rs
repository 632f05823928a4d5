//! `/tap`: the requests that a filter selects, as an endless stream of JSON lines.

use http::HeaderValue;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use portcullis_http_server::{Body, Request, StreamingResponse, check_same_origin, response};
use portcullis_telemetry::TapFilter;

use super::TEXT;
use crate::shared::ProxyState;
use crate::tap::TapError;

/// Opens a tap for a request that the access rule has admitted.
pub(super) fn respond(request: &Request, shared: &ProxyState) -> StreamingResponse {
    let error =
        |status, error: &dyn std::error::Error| response(status, TEXT, format!("{error}\n")).map(Body::Whole);
    if let Err(denied) = check_same_origin(request) {
        return denied.response().map(Body::Whole);
    }
    let filter = match TapFilter::parse(request.head.uri.query().unwrap_or_default()) {
        Ok(filter) => filter,
        Err(invalid) => return error(400, &invalid),
    };
    let lines = match shared.taps.subscribe(filter) {
        Ok(lines) => lines,
        Err(refused @ TapError::Disabled(_)) => return error(501, &refused),
        Err(refused @ TapError::TooMany(_)) => return error(429, &refused),
    };
    let mut response = StreamingResponse::new(Body::Stream(Box::pin(lines)));
    let headers = [
        (CONTENT_TYPE, "application/x-ndjson"),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}
