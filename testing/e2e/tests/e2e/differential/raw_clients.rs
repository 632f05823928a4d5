//! Clients that send any bytes as a request target, which HTTP libraries refuse to do. Each waits for the end of
//! the response and ignores its content.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use portcullis_e2e::TestCa;
use portcullis_e2e::http::Connection;
use quinn::crypto::rustls::QuicClientConfig;

/// A request without a body, for the host `a.test`. Names and values must be shorter than 127 bytes.
#[derive(Clone, Copy)]
pub(crate) struct RawRequest<'a> {
    pub(crate) method: &'a str,
    pub(crate) target: &'a [u8],
    pub(crate) headers: &'a [(&'a str, &'a str)],
}

impl<'a> RawRequest<'a> {
    pub(crate) fn send_http1(self, server: SocketAddr) {
        let headers: String =
            self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let rest = format!(" HTTP/1.1\r\nHost: a.test\r\n{headers}\r\n");
        let mut connection = Connection::open(server).unwrap();
        connection.send(&[self.method.as_bytes(), b" ", self.target, rest.as_bytes()].concat()).unwrap();
        connection.receive(self.method).unwrap();
    }

    pub(crate) fn send_http2(self, server: SocketAddr) {
        const END_STREAM: u8 = 0x1;
        // RFC 7541 §6.2.2: literals with a literal name.
        let literal = |(name, value): (&str, &[u8])| {
            [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value].concat()
        };
        let block: Vec<u8> = self.fields("http").flat_map(literal).collect();
        let preface_and_settings = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
        // A HEADERS frame (type 1) with END_STREAM and END_HEADERS (flags 5) on stream 1.
        let headers = [&(block.len() as u32).to_be_bytes()[1..], b"\x01\x05\0\0\0\x01", &block].concat();
        let mut stream = TcpStream::connect(server).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        stream.write_all(&[&preface_and_settings[..], &headers].concat()).unwrap();
        loop {
            let mut header = [0; 9];
            stream.read_exact(&mut header).unwrap();
            let [_, high, low, kind, flags, ..] = header;
            stream.read_exact(&mut vec![0; usize::from(u16::from_be_bytes([high, low]))]).unwrap();
            // DATA or HEADERS that ends the stream, RST_STREAM, or GOAWAY.
            if matches!((kind, flags & END_STREAM), (0 | 1, END_STREAM) | (3 | 7, _)) {
                return;
            }
        }
    }

    pub(crate) fn send_http3(self, server: SocketAddr, ca: &TestCa) {
        // RFC 9204 §4.5.6: literals with a literal name, whose length has a 3-bit prefix.
        let literal = |(name, value): (&str, &[u8])| {
            let length = name.len() as u8;
            let prefix = if length < 7 { vec![0x20 | length] } else { vec![0x27, length - 7] };
            [&prefix, name.as_bytes(), &[value.len() as u8], value].concat()
        };
        let section: Vec<u8> = [0, 0].into_iter().chain(self.fields("https").flat_map(literal)).collect();
        // A HEADERS frame (type 1), with its length as a two-byte variable-length integer.
        let headers = [&[0x1][..], &(0x4000 | section.len() as u16).to_be_bytes(), &section].concat();
        let config =
            quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(ca.client(&[b"h3"])).unwrap()));
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let endpoint = quinn::Endpoint::client((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
            let connection = endpoint.connect_with(config, server, "a.test").unwrap().await.unwrap();
            let mut control = connection.open_uni().await.unwrap();
            control.write_all(b"\0\x04\0").await.unwrap(); // the stream type, and empty SETTINGS
            let (mut send, mut receive) = connection.open_bi().await.unwrap();
            send.write_all(&headers).await.unwrap();
            send.finish().unwrap();
            let _ = receive.read_to_end(usize::MAX).await; // a reset ends the response too
        });
    }

    fn fields(self, scheme: &'a str) -> impl Iterator<Item = (&'a str, &'a [u8])> {
        let as_bytes = |(name, value): (&'a str, &'a str)| (name, value.as_bytes());
        let pseudo = [(":method", self.method), (":scheme", scheme), (":authority", "a.test")].map(as_bytes);
        pseudo.into_iter().chain([(":path", self.target)]).chain(self.headers.iter().copied().map(as_bytes))
    }
}
