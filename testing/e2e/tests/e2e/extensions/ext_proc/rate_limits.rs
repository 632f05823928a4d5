//! Costs and limits of a global rate limit that a processor writes to dynamic metadata.

use std::sync::mpsc::{self, Sender};
use std::time::Duration;

use envoy_types::pb::envoy::service::ratelimit::v3::rate_limit_response::Code;
use envoy_types::pb::envoy::service::ratelimit::v3::rate_limit_service_server::{
    RateLimitService, RateLimitServiceServer,
};
use envoy_types::pb::envoy::service::ratelimit::v3::{RateLimitRequest, RateLimitResponse};
use portcullis_e2e::{Engine, Engines, echo, manifests};
use portcullis_testkit::ext_proc::serve_grpc;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use super::{HEADERS, get, processed, processor};

/// The first rule costs 1 and then `late/cost`, and its limit is `early/limit`. The second costs `early/cost`.
const LIMITS: &str = "rateLimit: {global: {rules: [\
    {limit: {requests: 9, unit: Hour, fromMetadata: {namespace: early, key: limit}}, \
     cost: {response: {from: Metadata, metadata: {namespace: late, key: cost}}}}, \
    {limit: {requests: 9, unit: Hour}, cost: {request: {from: Metadata, metadata: {namespace: early, key: cost}}}}]}}";

/// Allows everything, and reports each call as its costs, each followed by any limit.
struct Recorder(Sender<String>);

#[tonic::async_trait]
impl RateLimitService for Recorder {
    async fn should_rate_limit(
        &self,
        request: Request<RateLimitRequest>,
    ) -> Result<Response<RateLimitResponse>, Status> {
        let costs = request.into_inner().descriptors.into_iter().map(|descriptor| {
            let limit =
                descriptor.limit.map(|limit| format!(" of {}/{:?}", limit.requests_per_unit, limit.unit()));
            format!("{}{}", descriptor.hits_addend.unwrap().value, limit.unwrap_or_default())
        });
        self.0.send(costs.collect::<Vec<_>>().join(", ")).unwrap();
        Ok(Response::new(RateLimitResponse { overall_code: Code::Ok.into(), ..RateLimitResponse::default() }))
    }
}

#[test]
fn a_global_rate_limit_takes_its_costs_from_a_processor() {
    let (sender, calls) = mpsc::channel();
    let service = format!(
        "--rate-limit-service={}",
        serve_grpc(Routes::new(RateLimitServiceServer::new(Recorder(sender))))
    );
    let yaml = [
        echo::service("app") + &processor::service("a", None),
        processed("usage", &format!("{HEADERS}, metadata: {{writableNamespaces: [early, late]}}")),
        manifests::policy("BackendTrafficPolicy", "HTTPRoute", "usage", LIMITS),
    ];
    let options = |_| vec![&*service, "--rate-limit-timeout=10s"];
    let manifests = |_, port| manifests::http_gateway(port) + &yaml.concat();
    let Some(engines) = Engines::start_each(&Engine::ALL, options, manifests) else { return };
    // The metadata, and the costs in each call. A cost that is absent or out of range is left out.
    let cases: [(&str, &[&str]); 5] = [
        ("", &["1"]),
        ("early/cost#-1 late/cost#2000000000", &["1"]),
        ("early/cost#5", &["1, 5"]),
        ("quota", &["1 of 42/Hour"]),
        ("early/cost#0 late/cost#10", &["1, 0", "10"]),
    ];
    for engine in Engine::ALL {
        for (metadata, expected) in cases {
            assert_eq!(engines.send(engine, &get(metadata, "/usage", metadata)).status, 200);
            let costs: Vec<_> =
                expected.iter().map(|_| calls.recv_timeout(Duration::from_secs(10)).unwrap()).collect();
            assert_eq!(costs, expected, "{engine:?}: {metadata}");
        }
    }
}
