//! On both engines, a backend connection that carried NTLM or Negotiate credentials is never handed to another client.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

use portcullis_e2e::http::Connection;
use portcullis_e2e::{Portcullis, manifests, ports};

use crate::process::local;

/// Responds with the number of the connection. It lives as long as the test's process.
fn numbering_backend() -> u16 {
    let listener = TcpListener::bind(local(0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for (number, stream) in listener.incoming().map(Result::unwrap).enumerate() {
            std::thread::spawn(move || {
                for _ in
                    BufReader::new(&stream).split(b'\n').map_while(Result::ok).filter(|line| line == b"\r")
                {
                    let response = format!("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n{number:04}");
                    let _ = (&stream).write_all(response.as_bytes());
                }
            });
        }
    });
    port
}

/// Which backend connection serves a request with these header lines.
fn served_on(client: &mut Connection<TcpStream>, headers: &[u8]) -> String {
    client.send(&[b"GET / HTTP/1.1\r\nHost: a.test\r\n", headers, b"\r\n"].concat()).unwrap();
    let response = client.receive("GET").unwrap();
    assert_eq!(response.status, 200);
    response.text()
}

fn check(engine: &[&str]) {
    let (port, file) = (ports::free(), tempfile::NamedTempFile::with_suffix(".yaml").unwrap());
    std::fs::write(&file, manifests::http(port) + &manifests::service("a", numbering_backend())).unwrap();
    let _running = Portcullis::run(file.path(), [&["--workers", "1"], engine].concat());
    let client = || Connection::open(local(port)).unwrap();
    for credentials in [
        &b"Authorization: NTLM TlRMTVNTUAAB\r\n"[..],
        b"authorization: negotiate YIIG\r\n",
        b"Proxy-Authorization: Ntlm TlRMTVNTUAAB\r\n",
        b"Authorization: Basic YQ==\r\nAuthorization: NTLM TlRMTVNTUAAB\r\n",
        b"Authorization: NTLM \xff\r\n",
    ] {
        let case = credentials.escape_ascii();
        let (mut alice, mut bob) = (client(), client());
        let hers = served_on(&mut alice, credentials);
        assert_ne!(served_on(&mut client(), b""), hers, "{case}");
        assert_ne!(served_on(&mut bob, credentials), hers, "{case}");
        assert_eq!(served_on(&mut alice, credentials), hers, "the handshake goes on: {case}");
        drop(alice);
        assert_ne!(served_on(&mut client(), credentials), hers, "{case}");
    }
    let pooled = served_on(&mut client(), b"");
    assert_eq!(
        served_on(&mut client(), b"Authorization: Bearer ntlm\r\n"),
        pooled,
        "all others share the pool"
    );
    assert_eq!(served_on(&mut client(), b""), pooled);
}

#[test]
fn the_native_engine_keeps_it_for_its_client() {
    check(&[]);
}

#[test]
fn envoy_keeps_it_for_its_client() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    check(&["--envoy", envoy.to_str().unwrap()]);
}
