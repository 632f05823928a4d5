//! A client that sends raw bytes and parses responses strictly.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};

use super::TEST_TIMEOUT;

/// A connection to the proxy.
pub(crate) struct Client<S = TcpStream> {
    pub(crate) stream: S,
    input: Vec<u8>,
}

/// A complete response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TestResponse {
    pub(crate) status: u16,
    /// Names in lower case.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: String,
    /// Trailer lines after a chunked body.
    pub(crate) trailers: Vec<String>,
}

impl TestResponse {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(found, _)| found == name).map(|(_, value)| value.as_str())
    }
}

impl Client {
    pub(crate) fn connect(address: SocketAddr) -> Client {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        Client::over(stream)
    }

    /// Half-closes the connection.
    pub(crate) fn half_close(&self) {
        self.stream.shutdown(Shutdown::Write).unwrap();
    }
}

impl<S: Read + Write> Client<S> {
    pub(crate) fn over(stream: S) -> Client<S> {
        Client { stream, input: Vec::new() }
    }

    pub(crate) fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.stream.write_all(bytes.as_ref()).unwrap();
        self.stream.flush().unwrap();
    }

    /// A read with a timeout is interrupted when the process is stopped and continued: see signal(7).
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        loop {
            match self.stream.read(buffer) {
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                result => return result,
            }
        }
    }

    fn fill(&mut self) -> usize {
        let mut buffer = [0; 16 * 1024];
        let read = self.read(&mut buffer).expect("a response in time");
        self.input.extend_from_slice(&buffer[..read]);
        read
    }

    /// Everything up to and including `end`.
    pub(crate) fn read_until(&mut self, end: &str) -> String {
        loop {
            if let Some(at) = self.input.windows(end.len()).position(|window| window == end.as_bytes()) {
                let rest = self.input.split_off(at + end.len());
                return String::from_utf8(std::mem::replace(&mut self.input, rest)).unwrap();
            }
            assert_ne!(self.fill(), 0, "closed after {:?}", String::from_utf8_lossy(&self.input));
        }
    }

    pub(crate) fn read_exactly(&mut self, len: usize) -> String {
        String::from_utf8(self.read_bytes(len)).unwrap()
    }

    pub(crate) fn read_bytes(&mut self, len: usize) -> Vec<u8> {
        while self.input.len() < len {
            assert_ne!(self.fill(), 0, "closed after {:?}", String::from_utf8_lossy(&self.input));
        }
        let rest = self.input.split_off(len);
        std::mem::replace(&mut self.input, rest)
    }

    /// Reads until the connection is closed or reset.
    pub(crate) fn read_rest(&mut self) -> String {
        let mut buffer = [0; 16 * 1024];
        loop {
            match self.read(&mut buffer) {
                Ok(0) => break,
                Ok(read) => self.input.extend_from_slice(&buffer[..read]),
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => panic!("still open"),
                Err(_) => break,
            }
        }
        String::from_utf8_lossy(&std::mem::take(&mut self.input)).into_owned()
    }

    /// The next response's head.
    pub(crate) fn head(&mut self) -> TestResponse {
        let head = self.read_until("\r\n\r\n");
        let mut lines = head.trim_end().split("\r\n");
        let status = lines.next().unwrap();
        assert!(status.starts_with("HTTP/1.1 "), "{status}");
        let status = status[9..12].parse().unwrap();
        let header = |line: &str| {
            let (name, value) = line.split_once(':').unwrap();
            (name.to_ascii_lowercase(), value.trim().to_owned())
        };
        TestResponse {
            status,
            headers: lines.map(header).collect(),
            body: String::new(),
            trailers: Vec::new(),
        }
    }

    /// The next response, to a request that is not HEAD.
    pub(crate) fn read_response(&mut self) -> TestResponse {
        let mut response = self.head();
        if matches!(response.status, 100..=199 | 204 | 304) {
            return response;
        }
        if let Some(length) = response.header("content-length") {
            let length = length.parse().unwrap();
            response.body = self.read_exactly(length);
        } else if response.header("transfer-encoding") == Some("chunked") {
            (response.body, response.trailers) = self.chunks();
        } else {
            response.body = self.read_rest();
        }
        response
    }

    fn chunks(&mut self) -> (String, Vec<String>) {
        let mut body = String::new();
        loop {
            let line = self.read_until("\r\n");
            let len = usize::from_str_radix(line.trim_end(), 16).unwrap();
            if len == 0 {
                let mut trailers = Vec::new();
                loop {
                    let line = self.read_until("\r\n");
                    match line.trim_end() {
                        "" => return (body, trailers),
                        line => trailers.push(line.to_owned()),
                    }
                }
            }
            body.push_str(&self.read_exactly(len));
            assert_eq!(self.read_until("\r\n"), "\r\n");
        }
    }

    /// Sends a GET and reads its response.
    pub(crate) fn get(&mut self, host: &str, path: &str) -> TestResponse {
        self.send(format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n"));
        self.read_response()
    }
}
