//! Global rate limits, against a mock of Envoy's rate limit service.

use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use envoy_types::pb::envoy::config::core::v3::HeaderValue;
use envoy_types::pb::envoy::service::ratelimit::v3::rate_limit_response::rate_limit::Unit;
use envoy_types::pb::envoy::service::ratelimit::v3::rate_limit_response::{
    Code, DescriptorStatus, RateLimit,
};
use envoy_types::pb::envoy::service::ratelimit::v3::{RateLimitRequest, RateLimitResponse};
use envoy_types::pb::google::protobuf;
use h2::server::Builder;
use http::{HeaderMap, Response};
use portcullis_filters::grpc;
use portcullis_model::{
    ClientSelector, Filter, GlobalRateLimit, GlobalRateLimitRule, Invertible, RateLimitCost, RateLimitRule,
    RateLimitUnit, SourceSelector, ValueSelector,
};
use prost::Message;

use super::{filtered, name, request};
use crate::support::backend::header_values;
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::model::{cluster_key, origin, protocol_of};
use crate::support::{Backend, TestProxy};

const SERVICE: &str = "limits-h2c";
const LONG_TIMEOUT: Duration = Duration::from_secs(10);

/// What the service does with every call.
#[derive(Clone)]
enum Behaviour {
    Respond(Code, Vec<DescriptorStatus>),
    /// With headers for the request and the response, and a body.
    Customize(Code),
    Fail,
    Hang,
}

/// A proxy with a global rate limit, its backend and its service.
struct Fixture {
    proxy: TestProxy,
    calls: Receiver<RateLimitRequest>,
    servers: (Backend, Http2Backend),
}

impl Fixture {
    fn start(config: GlobalRateLimit, behaviour: Behaviour) -> Fixture {
        let (sender, calls) = mpsc::channel();
        let service = Http2Backend::handling(&Builder::new(), move |mut incoming: IncomingRequest| {
            let (sender, behaviour) = (sender.clone(), behaviour.clone());
            async move {
                let method = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit";
                assert_eq!(incoming.request.uri().path(), method);
                let _ = sender.send(RateLimitRequest::decode(&incoming.body().await[5..]).unwrap());
                respond(incoming, behaviour).await;
            }
        });
        let web = Backend::named("web");
        let gateway = filtered(vec![Filter::GlobalRateLimit(Box::new(config))], &web);
        let proxy = TestProxy::start(&gateway.backend(SERVICE, &[service.address]));
        Fixture { proxy, calls, servers: (web, service) }
    }

    /// The descriptors of the next call, each as `KEY=VALUE ... +COST`.
    fn next_call(&self) -> Vec<String> {
        let call = self.calls.recv_timeout(LONG_TIMEOUT).unwrap();
        assert_eq!(call.domain, "portcullis");
        let descriptors = call.descriptors.into_iter().map(|descriptor| {
            let entries = descriptor.entries.iter().map(|entry| format!("{}={}", entry.key, entry.value));
            format!("{} +{}", entries.collect::<Vec<_>>().join(" "), descriptor.hits_addend.unwrap().value)
        });
        descriptors.collect()
    }

    /// The status and the limit, remaining and reset headers of a response, with `-` for an absent header.
    fn quota(&self) -> String {
        let response = request(&self.proxy, "GET /", "");
        let headers = ["x-ratelimit-limit", "x-ratelimit-remaining", "x-ratelimit-reset"];
        format!(
            "{} {}",
            response.status,
            headers.map(|name| response.header(name).unwrap_or("-")).join(" / ")
        )
    }
}

async fn respond(mut incoming: IncomingRequest, behaviour: Behaviour) {
    let (message, grpc_status) = match behaviour {
        Behaviour::Respond(code, statuses) => {
            (RateLimitResponse { overall_code: code.into(), statuses, ..RateLimitResponse::default() }, "0")
        }
        Behaviour::Customize(code) => {
            let header = |key: &str, value: &str| HeaderValue {
                key: key.into(),
                value: value.into(),
                ..HeaderValue::default()
            };
            let message = RateLimitResponse {
                overall_code: code.into(),
                statuses: vec![DescriptorStatus { code: code.into(), ..status(3, Unit::Hour, 0) }],
                request_headers_to_add: vec![header("x-plan", "free"), header("content-length", "9")],
                response_headers_to_add: vec![
                    header("content-type", "application/json"),
                    header("x-bad", "a\r\nb"),
                ],
                raw_body: b"{}".into(),
                ..RateLimitResponse::default()
            };
            (message, "0")
        }
        Behaviour::Fail => (RateLimitResponse::default(), "14"),
        Behaviour::Hang => std::future::pending().await,
    };
    let mut body = incoming.respond.send_response(Response::new(()), false).unwrap();
    body.send_data(grpc::framed(&message), false).unwrap();
    let status = (http::HeaderName::from_static("grpc-status"), http::HeaderValue::from_static(grpc_status));
    body.send_trailers(HeaderMap::from_iter([status])).unwrap();
}

fn allow() -> Behaviour {
    Behaviour::Respond(Code::Ok, Vec::new())
}

fn status(requests_per_unit: u32, unit: Unit, limit_remaining: u32) -> DescriptorStatus {
    DescriptorStatus {
        current_limit: Some(RateLimit { requests_per_unit, unit: unit.into(), name: String::new() }),
        limit_remaining,
        duration_until_reset: Some(protobuf::Duration { seconds: 7, nanos: 0 }),
        ..DescriptorStatus::default()
    }
}

/// Shared rules, one for each selector.
fn config(selectors: Vec<ClientSelector>) -> GlobalRateLimit {
    let rule = |(index, selector)| GlobalRateLimitRule {
        limit: RateLimitRule {
            policy: origin("BackendTrafficPolicy", "p"),
            index,
            selector,
            requests: 3,
            unit: RateLimitUnit::Hour,
            shadow_mode: false,
            response_headers: None,
        },
        shared: true,
        request_cost: RateLimitCost::Number(1),
        response_cost: None,
        limit_metadata: None,
    };
    let rules = selectors.into_iter().enumerate().map(rule).collect();
    GlobalRateLimit {
        cluster: cluster_key(SERVICE, protocol_of(SERVICE)),
        timeout: LONG_TIMEOUT,
        fail_closed: false,
        rules,
    }
}

fn unconditional(rules: usize) -> GlobalRateLimit {
    config(vec![ClientSelector::default(); rules])
}

/// The first entry of a shared rule's descriptor.
fn rule(index: usize) -> String {
    format!("rule={}/{index}", origin("BackendTrafficPolicy", "p"))
}

#[test]
fn each_rule_that_selects_a_request_sends_its_descriptor() {
    let by_user = ClientSelector {
        headers: vec![(name("x-user"), ValueSelector::Distinct)],
        ..ClientSelector::default()
    };
    let posts_by_address = ClientSelector {
        methods: vec![Invertible { condition: "POST".into(), invert: false }],
        source: Some(SourceSelector {
            network: "127.0.0.0/8".parse().unwrap(),
            invert: false,
            distinct: true,
        }),
        ..ClientSelector::default()
    };
    let fixture = Fixture::start(config(vec![by_user, posts_by_address]), allow());
    assert_eq!(request(&fixture.proxy, "GET /", "").status, 200);
    assert_eq!(request(&fixture.proxy, "POST /", "x-user: ann\r\nContent-Length: 0\r\n").status, 200);
    let expected = [
        format!("{} condition-1=ann +1", rule(0)),
        format!("{} condition-1=matched condition-2=matched remote_address=127.0.0.1 +1", rule(1)),
    ];
    assert_eq!(fixture.next_call(), expected, "the request that no rule selects makes no call");
}

#[test]
fn the_service_decides_and_the_headers_report_the_counter_with_the_least_remaining() {
    for (code, headers_of_second, expected) in [
        (Code::Ok, None, "200 3, 100;w=86400, 3;w=3600 / 2 / 7"),
        (Code::OverLimit, None, "429 3, 100;w=86400, 3;w=3600 / 2 / 7"),
        (Code::Ok, Some(false), "200 - / - / -"),
    ] {
        let mut config = unconditional(2);
        config.rules[1].limit.response_headers = headers_of_second;
        let statuses = vec![status(100, Unit::Day, 99), status(3, Unit::Hour, 2)];
        assert_eq!(Fixture::start(config, Behaviour::Respond(code, statuses)).quota(), expected);
    }
}

#[test]
fn the_response_cost_is_added_by_a_second_call() {
    for (code, status) in [(Code::Ok, 200), (Code::OverLimit, 429)] {
        let mut config = unconditional(2);
        config.rules[1].request_cost = RateLimitCost::Number(0);
        config.rules[1].response_cost = Some(RateLimitCost::Number(5));
        let fixture = Fixture::start(config, Behaviour::Respond(code, Vec::new()));
        assert_eq!(request(&fixture.proxy, "GET /", "").status, status);
        assert_eq!(fixture.next_call(), [format!("{} +1", rule(0)), format!("{} +0", rule(1))]);
        assert_eq!(fixture.next_call(), [format!("{} +5", rule(1))]);
    }
}

#[test]
fn a_failing_or_slow_service_lets_requests_pass_unless_it_fails_closed() {
    for (behaviour, timeout) in
        [(Behaviour::Fail, LONG_TIMEOUT), (Behaviour::Hang, Duration::from_millis(20))]
    {
        for (fail_closed, expected) in [(false, "200 - / - / -"), (true, "500 - / - / -")] {
            let config = GlobalRateLimit { timeout, fail_closed, ..unconditional(1) };
            assert_eq!(Fixture::start(config, behaviour.clone()).quota(), expected);
        }
    }
}

#[test]
fn the_services_valid_headers_and_its_body_are_used() {
    let fixture = Fixture::start(unconditional(1), Behaviour::Customize(Code::OverLimit));
    let response = request(&fixture.proxy, "GET /", "");
    let headers = ["content-type", "retry-after", "x-bad"].map(|name| response.header(name));
    assert_eq!(
        (response.status, &*response.body, headers),
        (429, "{}", [Some("application/json"), Some("7"), None])
    );

    let fixture = Fixture::start(unconditional(1), Behaviour::Customize(Code::Ok));
    assert_eq!(request(&fixture.proxy, "GET /", "").status, 200);
    let received = fixture.servers.0.head();
    assert_eq!(
        ["x-plan", "content-length"].map(|name| header_values(&received, name).join(",")),
        ["free", ""]
    );
}
