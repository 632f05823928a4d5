//! Bodies through a picker: tokens, large prompts, trailers, upgrades, and clients that leave.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use portcullis_e2e::http::get;
use portcullis_e2e::{Case, Engine, Engines};
use portcullis_testkit::{backend, wait_for};

use super::picker::{CallEvent, Picker};
use super::{FAIL_CLOSE, FAIL_OPEN, H2C, list, model_server, picker_service, routed_pool, runtime};

const PATIENCE: Duration = Duration::from_secs(20);
const STREAM_HEAD: &str =
    "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ntransfer-encoding: chunked\r\n\r\n";

/// A model server whose connections the test operates.
fn manual_server() -> (u16, Receiver<TcpStream>) {
    let (sender, connections) = mpsc::channel();
    (backend::spawn(move |socket| sender.send(socket).unwrap()).port(), connections)
}

/// Sends a prompt, for which the picker lists this port.
fn send_prompt(address: SocketAddr, port: u16, instructions: &str) -> TcpStream {
    let mut client = TcpStream::connect(address).unwrap();
    let headers =
        format!("host: a.test\r\nx-pick: {}\r\nx-do: {instructions}\r\ncontent-length: 6", list(&[port]));
    write!(client, "POST /pool HTTP/1.1\r\n{headers}\r\n\r\nprompt").unwrap();
    client
}

/// Reads up to the end of this text.
#[track_caller]
fn read_until(socket: &mut TcpStream, text: &str) -> String {
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let (mut received, mut byte) = (String::new(), [0]);
    while !received.ends_with(text) {
        socket.read_exact(&mut byte).unwrap_or_else(|error| panic!("no {text:?} in {received:?}: {error}"));
        received.push(byte[0].into());
    }
    received
}

#[track_caller]
fn expect_event(picker: &Picker, event: CallEvent) {
    assert_eq!(picker.events.recv_timeout(PATIENCE), Ok(event));
}

#[test]
fn tokens_pass_one_by_one_until_the_client_leaves() {
    let ((port, connections), picker) = (manual_server(), Picker::start("picker"));
    let yaml = picker_service("picker", picker.port()) + &routed_pool("pool", &[port], "picker", FAIL_CLOSE);
    let Some(engines) = Engines::start(&yaml) else { return };
    for engine in Engine::ALL {
        let mut client = send_prompt(engines.address(engine), port, "");
        let mut server = connections.recv_timeout(PATIENCE).unwrap();
        read_until(&mut server, "\r\n0\r\n\r\n");
        server.write_all(STREAM_HEAD.as_bytes()).unwrap();
        for number in 0..3 {
            let token = format!("data: {number}\n\n");
            write!(server, "{:x}\r\n{token}\r\n", token.len()).unwrap();
            read_until(&mut client, &token);
        }
        expect_event(&picker, CallEvent::Started);
        drop(client);
        assert_eq!(server.read(&mut [0]).unwrap(), 0, "{engine:?}");
        expect_event(&picker, CallEvent::Ended);
    }
}

#[test]
fn a_queued_request_is_reported_and_ends_with_its_client() {
    let (port, picker) = (model_server("a"), Picker::start("picker"));
    let yaml = picker_service("picker", picker.port()) + &routed_pool("pool", &[port], "picker", FAIL_CLOSE);
    let Some(engines) = Engines::start(&yaml) else { return };
    for engine in Engine::ALL {
        let client = send_prompt(engines.address(engine), port, "request=hang");
        expect_event(&picker, CallEvent::Started);
        if engine == Engine::Native {
            wait_for("the request to be listed", || {
                let waiting = get(engines.process(engine).admin, "localhost", "/tap/waiting").unwrap().text();
                if waiting.contains(r#""picker""#) { Ok(()) } else { Err(waiting) }
            });
        }
        drop(client);
        expect_event(&picker, CallEvent::Ended);
    }
}

#[test]
fn an_upgrade_reaches_the_pool() {
    let ((port, connections), picker) = (manual_server(), Picker::start("picker"));
    let yaml = picker_service("picker", picker.port()) + &routed_pool("pool", &[port], "picker", FAIL_OPEN);
    let Some(engines) = Engines::start(&yaml) else { return };
    let upgrade = "connection: upgrade\r\nupgrade: tokens\r\n\r\n";
    for engine in Engine::ALL {
        let mut client = TcpStream::connect(engines.address(engine)).unwrap();
        write!(client, "GET /pool HTTP/1.1\r\nhost: a.test\r\nx-pick: {}\r\n{upgrade}", list(&[port]))
            .unwrap();
        let mut server = connections.recv_timeout(PATIENCE).unwrap();
        let request = read_until(&mut server, "\r\n\r\n");
        assert_eq!(request.contains("x-picker"), engine == Engine::Native, "{request}");
        write!(server, "HTTP/1.1 101 Switching Protocols\r\n{upgrade}").unwrap();
        assert!(read_until(&mut client, "\r\n\r\n").starts_with("HTTP/1.1 101"));
        client.write_all(b"ping").unwrap();
        assert_eq!(read_until(&mut server, "ping"), "ping");
        server.write_all(b"pong").unwrap();
        assert_eq!(read_until(&mut client, "pong"), "pong");
    }
}

async fn read_body(mut body: h2::RecvStream) -> Result<(Vec<u8>, Option<HeaderMap>), h2::Error> {
    let mut data = Vec::new();
    while let Some(chunk) = body.data().await.transpose()? {
        body.flow_control().release_capacity(chunk.len())?;
        data.extend_from_slice(&chunk);
    }
    Ok((data, body.trailers().await?))
}

/// A model server with HTTP/2, which responds with the request's body and a gRPC status.
fn http2_server() -> u16 {
    async fn serve(socket: tokio::net::TcpStream) -> Result<(), h2::Error> {
        let mut connection = h2::server::handshake(socket).await?;
        while let Some((request, mut respond)) = connection.accept().await.transpose()? {
            tokio::spawn(async move {
                let (body, _) = read_body(request.into_body()).await?;
                let mut response = respond.send_response(http::Response::new(()), false)?;
                response.send_data(Bytes::from(body), false)?;
                response.send_trailers(HeaderMap::from_iter([("grpc-status".parse().unwrap(), 0.into())]))
            });
        }
        Ok(())
    }
    let address = backend::spawn(|socket| {
        socket.set_nonblocking(true).unwrap();
        socket.set_nodelay(true).unwrap();
        let _ = runtime().block_on(async { serve(tokio::net::TcpStream::from_std(socket).unwrap()).await });
    });
    address.port()
}

async fn post_http2(address: SocketAddr, port: u16, prompt: Bytes) -> (Vec<u8>, Option<HeaderMap>) {
    let socket = tokio::net::TcpStream::connect(address).await.unwrap();
    socket.set_nodelay(true).unwrap();
    let (mut client, connection) = h2::client::handshake(socket).await.unwrap();
    tokio::spawn(connection);
    let request =
        http::Request::post("http://a.test/h2c").header("x-pick", list(&[port])).header("te", "trailers");
    let (response, mut body) = client.send_request(request.body(()).unwrap(), false).unwrap();
    body.send_data(prompt, true).unwrap();
    read_body(response.await.unwrap().into_body()).await.unwrap()
}

#[test]
fn a_prompt_of_8_mib_arrives_whole() {
    let (http1, http2) = (model_server("a"), http2_server());
    let yaml = [
        picker_service("picker", Picker::start("picker").port()),
        routed_pool("http1", &[http1], "picker", FAIL_OPEN),
        routed_pool("h2c", &[http2], "picker", FAIL_CLOSE)
            .replace("  selector:", &format!("  {H2C}\n  selector:")),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    let prompt = "0123456789abcde ".repeat(1 << 19);
    let request = |name| Case::new(name, "POST", "/http1").header("x-pick", &list(&[http1]));
    engines.eventually(&request("the picker is healthy").backend_header("x-picker", "picker"));
    for engine in Engine::ALL {
        let response = engines.send(engine, &request("HTTP/1.1").body(&prompt));
        assert_eq!(
            (response.status, response.header("x-served")),
            (200, Some(&*list(&[http1]))),
            "{engine:?}"
        );
        assert!(response.text().split_once("\r\n\r\n").unwrap().1 == prompt, "{engine:?}: the body differs");

        let call = post_http2(engines.address(engine), http2, prompt.clone().into());
        let response = runtime().block_on(async { tokio::time::timeout(PATIENCE, call).await });
        let (body, trailers) = response.unwrap_or_else(|_| panic!("{engine:?}: no response over HTTP/2"));
        assert!(body == prompt.as_bytes(), "{engine:?}: the body differs over HTTP/2");
        assert_eq!(trailers.unwrap()["grpc-status"], "0", "{engine:?}");
    }
}

#[test]
fn a_request_that_the_picker_evicts_does_not_wait_for_its_model_server() {
    let (port, connections) = manual_server();
    let yaml = picker_service("picker", Picker::start("picker").port())
        + &routed_pool("pool", &[port], "picker", FAIL_CLOSE);
    let Some(engines) = Engines::start(&yaml) else { return };
    for engine in Engine::ALL {
        let mut client = send_prompt(engines.address(engine), port, "request=evict");
        assert!(read_until(&mut client, "saturated").starts_with("HTTP/1.1 429"), "{engine:?}");
        // Envoy may have read the eviction before it connected.
        if engine == Engine::Native {
            let mut cancelled = connections.recv_timeout(PATIENCE).unwrap();
            cancelled.read_to_end(&mut Vec::new()).unwrap();
        }
    }
}
