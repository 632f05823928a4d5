//! The filters and rule options that Envoy Gateway's policies configure.

mod bandwidth_limit;
mod cpu_limit;
mod credential;
mod direct_response;
mod dynamic_rewrite;
mod fault;
mod global_rate_limit;
mod grpc_web;
mod header_mutations;
mod rate_limit;
mod request_buffer;
mod response_override;
mod rule_telemetry;
mod upgrades;

use portcullis_model::{
    CustomResponse, Filter, FormatString, HeaderModifier, HeaderMutations, HeaderName, HeaderValue,
    ResponseBody,
};

use crate::support::client::TestResponse;
use crate::support::{Backend, Gateway, Rules, TestProxy};

fn name(text: &str) -> HeaderName {
    HeaderName::new(text).unwrap()
}

fn value(text: &str) -> HeaderValue {
    HeaderValue::new(text.as_bytes()).unwrap()
}

fn formats(headers: &[(&str, &str)]) -> Vec<(HeaderName, FormatString)> {
    headers.iter().map(|(header, format)| (name(header), FormatString::new(format).unwrap())).collect()
}

/// A response with a text body and no headers.
fn custom(status: Option<u16>, body: &str) -> CustomResponse {
    let body = (!body.is_empty()).then(|| ResponseBody::Text(FormatString::new(body).unwrap()));
    CustomResponse { status, content_type: None, headers: HeaderMutations::default(), body }
}

/// A modifier that sets one header.
fn setting(header: &str, text: &str) -> HeaderModifier {
    HeaderModifier { set: vec![(name(header), value(text))], ..HeaderModifier::default() }
}

/// One listener with these rules, whose backend is called `web`.
fn gateway(rules: Rules, web: &Backend) -> Gateway {
    Gateway::new().http("", rules).backend("web", &[web.address])
}

/// One rule with these filters, which forwards everything.
fn filtered(filters: Vec<Filter>, web: &Backend) -> Gateway {
    gateway(Rules::new().to("/", "web").filters(filters), web)
}

/// The response to a request for the host `a.test`. `start` is the method and target; each header line ends in CRLF.
fn request(running: &TestProxy, start: &str, headers: &str) -> TestResponse {
    running.send(&format!("{start} HTTP/1.1\r\nHost: a.test\r\n{headers}\r\n"))
}
