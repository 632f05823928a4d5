//! gRPC through the gateway with tonic as client and server: all call types, errors, and the memory of long
//! streams.

use std::convert::Infallible;
use std::fs;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, Stream, StreamExt, TryStreamExt};
use portcullis_e2e::{Portcullis, ports, program};
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder, Streaming};
use tonic::codegen::http;
use tonic::server::NamedService;
use tonic::transport::{Channel, Endpoint, Server, server::TcpIncoming};
use tonic::{Code, Request, Response, Status};
use tower::Service;

/// A codec that passes messages as raw bytes.
#[derive(Clone, Copy, Default)]
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Raw;
    type Decoder = Raw;

    fn encoder(&mut self) -> Raw {
        Raw
    }

    fn decoder(&mut self) -> Raw {
        Raw
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put(item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}

/// The service `test.Echo`. `Each` echoes messages, `Sum` returns their total length, `Many` returns as many as
/// requested, and `Metadata` returns the value of the named metadata key.
#[derive(Clone)]
struct Echo;

impl NamedService for Echo {
    const NAME: &'static str = "test.Echo";
}

impl Service<http::Request<tonic::body::Body>> for Echo {
    type Response = http::Response<tonic::body::Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<tonic::body::Body>) -> Self::Future {
        let method = Method(request.uri().path().to_owned());
        Box::pin(async move { Ok(tonic::server::Grpc::new(Raw).streaming(method, request).await) })
    }
}

struct Method(String);

impl Service<Request<Streaming<Bytes>>> for Method {
    type Response = Response<BoxStream<'static, Result<Bytes, Status>>>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Self::Response, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Streaming<Bytes>>) -> Self::Future {
        let method = std::mem::take(&mut self.0);
        Box::pin(async move {
            let metadata = request.metadata().clone();
            let mut messages = request.into_inner();
            Ok(Response::new(match &*method {
                "/test.Echo/Each" => messages.boxed(),
                "/test.Echo/Sum" => {
                    let sum = messages.try_fold(0, async |sum, message| Ok(sum + message.len())).await?;
                    stream::iter([Ok(sum.to_string().into())]).boxed()
                }
                "/test.Echo/Many" => {
                    let count = usize::from(messages.message().await?.unwrap_or_default().get_u16());
                    stream::iter((0..count).map(|number| Ok(number.to_string().into()))).boxed()
                }
                "/test.Echo/Metadata" => {
                    let name = messages.message().await?.unwrap_or_default();
                    let value = metadata.get(std::str::from_utf8(&name).unwrap_or_default());
                    let value = value.map_or(Bytes::new(), |value| Bytes::copy_from_slice(value.as_bytes()));
                    stream::iter([Ok(value)]).boxed()
                }
                _ => return Err(Status::not_found("none such")),
            }))
        })
    }
}

/// Starts the service.
async fn serve() -> SocketAddr {
    let incoming = TcpIncoming::bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let address = incoming.local_addr().unwrap();
    tokio::spawn(Server::builder().add_service(Echo).serve_with_incoming(incoming));
    address
}

/// A gateway whose GRPCRoute has the service and an unreachable backend.
fn gateway(port: u16, service: SocketAddr) -> (tempfile::TempDir, Portcullis) {
    let folder = tempfile::tempdir().unwrap();
    let resources = format!(
        r#"
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {{name: portcullis}}
spec: {{controllerName: portcullis.dev/gateway-controller}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: gw}}
spec: {{gatewayClassName: portcullis, listeners: [{{name: web, port: {port}, protocol: HTTP}}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {{name: calls}}
spec:
  parentRefs: [{{name: gw}}]
  rules:
    - matches: [{{method: {{service: test.Echo}}}}]
      filters:
        - type: RequestHeaderModifier
          requestHeaderModifier: {{set: [{{name: x-set, value: edge}}], remove: [x-gone]}}
      backendRefs: [{{name: echo, port: 80}}]
    - matches: [{{method: {{service: test.Nowhere}}}}]
      backendRefs: [{{name: nowhere, port: 80}}]
---
apiVersion: v1
kind: Service
metadata: {{name: echo}}
spec: {{ports: [{{port: 80}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: echo-1, labels: {{kubernetes.io/service-name: echo}}}}
addressType: IPv4
ports: [{{port: {}}}]
endpoints: [{{addresses: ["127.0.0.1"]}}]
---
apiVersion: v1
kind: Service
metadata: {{name: nowhere}}
spec: {{ports: [{{port: 80}}]}}
"#,
        service.port()
    );
    fs::write(folder.path().join("all.yaml"), resources).unwrap();
    // On a busy machine the round trips are long, so each window could grow to 16 MiB, which is no cost of a stream's length.
    let running = Portcullis::run(folder.path(), ["--limit", "max-window-bytes=1Mi"]);
    (folder, running)
}

struct Client(tonic::client::Grpc<Channel>);

impl Client {
    async fn connect(port: u16) -> Client {
        let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{port}")).unwrap();
        Client(tonic::client::Grpc::new(endpoint.connect().await.unwrap()))
    }

    async fn unary(&mut self, path: &'static str, request: Request<Bytes>) -> Result<Bytes, Status> {
        self.0.ready().await.unwrap();
        let path = http::uri::PathAndQuery::from_static(path);
        self.0.unary(request, path, Raw).await.map(Response::into_inner)
    }

    async fn streaming(
        &mut self,
        path: &'static str,
        messages: impl Stream<Item = Bytes> + Send + 'static,
    ) -> Result<Streaming<Bytes>, Status> {
        self.0.ready().await.unwrap();
        let path = http::uri::PathAndQuery::from_static(path);
        self.0.streaming(Request::new(messages), path, Raw).await.map(Response::into_inner)
    }
}

fn run(test: impl Future<Output = ()>) {
    program::binary(); // build it before the timeout starts
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let test: Pin<Box<dyn Future<Output = ()> + '_>> = Box::pin(test);
    runtime.block_on(async { tokio::time::timeout(Duration::from_secs(60), test).await.expect("in time") });
}

async fn all(responses: Streaming<Bytes>) -> Vec<Bytes> {
    responses.try_collect().await.unwrap()
}

#[test]
fn all_call_types_pass() {
    run(async {
        let port = ports::free();
        let _running = gateway(port, serve().await);
        let mut client = Client::connect(port).await;
        assert_eq!(client.unary("/test.Echo/Each", Request::new("one".into())).await.unwrap(), "one");
        let messages = || stream::iter(["a", "bc", ""].map(Bytes::from));
        assert_eq!(all(client.streaming("/test.Echo/Sum", messages()).await.unwrap()).await, ["3"]);
        let count = stream::iter([Bytes::copy_from_slice(&1000_u16.to_be_bytes())]);
        let many = all(client.streaming("/test.Echo/Many", count).await.unwrap()).await;
        assert_eq!((many.len(), &many[999][..]), (1000, &b"999"[..]));
        assert_eq!(
            all(client.streaming("/test.Echo/Each", messages()).await.unwrap()).await,
            ["a", "bc", ""]
        );
    });
}

/// Each message is echoed before the next one is sent.
#[test]
fn both_directions_of_a_stream_are_open_at_once() {
    run(async {
        let port = ports::free();
        let _running = gateway(port, serve().await);
        let mut client = Client::connect(port).await;
        let (sender, outgoing) = futures::channel::mpsc::unbounded();
        let mut responses = client.streaming("/test.Echo/Each", outgoing).await.unwrap();
        for number in 0..100 {
            sender.unbounded_send(Bytes::from(number.to_string())).unwrap();
            assert_eq!(responses.message().await.unwrap().unwrap(), number.to_string());
        }
        drop(sender);
        assert!(responses.message().await.unwrap().is_none());
    });
}

/// GRPCRoute's RequestHeaderModifier applies, and the client's deadline is forwarded.
#[test]
fn header_modifiers_apply_to_metadata() {
    run(async {
        let port = ports::free();
        let _running = gateway(port, serve().await);
        let mut client = Client::connect(port).await;
        let mut received_metadata = async |name: &'static str| {
            let mut request = Request::new(Bytes::from(name));
            request.set_timeout(Duration::from_secs(20));
            for (name, value) in [("x-set", "client"), ("x-gone", "client"), ("x-kept", "client")] {
                request.metadata_mut().insert(name, value.parse().unwrap());
            }
            client.unary("/test.Echo/Metadata", request).await.unwrap()
        };
        assert_eq!(
            (received_metadata("x-set").await, received_metadata("x-gone").await),
            ("edge".into(), Bytes::new())
        );
        assert_eq!(received_metadata("x-kept").await, "client");
        assert_eq!(received_metadata("grpc-timeout").await, "20000000u");
    });
}

#[test]
fn errors_of_the_service_and_of_the_gateway_are_grpc_statuses() {
    run(async {
        let port = ports::free();
        let _running = gateway(port, serve().await);
        let mut client = Client::connect(port).await;
        let mut failure = async |path| {
            let status = client.unary(path, Request::new(Bytes::new())).await.unwrap_err();
            (status.code(), status.message().to_owned())
        };
        assert_eq!(failure("/test.Echo/Unknown").await, (Code::NotFound, "none such".to_owned()));
        assert_eq!(failure("/test.Other/Each").await, (Code::Unimplemented, "no_rule".to_owned()));
        assert_eq!(failure("/test.Nowhere/Each").await, (Code::Unavailable, "no_endpoint".to_owned()));
    });
}

#[test]
fn a_long_stream_costs_no_memory() {
    const MESSAGE: usize = 64 << 10;
    // A debug build is slower.
    let slow = program::binary().ends_with("debug/portcullis");
    let long = if slow { 256 << 20 } else { 1 << 30 };
    run(async {
        let port = ports::free();
        let (_folder, running) = gateway(port, serve().await);
        let mut client = Client::connect(port).await;
        let mut peak_memory_streaming = async |bytes: usize| {
            let messages = stream::repeat(Bytes::from(vec![7; MESSAGE])).take(bytes / MESSAGE);
            let mut responses = client.streaming("/test.Echo/Each", messages).await.unwrap();
            let (mut echoed_bytes, mut peak) = (0, 0);
            while let Some(message) = responses.message().await.unwrap() {
                echoed_bytes += message.len();
                if echoed_bytes % (4 << 20) == 0 {
                    peak = running.resident().max(peak);
                }
            }
            assert_eq!(echoed_bytes, bytes);
            peak
        };
        let before = peak_memory_streaming(16 << 20).await;
        let peak = peak_memory_streaming(long).await;
        assert!(peak < before + (5 << 20), "{before} bytes before, {peak} at most");
    });
}
