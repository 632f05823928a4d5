//! Flow-control windows grow for distant peers, within the worker's budget.

use std::future::poll_fn;
use std::io::Read;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use h2::SendStream;
use h2::server::Builder;
use http::{Request, Response};
use portcullis_model::{CircuitBreaker, Cluster, RetryLimit, TrafficPolicy};
use portcullis_proxy::{Bytes, Limits};

use crate::support::delay::{self, Http2Relay};
use crate::support::http2::{Http2, run};
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::http3::{Bare, Http3, STREAM_WINDOW, frame, section};
use crate::support::tls::{Ca, http3};
use crate::support::{Backend, Client, Gateway, Rules, TestProxy, eventually};
use crate::traffic_policy::model_with;

const RTT: Duration = Duration::from_millis(100);
/// The initial window of an HTTP/2 stream.
const INITIAL: u32 = 256 << 10;
/// The growth that these tests allow: no more than the smallest step, and so independent of the machine's speed.
const GROWTH: u32 = INITIAL / 2;

fn small_budget(limits: &mut Limits) {
    limits.window_growth_bytes = Bytes(GROWTH as usize);
}

/// The bytes of the budget that are in use.
fn reserved(running: &TestProxy) -> u32 {
    let metrics = running.metrics();
    let value = metrics.lines().find_map(|line| line.strip_prefix("portcullis_window_growth_bytes "));
    value.unwrap().parse().unwrap()
}

/// Sends data until `is_done`, which is given the bytes sent, or until the stream is reset.
async fn send_until(stream: &mut SendStream<bytes::Bytes>, is_done: impl Fn(usize) -> bool) {
    let mut sent = 0;
    while !is_done(sent) {
        stream.reserve_capacity(64 << 10);
        let Some(Ok(capacity)) = poll_fn(|cx| stream.poll_capacity(cx)).await else { return };
        if stream.send_data(vec![0; capacity].into(), false).is_err() {
            return;
        }
        sent += capacity;
    }
}

/// Uploads until `is_done`, and returns the response's status.
async fn upload(client: &mut Http2, is_done: impl Fn(usize) -> bool) -> u16 {
    let (response, mut body) = client.send_head(Request::post("http://a/").body(()).unwrap(), false).await;
    send_until(&mut body, is_done).await;
    let _ = body.send_data(bytes::Bytes::new(), true); // the response may have ended the stream
    response.await.unwrap().status().as_u16()
}

/// A backend that reads a request's body at once. Its response is endless for GET, and empty otherwise.
fn bulk_backend() -> Http2Backend {
    let mut settings = Builder::new();
    settings.initial_window_size(1 << 20).initial_connection_window_size(1 << 20);
    Http2Backend::handling(&settings, |mut incoming: IncomingRequest| async move {
        incoming.body().await;
        if incoming.request.method() != "GET" {
            return incoming.respond("");
        }
        send_until(&mut incoming.respond.send_response(Response::new(()), false).unwrap(), |_| false).await;
    })
}

fn h2c(backend: SocketAddr) -> Gateway {
    Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[backend])
}

fn has_grown(relay: &Http2Relay) -> bool {
    relay.sent_by_server().stream_windows.len() > 1
}

#[test]
fn an_upload_grows_its_windows_and_holds_the_budget_until_its_connection_ends() {
    let running = TestProxy::with_limits(&h2c(bulk_backend().address), small_budget);
    let [first, second] = [(); 2].map(|()| Http2Relay::to(running.address(), RTT, Duration::ZERO));
    run(async {
        let (mut one, mut other) =
            (Http2::connect(first.address).await, Http2::connect(second.address).await);
        assert_eq!(upload(&mut one, |sent| sent > 400 << 10).await, 200);
        assert_eq!(first.sent_by_server().pings, 0, "a small body is not measured");

        assert_eq!(upload(&mut one, |_| has_grown(&first)).await, 200);
        let sent = first.sent_by_server();
        assert_eq!((sent.stream_windows, sent.pings), (vec![INITIAL, INITIAL + GROWTH], 2));

        assert_eq!(upload(&mut other, |sent| sent > 2 << 20).await, 200);
        assert_eq!((second.sent_by_server().stream_windows, reserved(&running)), (vec![INITIAL], GROWTH));

        one.ended.abort();
        assert_eq!(upload(&mut other, |_| has_grown(&second)).await, 200);
        assert_eq!(second.sent_by_server().stream_windows, [INITIAL, INITIAL + GROWTH]);
    });
}

#[test]
fn an_idle_connection_is_closed_gracefully_and_returns_its_growth() {
    let running = TestProxy::with_limits(&h2c(bulk_backend().address), |limits| {
        limits.max_window_bytes = Bytes((INITIAL + GROWTH) as usize);
        limits.window_idle_timeout = RTT;
    });
    let relay = Http2Relay::to(running.address(), RTT, Duration::ZERO);
    run(async {
        let mut client = Http2::connect(relay.address).await;
        assert_eq!(upload(&mut client, |_| has_grown(&relay)).await, 200);
        (&mut client.ended).await.unwrap().unwrap();
    });
    assert_eq!(relay.sent_by_server().stream_windows, [INITIAL, INITIAL + GROWTH]);
    eventually(|| reserved(&running) == 0);
}

#[test]
fn delayed_ping_acknowledgements_gain_no_more_than_the_budget() {
    const BUDGET: u32 = 1 << 20;
    let running = TestProxy::with_limits(&h2c(bulk_backend().address), |limits| {
        limits.window_growth_bytes = Bytes(BUDGET as usize);
    });
    let relay = Http2Relay::to(running.address(), Duration::ZERO, 5 * RTT);
    let largest = || relay.sent_by_server().stream_windows.into_iter().max();
    run(async {
        let mut client = Http2::connect(relay.address).await;
        assert_eq!(upload(&mut client, |_| largest() >= Some(INITIAL + BUDGET)).await, 200);
        assert_eq!(upload(&mut client, |sent| sent > 8 << 20).await, 200);
        assert_eq!((largest(), reserved(&running)), (Some(INITIAL + BUDGET), BUDGET));
    });
    // The connection window is 1 MiB and the growth. Less than a third of it is withheld.
    let credit = 65_535 + relay.sent_by_server().connection_credit - relay.sent_by_client().data;
    assert!((1 << 20..=2 << 20).contains(&credit), "{credit}");
}

/// Only Linux limits what the socket to the backend takes.
#[cfg(all(target_os = "linux", not(feature = "portable")))]
#[test]
fn a_backend_that_does_not_read_grows_no_window() {
    let backend = Backend::scripted(|connection| connection.wait_for_end());
    let running = TestProxy::with_limits(&Gateway::to(backend.address), |limits| {
        limits.upstream_send_timeout = 10 * RTT;
    });
    for request in [Request::post("http://a/"), Request::post("http://a/").header("content-length", 16 << 20)]
    {
        let relay = Http2Relay::to(running.address(), RTT, Duration::ZERO);
        run(async {
            let mut client = Http2::connect(relay.address).await;
            let (response, mut body) = client.send_head(request.body(()).unwrap(), false).await;
            body.send_data(vec![0; 16 << 20].into(), true).unwrap();
            assert_eq!(response.await.unwrap().status(), 504);
        });
        assert_eq!((relay.sent_by_server().stream_windows, reserved(&running)), (vec![INITIAL], 0));
    }
}

#[test]
fn windows_that_are_set_stay_fixed_for_uploads() {
    let gateway = h2c(bulk_backend().address);
    let proxies = [
        TestProxy::with_limits(&gateway, |limits| limits.set("h2-window-bytes", "256Ki").unwrap()),
        TestProxy::start(
            &gateway.clone().client_options(|options| options.http2.stream_window = Some(INITIAL)),
        ),
        TestProxy::start(&gateway.client_options(|options| options.http2.connection_window = Some(1 << 20))),
    ];
    for running in proxies {
        let relay = Http2Relay::to(running.address(), RTT / 5, Duration::ZERO);
        run(async {
            assert_eq!(upload(&mut Http2::connect(relay.address).await, |sent| sent > 2 << 20).await, 200);
        });
        let sent = relay.sent_by_server();
        assert_eq!((sent.stream_windows, sent.pings), (vec![INITIAL], 0));
    }
}

/// Reads an endless response until `is_done`, which is given the bytes read. The response stays open.
fn download(running: &TestProxy, is_done: impl Fn(usize) -> bool) -> Client {
    let (mut client, mut buffer, mut read) = (running.client(), vec![0; 64 << 10], 0);
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    while !is_done(read) {
        assert!(read < 64 << 20, "not in time");
        client.stream.read_exact(&mut buffer).unwrap();
        read += buffer.len();
    }
    client
}

#[test]
fn a_download_from_a_distant_backend_grows_the_window_of_a_connection_that_others_do_not_join() {
    let backend = bulk_backend();
    let relay = Http2Relay::to(backend.address, RTT, Duration::ZERO);
    let running = TestProxy::with_limits(&h2c(relay.address), |limits| {
        small_budget(limits);
        limits.window_idle_timeout = 20 * RTT;
    });
    let client = download(&running, |_| relay.sent_by_client().stream_windows.len() > 1);
    let sent = relay.sent_by_client();
    assert_eq!(
        (sent.stream_windows, sent.pings, reserved(&running)),
        (vec![INITIAL, INITIAL + GROWTH], 2, GROWTH)
    );
    assert_eq!(running.send("DELETE / HTTP/1.1\r\nHost: a\r\n\r\n").status, 200);
    assert_eq!(backend.connections(), 2);
    drop(client);
    eventually(|| reserved(&running) == 0);
}

#[test]
fn a_client_that_does_not_read_grows_no_backend_window() {
    let relay = Http2Relay::to(bulk_backend().address, RTT, Duration::ZERO);
    let running = TestProxy::with_limits(&h2c(relay.address), |limits| limits.body_timeout = 5 * RTT);
    let _client = download(&running, |_| true);
    running.assert_metric("portcullis_requests_total{reason=\"client_timeout\"} 1");
    assert_eq!((relay.sent_by_client().stream_windows, reserved(&running)), (vec![INITIAL], 0));
}

#[test]
fn a_policy_with_a_window_or_a_circuit_breaker_keeps_the_backend_window_fixed() {
    const BREAKER: CircuitBreaker = CircuitBreaker {
        max_connections: 1,
        max_connections_per_endpoint: None,
        max_pending_requests: 1,
        max_requests: 10,
        retries: RetryLimit::Fixed(1),
    };
    let changes: [fn(&mut TrafficPolicy); 2] = [
        |policy| policy.http2.stream_window = Some(INITIAL),
        |policy| policy.circuit_breaker = Some(BREAKER),
    ];
    for change in changes {
        let relay = Http2Relay::to(bulk_backend().address, RTT / 10, Duration::ZERO);
        let mut running = TestProxy::unconfigured(TestProxy::options());
        let edit = |cluster: &mut Cluster| change(Arc::make_mut(&mut cluster.policy));
        running.apply(&model_with(&h2c(relay.address), edit));
        download(&running, |read| read > 6 << 20);
        let sent = relay.sent_by_client();
        assert_eq!((sent.stream_windows, sent.pings), (vec![INITIAL], 0));
    }
}

/// A proxy, a distant HTTP/3 client, and its endless response.
fn http3_download(limit: impl FnOnce(&mut Limits)) -> (TestProxy, Bare, quinn::RecvStream) {
    const HEADERS: u8 = 1;
    let ca = Ca::new();
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web-h2c"))
        .backend("web-h2c", &[bulk_backend().address]);
    let running = TestProxy::with_limits(&gateway, limit);
    let client = Http3::bare(delay::udp(running.quic(), RTT), "a.test", ca.client(&["h3"]));
    let get = [(":method", "GET"), (":scheme", "https"), (":authority", "a.test"), (":path", "/")];
    let (_, response) = client.unread(&frame(HEADERS, &section(&get)));
    (running, client, response)
}

fn read_bytes(client: &Bare, response: &mut quinn::RecvStream, bytes: usize) {
    client.run(response.read_exact(&mut vec![0; bytes])).unwrap();
}

#[test]
fn an_http3_download_grows_the_send_window_until_its_last_request_ends() {
    let (running, client, mut response) = http3_download(|limits| {
        small_budget(limits);
        limits.h3_send_bytes = Bytes(64 << 10); // a smaller start, so that the test needs little bandwidth
    });
    read_bytes(&client, &mut response, 512 << 10);
    eventually(|| {
        read_bytes(&client, &mut response, 64 << 10);
        reserved(&running) == GROWTH
    });
    drop(response);
    eventually(|| {
        client.run(tokio::task::yield_now());
        reserved(&running) == 0
    });
    assert_eq!(client.quic.close_reason(), None);
}

#[test]
fn an_http3_send_window_that_is_set_stays_fixed() {
    let (running, client, mut response) =
        http3_download(|limits| limits.set("h3-send-bytes", "64Ki").unwrap());
    read_bytes(&client, &mut response, 1 << 20);
    assert_eq!(reserved(&running), 0);
}

#[test]
fn an_http3_client_that_does_not_read_grows_no_window() {
    let (running, client, _response) = http3_download(|_| {});
    client.run(async {
        while client.quic.stats().udp_rx.bytes < u64::from(STREAM_WINDOW) {
            tokio::time::sleep(RTT / 10).await;
        }
    });
    assert_eq!(reserved(&running), 0);
}
