//! The requests sent to each example, with their expected responders.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use portcullis_e2e::TestCa;
use portcullis_e2e::http::{self, Connection, Response};
use rustls::ClientConnection;
use rustls::pki_types::ServerName;
use serde_json::Value;

/// A request to a listener's port, and the expected responder.
pub(crate) enum Probe {
    /// `(port, host, path, service)`: an HTTP request, served by the Service's echo backend.
    Http(u16, &'static str, &'static str, &'static str),
    /// `(port, host, path)`: an HTTP request, served by the test's backend.
    Backend(u16, &'static str, &'static str),
    /// `(port, host, path, status)`: an HTTP request without a reachable backend, so that the proxy responds
    /// itself.
    Status(u16, &'static str, &'static str, u16),
    /// `(port, host, service)`: a gRPC call, served by the Service's echo backend.
    Grpc(u16, &'static str, &'static str),
    /// `(port, service)`: a TCP connection, served by the Service's echo backend.
    Tcp(u16, &'static str),
    /// `(port, SNI)`: a connection that starts with a ClientHello, served by the test's plaintext backend.
    Tls(u16, &'static str),
    /// `(port)`: a datagram, returned by a Service's echo backend.
    Udp(u16),
}

impl Probe {
    /// What is wrong with the response, if anything.
    pub(crate) fn mismatch(&self, offset: u16) -> Option<String> {
        match self {
            Probe::Http(port, host, path, service) => {
                echo_mismatch(&http::get(loopback(*port, offset), host, path), service)
            }
            Probe::Tcp(port, service) => {
                echo_mismatch(&http::get(loopback(*port, offset), "any", "/"), service)
            }
            Probe::Grpc(port, host, service) => {
                echo_mismatch(&send_grpc_call(loopback(*port, offset), host), service)
            }
            Probe::Backend(port, host, path) => {
                let response = http::get(loopback(*port, offset), host, path);
                let is_right = response.as_ref().is_ok_and(|response| response.text() == "backend");
                (!is_right).then(|| format!("port {port}: {response:?}"))
            }
            Probe::Status(port, host, path, status) => {
                let response = http::get(loopback(*port, offset), host, path);
                let is_right = response.as_ref().is_ok_and(|response| response.status == *status);
                (!is_right).then(|| format!("port {port}: {response:?}"))
            }
            Probe::Tls(port, name) => {
                let response = send_client_hello(loopback(*port, offset), name);
                let is_right = response.as_ref().is_ok_and(|response| response.ends_with("backend"));
                (!is_right).then(|| format!("port {port}: {response:?}"))
            }
            Probe::Udp(port) => {
                let response = send(loopback(*port, offset));
                let is_right = response.as_ref().is_ok_and(|response| response == "word");
                (!is_right).then(|| format!("port {port}: {response:?}"))
            }
        }
    }
}

fn loopback(port: u16, offset: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port + offset))
}

/// Describes the mismatch, unless the response comes from this Service's echo backend.
fn echo_mismatch(response: &std::io::Result<Response>, service: &str) -> Option<String> {
    let echoed = |response: &Response| serde_json::from_slice::<Value>(&response.body).unwrap_or_default();
    let is_right = response.as_ref().is_ok_and(|response| echoed(response)["service"] == *service);
    (!is_right).then(|| format!("{service} does not respond: {response:?}"))
}

fn send_grpc_call(address: SocketAddr, host: &str) -> std::io::Result<Response> {
    let mut connection = Connection::open(address)?;
    let headers = "Content-Type: application/grpc\r\nTE: trailers\r\nContent-Length: 0";
    connection
        .send(format!("POST /a.Service/Call HTTP/1.1\r\nHost: {host}\r\n{headers}\r\n\r\n").as_bytes())?;
    connection.receive("POST")
}

fn send_client_hello(address: SocketAddr, name: &'static str) -> std::io::Result<String> {
    let config = TestCa::default().client(&[]);
    let mut tls = ClientConnection::new(config, ServerName::try_from(name).unwrap()).unwrap();
    let mut hello = Vec::new();
    tls.write_tls(&mut hello)?;
    hello.extend(b"\r\n\r\n"); // the backend takes this as the end of a request
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    stream.write_all(&hello)?;
    let mut response = [0; 256];
    let length = stream.read(&mut response)?;
    Ok(String::from_utf8_lossy(&response[..length]).into_owned())
}

fn send(address: SocketAddr) -> std::io::Result<String> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    socket.set_read_timeout(Some(Duration::from_secs(10)))?;
    socket.connect(address)?;
    socket.send(b"word")?;
    let mut response = [0; 64];
    let length = socket.recv(&mut response)?;
    Ok(String::from_utf8_lossy(&response[..length]).into_owned())
}
