//! Rewriting the Host to the hostname of the selected endpoint.

use portcullis_model::{
    DynamicRewrite, Endpoint, EndpointAddress, Filter, HostSource, Hostname, Retry, RetryOptions,
};

use super::*;
use crate::support::header_values;

/// Each request is retried until it has reached all three endpoints, starting with another one each time.
#[test]
fn each_attempt_gets_the_hostname_of_its_endpoint_or_else_the_original_host() {
    let [(named, _), (by_dns, _), (nameless, _)] = NAMES.map(|name| with_status(name, 500));
    let endpoints = vec![
        Endpoint {
            hostname: Hostname::new("own.test"),
            ..Endpoint::ready(EndpointAddress::Socket(named.address))
        },
        Endpoint::ready(EndpointAddress::from_dns_name("localhost", by_dns.address.port()).unwrap()),
        Endpoint::ready(EndpointAddress::Socket(nameless.address)),
    ];
    let rewrite =
        DynamicRewrite { path: None, host: Some(HostSource::Endpoint), append_forwarded_host: true };
    let retry =
        Retry { codes: vec![500], attempts: 2, backoff: Duration::ZERO, options: RetryOptions::default() };
    let rules =
        Rules::new().to("/", "web").filters(vec![Filter::DynamicRewrite(Box::new(rewrite))]).retry(retry);
    let running = TestProxy::start(&Gateway::new().http("", rules).instances("web", endpoints));
    for _ in 0..3 {
        assert_eq!(running.client().get("client.test:81", "/").status, 500);
        for (backend, expected) in
            [(&named, "own.test"), (&by_dns, "localhost"), (&nameless, "client.test:81")]
        {
            let head = backend.head();
            assert_eq!(header_values(&head, "host"), [expected]);
            assert_eq!(header_values(&head, "x-forwarded-host"), ["client.test:81"]);
        }
    }
}
