//! InferencePools with the Inference Extension's reference endpoint picker, which has a self-signed certificate.

use std::{collections::BTreeSet, net::Ipv4Addr};

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use kube::{
    Api,
    api::DynamicObject,
    core::{ApiResource, GroupVersionKind},
};
use portcullis_cluster_testing::{
    conformance::Engine,
    inference::{self, NAMESPACE, Pool, TARGET_PORTS},
    rights,
};
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::{net::TcpStream, time::timeout};

use crate::controller::{
    client::get,
    fixture::{Fixture, TIMEOUT, condition_status, status},
};

const CLOSED: Pool = Pool::new("closed");
const OPEN: Pool = Pool { app_protocol: "kubernetes.io/h2c", failure_mode: "FailOpen", ..Pool::new("open") };

/// Tells the reference picker which endpoints it may choose from.
const SELECTION: &str = "test-epp-endpoint-selection";

/// In this response header the reference picker repeats the served endpoint that the proxy reported to it.
const SERVED: &str = "x-conformance-test-served-endpoint";

/// The picker's own header in the protocol.
const DESTINATION: &str = "x-gateway-destination-endpoint";

/// In this response header the model server gives its own address.
const ENDPOINT: &str = "x-endpoint";

/// One rule with both pools, and the pods of one of them as a Service.
const SPLIT: &str = "
apiVersion: v1
kind: Service
metadata: {namespace: inference, name: plain}
spec: {selector: {app: closed}, ports: [{port: 8000}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: inference, name: split}
spec:
  parentRefs: [{name: native}, {name: envoy}]
  hostnames: [split.test]
  rules:
  - backendRefs:
    - {group: inference.networking.k8s.io, kind: InferencePool, name: closed}
    - {group: inference.networking.k8s.io, kind: InferencePool, name: open}
    - {name: plain, port: 8000}
";

/// A cluster with both pools behind one engine's Gateway.
struct Pools {
    fixture: Fixture,
    engine: Engine,
    address: Ipv4Addr,
}

impl Pools {
    async fn start(engine: Engine) -> Option<Self> {
        let mut fixture = Fixture::for_inference(inference::gateway_name(engine)).await?;
        fixture.cluster.install_inference_pool_crd().unwrap();
        let address = fixture.cluster.start_inference_gateway(engine).await.unwrap();
        fixture.cluster.start_pools(&[CLOSED, OPEN]).unwrap();
        Some(Self { fixture, engine, address })
    }

    /// Sends a completion request on a new connection, and returns the response before its body is read.
    async fn send(&self, name: &str, headers: &[(&str, &str)], completion: &Value) -> Response<Incoming> {
        let stream = TcpStream::connect((self.address, 80)).await.unwrap();
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        let mut request = Request::post("/v1/completions").header("host", format!("{name}.test"));
        for (header, value) in headers {
            request = request.header(*header, *value);
        }
        let request = request.body(Full::new(Bytes::from(completion.to_string()))).unwrap();
        timeout(TIMEOUT, sender.send_request(request)).await.unwrap().unwrap()
    }

    /// Asks for three tokens. A successful response must have all of them.
    async fn complete(&self, name: &str, headers: &[(&str, &str)], prompt: &str) -> Response<()> {
        let response = self.send(name, headers, &json!({"prompt": prompt, "max_tokens": 3})).await;
        let (head, body) = response.into_parts();
        let body = timeout(TIMEOUT, body.collect()).await.unwrap().unwrap().to_bytes();
        if head.status == StatusCode::OK {
            let events = String::from_utf8_lossy(&body);
            assert_eq!(events.matches("token-").count(), 3, "{events}");
            assert!(events.ends_with("data: [DONE]\n\n"), "{events}");
        }
        Response::from_parts(head, ())
    }

    /// Every pod's address with every target port.
    async fn endpoints(&self, pool: Pool) -> Vec<String> {
        let pods = self.fixture.cluster.inference_pods(&format!("app={}", pool.name)).await.unwrap();
        let addresses = pods.into_iter().filter_map(|pod| pod.status?.pod_ip);
        addresses.flat_map(|ip| TARGET_PORTS.map(|port| format!("{ip}:{port}"))).collect()
    }

    /// Waits until the picker and the proxy both know this many endpoints, and returns them.
    async fn wait_for_endpoints(&self, pool: Pool, count: usize) -> Vec<String> {
        let endpoints = wait_for_async("the pods have addresses", async || {
            Some(self.endpoints(pool).await).filter(|endpoints| endpoints.len() == count)
        })
        .await;
        for endpoint in &endpoints {
            wait_for_async(&format!("the picker's choice of {endpoint} is followed"), async || {
                let response = self.complete(pool.name, &[(SELECTION, endpoint)], "").await;
                let is_followed = header(&response, SERVED) == Some(endpoint);
                if is_followed { Ok(()) } else { Err(format!("{response:?}")) }
            })
            .await;
        }
        endpoints
    }

    fn scale(&self, deployment: &str, replicas: u8) {
        let replicas = format!("--replicas={replicas}");
        self.fixture.kubectl(&["scale", "deployment", deployment, &replicas, "--namespace", NAMESPACE]);
    }

    /// Each endpoint is asked for several times in a row, which no other load balancing would produce.
    async fn assert_the_picker_chooses(&self, pool: Pool, protocol: &str) {
        for endpoint in self.wait_for_endpoints(pool, 4).await {
            for _ in 0..3 {
                let response = self.complete(pool.name, &[(SELECTION, &endpoint)], "").await;
                assert_eq!(header(&response, ENDPOINT), Some(&*endpoint));
                assert_eq!(header(&response, SERVED), Some(&*endpoint));
                assert_eq!(header(&response, "x-protocol"), Some(protocol));
            }
        }
    }

    async fn assert_the_client_does_not_choose(&self) {
        let endpoints = self.endpoints(CLOSED).await;
        let headers = [(SELECTION, &*endpoints[0]), (DESTINATION, &*endpoints[1])];
        let response = self.complete(CLOSED.name, &headers, "").await;
        assert_eq!(header(&response, ENDPOINT), Some(&*endpoints[0]));
    }

    async fn assert_a_large_prompt_arrives(&self, pool: Pool) {
        let prompt: String = (0..1_000_000).map(|number| format!("{number} ")).collect();
        let response = self.complete(pool.name, &[], &prompt).await;
        let digest: String = Sha256::digest(&prompt).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(header(&response, "x-prompt-sha256"), Some(&*digest), "{response:?}");
    }

    /// The second token would take an hour, so the first one cannot have been buffered.
    async fn assert_tokens_stream_until_the_client_leaves(&self, pool: Pool) {
        let completion = json!({"max_tokens": 2, "token_interval_ms": 3_600_000});
        let mut response = self.send(pool.name, &[], &completion).await;
        let frame = timeout(TIMEOUT, response.frame()).await.unwrap().unwrap().unwrap();
        assert!(String::from_utf8_lossy(frame.data_ref().unwrap()).contains("token-0"));

        let url = format!("http://{}/active", header(&response, ENDPOINT).unwrap());
        let active =
            || self.fixture.cluster.network().command("curl").args(["-sS", &url]).output().unwrap().stdout;
        assert_eq!(active(), b"1");
        drop(response);
        wait_for_async("the model server's request is cancelled", async || active() == b"0").await;
    }

    /// A picker knows only its own pool, so a response with both headers alike has passed the right one.
    async fn assert_one_rule_splits(&self) {
        self.fixture.cluster.apply(SPLIT).unwrap();
        let open = self.endpoints(OPEN).await;
        let mut backends = BTreeSet::new();
        wait_for_async("each backend has served a request", async || {
            let response = self.complete("split", &[], "").await;
            if let Some(endpoint) = header(&response, ENDPOINT) {
                let served = header(&response, SERVED);
                assert!(served.is_none_or(|served| served == endpoint), "{response:?}");
                backends.insert((served.is_some(), open.iter().any(|member| member == endpoint)));
            }
            backends.len() >= 3
        })
        .await;
        assert_eq!(backends, BTreeSet::from([(false, false), (true, false), (true, true)]));
    }

    async fn assert_failure_modes(&self) {
        for pool in [CLOSED, OPEN] {
            self.scale(&pool.picker(), 0);
            let selector = format!("app={}", pool.picker());
            wait_for_async("the picker is gone", async || {
                self.fixture.cluster.inference_pods(&selector).await.unwrap().is_empty()
            })
            .await;
        }
        let response = self.complete(CLOSED.name, &[], "").await;
        assert!(response.status().is_server_error(), "{response:?}");
        assert_eq!(header(&response, ENDPOINT), None);

        let endpoints = self.endpoints(OPEN).await;
        let mut reached = BTreeSet::new();
        // Envoy may choose at random: 80 requests miss one of four endpoints once in 10^9 runs.
        for _ in 0..80 {
            let response = self.complete(OPEN.name, &[(DESTINATION, &endpoints[0])], "").await;
            assert_eq!(response.status(), StatusCode::OK);
            reached.extend(header(&response, ENDPOINT).map(str::to_owned));
        }
        assert_eq!(reached, endpoints.into_iter().collect());
        self.assert_a_large_prompt_arrives(OPEN).await;
    }

    async fn assert_the_status_follows_the_routes(&self) {
        let gateway = inference::gateway_name(self.engine);
        wait_for_parents(&self.fixture, CLOSED.name, &[(gateway, "True", "True")]).await;
        self.fixture.kubectl(&["delete", "service", &CLOSED.picker(), "--namespace", NAMESPACE]);
        wait_for_parents(&self.fixture, CLOSED.name, &[(gateway, "True", "False")]).await;
        self.fixture.kubectl(&["delete", "httproute", CLOSED.name, "split", "--namespace", NAMESPACE]);
        wait_for_parents(&self.fixture, CLOSED.name, &[]).await;
    }
}

fn header<'a, B>(response: &'a Response<B>, name: &str) -> Option<&'a str> {
    response.headers().get(name).map(|value| value.to_str().unwrap())
}

/// Waits until a pool's parents are these, each as its name with the statuses of `Accepted` and `ResolvedRefs`.
async fn wait_for_parents(fixture: &Fixture, pool: &str, expected: &[(&str, &str, &str)]) {
    let kind = GroupVersionKind::gvk("inference.networking.k8s.io", "v1", "InferencePool");
    let pools: Api<DynamicObject> =
        Api::namespaced_with(fixture.client.clone(), NAMESPACE, &ApiResource::from_gvk(&kind));
    wait_for_async(&format!("the parents of {pool} are {expected:?}"), async || {
        let pool = pools.get(pool).await.unwrap();
        let parents = status(&pool)["parents"].as_array().into_iter().flatten().map(|parent| {
            let condition = |name| condition_status(parent, name).unwrap_or_default();
            (parent["parentRef"]["name"].as_str().unwrap(), condition("Accepted"), condition("ResolvedRefs"))
        });
        if parents.eq(expected.iter().copied()) { Ok(()) } else { Err(status(&pool).to_string()) }
    })
    .await;
}

async fn a_fleet_follows_the_reference_picker(engine: Engine) {
    let Some(pools) = Pools::start(engine).await else { return };
    for (pool, protocol) in [(CLOSED, "HTTP/1.1"), (OPEN, "HTTP/2.0")] {
        pools.assert_the_picker_chooses(pool, protocol).await;
        pools.assert_a_large_prompt_arrives(pool).await;
        pools.assert_tokens_stream_until_the_client_leaves(pool).await;
    }
    pools.assert_the_client_does_not_choose().await;
    pools.assert_one_rule_splits().await;

    pools.scale(CLOSED.name, 3);
    pools.wait_for_endpoints(CLOSED, 6).await;

    pools.assert_failure_modes().await;
    pools.assert_the_status_follows_the_routes().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_native_fleet_follows_the_reference_picker() {
    a_fleet_follows_the_reference_picker(Engine::NativeFleet).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_envoy_fleet_follows_the_reference_picker() {
    a_fleet_follows_the_reference_picker(Engine::Envoy).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_is_served_when_the_crd_is_installed_after_the_controller() {
    let Some(fixture) = Fixture::for_inference("example").await else { return };
    let fixture = fixture.with_controller().await;
    fixture.cluster.install_inference_pool_crd().unwrap();
    fixture.kubectl(&["apply", "--filename", inference::example().to_str().unwrap()]);
    let address = fixture.address(NAMESPACE, "models").await;

    let mut pods = BTreeSet::new();
    wait_for_async("both pods have responded", async || {
        if let Ok((200, body)) = get(&address, "models.test", "/v1/models").await {
            pods.extend(body.lines().filter(|line| line.contains("\"pod\": \"llm-")).map(str::to_owned));
        }
        pods.len() == 2
    })
    .await;
    wait_for_parents(&fixture, "llm", &[("models", "True", "True")]).await;

    // `list` and `get` are only needed without streaming lists, and when a watch lags.
    let mut unused = rights::unused(rights::CONTROLLER, &fixture.cluster.log("audit").unwrap()).unwrap();
    unused.retain(|permission| {
        permission.resource == "pods" || permission.resource.starts_with("inferencepools")
    });
    unused.retain(|permission| !["list", "get"].contains(&&*permission.verb));
    assert_eq!(unused, BTreeSet::new());
}
