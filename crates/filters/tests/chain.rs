//! Which requests pass a chain without a host.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::net::Ipv4Addr;
use std::sync::Arc;

use portcullis_filters::{Chain, ChainScope, StateRegistry};
use portcullis_http1::{RequestHead, RequestParser};
use portcullis_model::{
    BodyLimit, Credential, CredentialInjection, CsrfProtection, Filter, HeaderName, HeaderValue,
    ProxyHeaders, SamplingFraction, Template, TemplatePart,
};
use portcullis_testkit::ListenerBuilder;
use portcullis_testkit::model::origin;

const AT_LIMIT: &str = "content-length: 10";
const OVER_LIMIT: &str = "content-length: 11";
const CHUNKED: &str = "transfer-encoding: chunked";

fn body_limit() -> Filter {
    Filter::BodyLimit(BodyLimit { limit: 10 })
}

fn credential() -> Filter {
    Filter::Credential(CredentialInjection {
        secret: origin("Secret", "token"),
        header: HeaderName::new("authorization").unwrap(),
        credential: Credential::new(HeaderValue::new(b"token").unwrap()),
        overwrite: true,
    })
}

fn real_ip() -> Filter {
    let header = (HeaderName::new("x-real-ip").unwrap(), Template(vec![TemplatePart::ClientIp]));
    Filter::ProxyHeaders(Arc::new(ProxyHeaders([header].into())))
}

/// A protection, which always needs the host.
fn csrf() -> Filter {
    let protection = CsrfProtection { additional_origins: Vec::new(), shadow_share: SamplingFraction::NONE };
    Filter::Csrf(Arc::new(protection))
}

fn compile(filters: &[Filter]) -> Chain {
    let listener = ListenerBuilder::new(origin("Gateway", "web"), "http").build();
    let scope = ChainScope { registry: &StateRegistry::default(), listener: &listener, rule: None };
    let extras = scope.rule.map_or_default(|rule| rule.parse_extras().unwrap());
    Chain::new(filters, scope, &extras).unwrap()
}

fn post(framing: &str) -> RequestHead {
    let text = format!("POST / HTTP/1.1\r\nhost: a.test\r\nx-forwarded-proto: http\r\n{framing}\r\n\r\n");
    let mut head = RequestHead::new();
    RequestParser::default().parse(text.as_bytes(), &mut head).unwrap().unwrap();
    head
}

fn header_lines(request: &RequestHead) -> Vec<String> {
    let fields = request.fields.iter();
    fields.map(|(name, value, _)| format!("{}: {}", name.escape_ascii(), value.escape_ascii())).collect()
}

#[test]
fn a_request_that_needs_no_host_passes_with_the_changes_of_the_last_filter() {
    for (filters, added) in [
        (vec![], None),
        (vec![body_limit()], None),
        (vec![credential()], Some("authorization: token")),
        (vec![body_limit(), credential()], Some("authorization: token")),
        (vec![body_limit(), real_ip()], Some("x-real-ip: 127.0.0.1")),
    ] {
        let mut request = post(AT_LIMIT);
        let mut expected = header_lines(&request);
        expected.extend(added.map(String::from));
        assert!(compile(&filters).try_on_request(&mut request, Ipv4Addr::LOCALHOST.into()), "{filters:?}");
        assert_eq!(header_lines(&request), expected, "{filters:?}");
    }
}

#[test]
fn any_other_request_is_left_unchanged_for_the_hooks() {
    for (filters, framing) in [
        (vec![body_limit()], OVER_LIMIT),
        (vec![body_limit(), credential()], OVER_LIMIT),
        (vec![body_limit(), credential()], CHUNKED),
        (vec![csrf()], AT_LIMIT),
        (vec![csrf(), credential()], AT_LIMIT),
        (vec![body_limit(), csrf(), real_ip()], AT_LIMIT),
        (vec![credential(), csrf()], AT_LIMIT),
        (vec![real_ip(), credential()], AT_LIMIT),
    ] {
        let mut request = post(framing);
        let has_passed = compile(&filters).try_on_request(&mut request, Ipv4Addr::LOCALHOST.into());
        assert!(!has_passed, "{filters:?} with {framing}");
        assert_eq!(header_lines(&request), header_lines(&post(framing)), "{filters:?} with {framing}");
    }
}
