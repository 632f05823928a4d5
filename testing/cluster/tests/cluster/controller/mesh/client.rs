//! A blocking HTTP/1.1 client for Istio's echo server. It stays in the network namespace in which it connected.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{IpAddr, SocketAddr, TcpStream},
    time::Duration,
};

/// Long enough for a connection that waits for a restarted proxy.
const TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Connection(BufReader<TcpStream>);

#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    body: String,
}

/// Sends one request on a new connection.
pub(super) fn get(address: SocketAddr, path: &str) -> io::Result<Response> {
    Connection::open(address)?.get(path)
}

impl Connection {
    pub(super) fn open(address: SocketAddr) -> io::Result<Self> {
        Self::with_timeout(address, TIMEOUT)
    }

    pub(super) fn with_timeout(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_read_timeout(Some(timeout))?;
        Ok(Self(BufReader::new(stream)))
    }

    pub(super) fn get(&mut self, path: &str) -> io::Result<Response> {
        self.0.get_mut().write_all(format!("GET {path} HTTP/1.1\r\nHost: web\r\n\r\n").as_bytes())?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if self.0.read_line(&mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let head = head.to_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).expect(&head);
        let mut body = vec![0; length.parse().unwrap()];
        self.0.read_exact(&mut body)?;
        Ok(Response {
            status: head.split(' ').nth(1).unwrap().parse().unwrap(),
            body: String::from_utf8(body).unwrap(),
        })
    }
}

impl Response {
    /// The name of the pod that responded, or `None` for a local reply.
    pub(super) fn server(&self) -> Option<&str> {
        self.field("Hostname")
    }

    /// The address from which that pod got the request.
    pub(super) fn source(&self) -> IpAddr {
        self.field("IP").expect(&self.body).parse().unwrap()
    }

    fn field(&self, name: &str) -> Option<&str> {
        self.body.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
    }
}
