//! gRPC-JSON transcoding, and health checks over HTTP/2.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use portcullis_e2e::manifests;
use portcullis_testkit::wait_for;

use super::route_filters::{extension_ref, filter};
use super::{TO_SERVICE_B, backend_policy, named_route, response, select_route, spawn_backend};
use crate::parity::backend::header;
use crate::parity::{ENVOY, Engines, NATIVE};

/// What backends have received: the product of the User-Agent, the host and the path.
type Seen = Arc<Mutex<BTreeSet<String>>>;

fn record(seen: &Seen, user_agent: &str, target: &str) {
    seen.lock().unwrap().insert(format!("{} {target}", user_agent.split('/').next().unwrap()));
}

/// Starts a gRPC server that responds to each call with its request message. Returns its port.
fn grpc_echo(seen: &Seen) -> u16 {
    let seen = Arc::clone(seen);
    let address = portcullis_testkit::backend::spawn(move |socket| {
        socket.set_nonblocking(true).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut connection =
                h2::server::handshake(tokio::net::TcpStream::from_std(socket).ok()?).await.ok()?;
            while let Some(Ok((request, respond))) = connection.accept().await {
                let user_agent =
                    request.headers().get("user-agent").map_or("", |value| value.to_str().unwrap());
                record(&seen, user_agent, &request.uri().to_string());
                tokio::spawn(echo_call(request.into_body(), respond));
            }
            Some(())
        });
    });
    address.port()
}

async fn echo_call(mut body: h2::RecvStream, mut respond: h2::server::SendResponse<Bytes>) -> Option<()> {
    let head = http::Response::builder().header("content-type", "application/grpc").body(()).unwrap();
    let mut echo = respond.send_response(head, false).ok()?;
    while let Some(Ok(data)) = body.data().await {
        echo.send_data(data, false).ok()?;
    }
    let status = (http::HeaderName::from_static("grpc-status"), http::HeaderValue::from(0));
    echo.send_trailers([status].into_iter().collect()).ok()
}

/// A Service whose port has the `appProtocol` of HTTP/2.
fn h2c_service(name: &str, port: u16) -> String {
    manifests::service(name, port).replacen("port: 80", "port: 80, appProtocol: kubernetes.io/h2c", 1)
}

#[test]
fn a_health_check_has_its_own_http_version_and_grpc_authority() {
    let seen = Seen::default();
    let of_http1 = Arc::clone(&seen);
    let http1 = spawn_backend(move |head| {
        record(&of_http1, header(head, "user-agent").unwrap_or_default(), head.lines().next().unwrap());
        response(200, "", "")
    });
    let http2 = grpc_echo(&seen);
    let mut manifests = manifests::service("b", http2) + &h2c_service("c", http1);
    for (route, service, check) in [
        ("two", "b", "type: HTTP, http: {path: /two, hostname: two.test, protocol: HTTP2}"),
        ("one", "c", "type: HTTP, disableConnectionReuse: true, http: {path: /one, protocol: HTTP1}"),
        ("calls", "b", "type: GRPC, grpc: {hostname: calls.test}"),
    ] {
        manifests += &named_route(route, &format!("backendRefs: [{{name: {service}, port: 80}}]"));
        manifests += &backend_policy("HTTPRoute", route, &format!("healthCheck: {{active: {{{check}}}}}"));
    }
    let Some(_engines) = Engines::with_policies(&manifests) else { return };
    let checks =
        ["http://two.test/two", "GET /one HTTP/1.1", "http://calls.test/grpc.health.v1.Health/Check"];
    let expected: BTreeSet<String> = ["Envoy", "Portcullis"]
        .iter()
        .flat_map(|agent| checks.map(|check| format!("{agent} {check}")))
        .collect();
    wait_for("all checks have arrived", || seen.lock().unwrap().len() >= expected.len());
    assert_eq!(*seen.lock().unwrap(), expected);
}

/// A length-delimited protobuf field.
fn field(number: usize, content: impl AsRef<[u8]>) -> Vec<u8> {
    let content = content.as_ref();
    [varint(number << 3 | 2), varint(content.len()), content.to_vec()].concat()
}

fn varint(number: usize) -> Vec<u8> {
    let low = u8::try_from(number & 0x7f).unwrap();
    if number < 0x80 { vec![low] } else { [vec![low | 0x80], varint(number >> 7)].concat() }
}

/// A ConfigMap and an HTTPRouteFilter for `shop.Cart/Get`, which is `GET /v1/{item_id}`. Only the message `Item` is defined.
fn transcoder(name: &str, message: &str) -> String {
    const HTTP_OPTION: usize = 72_295_728;
    const OPTIONAL_STRING_NUMBER_ONE: [u8; 6] = [0x18, 1, 0x20, 1, 0x28, 9];
    let item_id = [field(1, "item_id"), OPTIONAL_STRING_NUMBER_ONE.to_vec()].concat();
    let item = [field(1, "Item"), field(2, item_id)].concat();
    let options = field(HTTP_OPTION, field(2, "/v1/{item_id}"));
    let method = [field(1, "Get"), field(2, message), field(3, message), field(4, options)].concat();
    let service = [field(1, "Cart"), field(2, method)].concat();
    let file =
        [field(1, "shop.proto"), field(2, "shop"), field(4, item), field(6, service), field(12, "proto3")];
    let descriptors = BASE64_STANDARD.encode(field(1, file.concat()));
    let spec = format!(
        "grpcJSONTranscoder: {{protoDescriptor: {{valueRef: {{group: '', kind: ConfigMap, name: {name}}}}}, \
         printOptions: {{preserveProtoFieldNames: true}}}}"
    );
    manifests::config_map(name, &[("proto-descriptor", &descriptors)]) + &filter(name, &spec)
}

#[test]
fn envoy_transcodes_within_the_matched_rule_and_a_bad_descriptor_fails_only_its_own() {
    let seen = Seen::default();
    let route = |name| named_route(name, &format!("filters: [{}], {TO_SERVICE_B}", extension_ref(name)));
    let manifests = [
        h2c_service("b", grpc_echo(&seen)),
        transcoder("good", ".shop.Item"),
        route("good"),
        transcoder("bad", ".shop.Undefined"),
        route("bad"),
        // It would win if the transcoded path were matched.
        manifests::route_with_rules("method", "{matches: [{path: {value: /shop.Cart}}]}"),
    ];
    let Some(engines) = Engines::with_policies(&manifests.concat()) else { return };
    let get = |engine, route| engines.request(engine, "GET /v1/seven", &select_route(route));
    // Until then, a new Envoy has only parts of the route table.
    wait_for("Envoy has isolated the rejected rule", || {
        let responses = ["good", "bad", "plain"].map(|route| get(ENVOY, route));
        let statuses = responses.each_ref().map(|response| response.status);
        let is_final = statuses == [200, 500, 200] && responses[0].text() == r#"{"item_id":"seven"}"#;
        if is_final { Ok(()) } else { Err(format!("{responses:?}")) }
    });
    assert_eq!([get(NATIVE, "good").status, get(NATIVE, "plain").status], [500, 200]);
    assert_eq!(*seen.lock().unwrap(), BTreeSet::from([" http://a.test/shop.Cart/Get".to_owned()]));
}
