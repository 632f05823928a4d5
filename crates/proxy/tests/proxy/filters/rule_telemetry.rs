//! A rule's own statistics and tracing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use portcullis_model::{
    FormatString, RuleOptions, RuleTracing, SamplingFraction, SpanNames, Tag, Tracer, Tracing,
    UpstreamProtocol,
};

use super::{gateway, name, request};
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::model::cluster_key;
use crate::support::{Backend, Rules, TestProxy, eventually, header_values};

fn with_options(rules: Rules, options: RuleOptions) -> Rules {
    rules.with_last(|rule| rule.options = Some(Arc::new(options)))
}

#[test]
fn rules_with_the_same_stat_name_are_counted_together_across_reloads() {
    let web = Backend::named("web");
    let named =
        |rules| with_options(rules, RuleOptions { stat_name: Some("shop".into()), ..RuleOptions::default() });
    let gateway =
        || gateway(named(named(Rules::new().to("/a", "web")).to("/b", "missing")).to("/c", "web"), &web);
    let mut running = TestProxy::start(&gateway());
    assert_eq!(
        ["GET /a", "GET /b", "GET /c"].map(|start| request(&running, start, "").status),
        [200, 503, 200]
    );
    running.apply(&gateway().model());
    request(&running, "GET /a", "");
    let expected = [
        "portcullis_route_responses_total{route=\"shop\",class=\"2xx\"} 2",
        "portcullis_route_responses_total{route=\"shop\",class=\"5xx\"} 1",
    ];
    eventually(|| {
        running
            .metrics()
            .lines()
            .filter(|line| line.starts_with("portcullis_route_"))
            .eq(expected)
            .then_some(())
    });
}

#[test]
fn a_rule_overrides_the_sampling_tags_and_span_names_of_its_listener() {
    let exported = Arc::new(Mutex::new(String::new()));
    let received = Arc::clone(&exported);
    let collector =
        Http2Backend::handling(&h2::server::Builder::new(), move |mut incoming: IncomingRequest| {
            let received = Arc::clone(&received);
            async move {
                let body = incoming.body().await;
                received.lock().unwrap().push_str(&String::from_utf8_lossy(&body));
                incoming.respond("");
            }
        });
    let literal = |name: &str, text: &str| (Arc::from(name), Tag::Literal(text.into()));
    let tracing = Tracing {
        collector: cluster_key("collector-h2c", UpstreamProtocol::Http2),
        tracer: Tracer::OpenTelemetry { headers: Vec::new(), attributes: BTreeMap::new(), sampler: None },
        service_name: "test".into(),
        client_share: SamplingFraction::NONE,
        random_share: SamplingFraction::NONE,
        overall_share: SamplingFraction::ALL,
        tags: [literal("team", "replaced-tag"), literal("zone", "kept-tag")].into(),
        span_names: None,
    };
    let format = |text| FormatString::new(text).unwrap();
    let of_rule = RuleTracing {
        random_share: Some(SamplingFraction::ALL),
        tags: [("team".into(), Tag::Header(name("x-team"), "".into()))].into(),
        span_names: Some(SpanNames {
            request: format("serve %REQ(:PATH)%"),
            attempt: format("try %RESP(content-length)%"),
        }),
        ..RuleTracing::default()
    };
    let web = Backend::named("web");
    let rules = Rules::new().to("/", "web").to("/traced", "web");
    let gateway =
        gateway(with_options(rules, RuleOptions { tracing: Some(of_rule), ..RuleOptions::default() }), &web)
            .backend("collector-h2c", &[collector.address])
            .with_last(|listener| Arc::make_mut(&mut listener.tuning).tracing = Some(tracing));
    let running = TestProxy::start(&gateway);

    for (start, flags) in [("GET /", "-00"), ("GET /traced", "-01")] {
        request(&running, start, "X-Team: from-header\r\n");
        assert!(header_values(&web.head(), "traceparent")[0].ends_with(flags), "{start}");
    }
    assert!(running.drain().join().unwrap());
    let spans =
        eventually(|| Some(exported.lock().unwrap().clone()).filter(|spans| spans.contains("serve /traced")));
    assert_eq!(
        ["try 3", "from-header", "kept-tag", "replaced-tag"].map(|text| spans.contains(text)),
        [true, true, true, false]
    );
}
