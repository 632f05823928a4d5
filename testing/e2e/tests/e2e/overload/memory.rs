//! Encoders and unread bodies count against the route that causes them.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use portcullis_e2e::files::wait_for_line;
use portcullis_e2e::manifests::{policy, prefix};
use portcullis_testkit::{backend, wait_for, wait_for_async};

use super::{Site, in_namespace, sent};

/// Requests pages that stall. Returns the clients, and how many of them get a compressed one.
fn request_pages(site: &Site, count: usize, coding: &str) -> (Vec<TcpStream>, usize) {
    let request = format!("GET /pages HTTP/1.1\r\nHost: a.test\r\nAccept-Encoding: {coding}\r\n\r\n");
    let clients: Vec<_> =
        (0..count).map(|_| sent(TcpStream::connect(site.address).unwrap(), &request)).collect();
    let is_compressed = |client: &&TcpStream| {
        let lines = BufReader::new(*client).lines().map(Result::unwrap);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        assert_eq!(head[0], "HTTP/1.1 200 OK");
        head.iter().any(|line| line.to_lowercase() == format!("content-encoding: {coding}"))
    };
    let compressed = clients.iter().filter(is_compressed).count();
    (clients, compressed)
}

#[test]
fn stalled_pages_lose_their_compression_and_a_neighbour_keeps_its_tunnels() {
    let site = Site::start("--core=0", &["--limit=memory-bytes=64Mi"]);
    let tunnels: Vec<_> = (0..300).map(|_| TcpStream::connect(site.tcp).unwrap()).collect();
    wait_for("the tunnels are open", || site.first.connections() == tunnels.len());

    let (clients, compressed) = request_pages(&site, 100, "br");
    assert!((10..25).contains(&compressed), "{compressed}");
    assert_eq!(site.metric("portcullis_overload_degraded_total"), clients.len() - compressed);
    site.assert_others_are_served();
    assert_eq!(site.first.connections(), tunnels.len());
    assert_eq!(site.actions("memory", "cancel_request"), 0);
}

#[test]
fn the_encoders_of_many_workers_together_stay_within_the_memory_limit() {
    let site = Site::start("--core=0", &["--limit=memory-bytes=64Mi", "--workers=16"]);
    let (_clients, compressed) = request_pages(&site, 200, "gzip");
    assert!((25..75).contains(&compressed), "{compressed}");
    site.assert_others_are_served();
    assert!(site.metric("portcullis_memory_used_bytes") < site.metric("portcullis_memory_limit_bytes"));
}

#[test]
fn downloads_beyond_a_routes_share_are_slowed_down_and_none_is_cut() {
    const FILE_BYTES: usize = 1 << 20;
    let response =
        format!("HTTP/1.1 200 OK\r\ncontent-length: {FILE_BYTES}\r\n\r\n{}", "x".repeat(FILE_BYTES));
    let files = backend::spawn(move |mut stream| {
        let _ = stream.read(&mut [0; 1024]).and_then(|_| stream.write_all(response.as_bytes()));
    });
    let route = in_namespace("two", &prefix("files", "/files", files.port()));
    let site = Site::start_with(&route, "--core=0", &["--limit=memory-bytes=40Mi"]);

    let request = "GET /files HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\n\r\n";
    let mut clients = Vec::new();
    wait_for("the route has all that it may hold", || {
        clients.extend((0..50).map(|_| sent(TcpStream::connect(site.address).unwrap(), request)));
        site.actions("memory", "reject_request") > 0
    });
    site.assert_others_are_served();

    let download = |mut client: &TcpStream| {
        let mut response = String::new();
        client.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 503") || body.len() == FILE_BYTES, "{head}: {}", body.len());
    };
    std::thread::scope(|scope| {
        for client in &clients {
            scope.spawn(|| download(client));
        }
    });
    assert_eq!(site.actions("memory", "cancel_request"), 0);
}

/// Sends a POST with a body of this many bytes, without waiting for its response.
async fn post(client: &SendRequest<Bytes>, path: &str, bytes: usize) -> ResponseFuture {
    let request = http::Request::post(format!("http://a.test{path}")).body(()).unwrap();
    let (response, mut body) = client.clone().ready().await.unwrap().send_request(request, false).unwrap();
    body.send_data(Bytes::from(vec![b'x'; bytes]), true).unwrap();
    response
}

/// A CDN sends the requests of all tenants over a few connections.
#[tokio::test]
async fn uploads_that_stall_on_a_shared_connection_do_not_block_a_neighbours_post() {
    // Their backend reads them, so it is the delay of a filter that stalls them.
    let delay = "faultInjection: {delay: {fixedDelay: 10m}}";
    let policy = policy("BackendTrafficPolicy", "HTTPRoute", "second", delay);
    let site = Site::start_with(&in_namespace("two", &policy), "--core=0", &["--limit=memory-bytes=40Mi"]);
    let stream = tokio::net::TcpStream::connect(site.address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let (client, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);

    let mut stalled = Vec::new();
    for _ in 0..120 {
        stalled.push(post(&client, "/second", 256 << 10).await);
    }
    wait_for_async("the route has all that it may hold", async || {
        site.actions("memory", "cancel_request") > 0
    })
    .await;
    assert_eq!(post(&client, "/quiet", 100 << 10).await.await.unwrap().status(), 200);
    wait_for_line(&site.log(), &["shedding load", "route=HTTPRoute/two/second"]);
}
