//! A minimal HTTP/1.1 client that detects truncated responses.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The status line and headers, as received.
    pub head: String,
    /// The body, without chunk framing.
    pub body: Vec<u8>,
}

impl Response {
    /// The value of a header, if it is there.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        header_values(&self.head, name).next()
    }

    /// The body as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

fn header_values<'h>(head: &'h str, name: &str) -> impl Iterator<Item = &'h str> {
    let fields = head.lines().skip(1).filter_map(|line| line.split_once(':'));
    fields.filter(move |(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

/// The values of a header in a request or response head, joined by commas.
#[must_use]
pub fn joined_header(head: &str, name: &str) -> Option<String> {
    let values: Vec<&str> = header_values(head, name).collect();
    (!values.is_empty()).then(|| values.join(","))
}

/// Sends a GET request on a new connection.
///
/// # Errors
/// If the connection fails or the response is incomplete.
pub fn get(address: SocketAddr, host: &str, path: &str) -> io::Result<Response> {
    Connection::open(address)?.get(host, path)
}

/// A keep-alive connection over any stream.
pub struct Connection<S> {
    stream: S,
    buffer: Vec<u8>,
}

impl Connection<TcpStream> {
    /// Opens a plaintext connection.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn open(address: SocketAddr) -> io::Result<Connection<TcpStream>> {
        let stream = TcpStream::connect_timeout(&address, Duration::from_secs(5))?;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        stream.set_nodelay(true)?;
        Ok(Connection::over(stream))
    }
}

impl<S: Read + Write> Connection<S> {
    /// Uses an existing stream.
    pub fn over(stream: S) -> Connection<S> {
        Connection { stream, buffer: Vec::new() }
    }

    /// Sends a GET request and reads the response.
    ///
    /// # Errors
    /// As [`Connection::send`] and [`Connection::receive`].
    pub fn get(&mut self, host: &str, path: &str) -> io::Result<Response> {
        self.send(format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n").as_bytes())?;
        self.receive("GET")
    }

    /// Sends raw bytes.
    ///
    /// # Errors
    /// If the connection is closed.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)?;
        self.stream.flush()
    }

    /// Reads the response to a request with this method.
    ///
    /// # Errors
    /// If the connection closes or times out before the response is complete.
    pub fn receive(&mut self, method: &str) -> io::Result<Response> {
        let head = self.head()?;
        let status = head.get(9..12).and_then(|code| code.parse().ok()).ok_or_else(|| malformed(&head))?;
        let mut response = Response { status, head, body: Vec::new() };
        response.body = self.body(&response, method)?;
        Ok(response)
    }

    /// Reads a request's head and body, as a server.
    pub(crate) fn receive_request(&mut self) -> io::Result<(String, Vec<u8>)> {
        let head = self.head()?;
        let body = match joined_header(&head, "content-length") {
            Some(length) => self.take(length.parse().map_err(|_| malformed(&length))?)?,
            None if joined_header(&head, "transfer-encoding").is_some() => self.chunks()?,
            None => Vec::new(),
        };
        Ok((head, body))
    }

    fn head(&mut self) -> io::Result<String> {
        let end = loop {
            match find(&self.buffer, b"\r\n\r\n") {
                Some(at) => break at,
                None => self.fill()?,
            }
        };
        let head = String::from_utf8_lossy(&self.buffer[..end]).into_owned();
        self.buffer.drain(..end + 4);
        Ok(head)
    }

    fn body(&mut self, response: &Response, method: &str) -> io::Result<Vec<u8>> {
        if method == "HEAD" || response.status < 200 || matches!(response.status, 204 | 304) {
            return Ok(Vec::new());
        }
        if response.header("transfer-encoding").is_some() {
            return self.chunks();
        }
        match response.header("content-length") {
            Some(length) => self.take(length.parse().map_err(|_| malformed(length))?),
            None => self.rest(),
        }
    }

    fn chunks(&mut self) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        loop {
            let line = self.line()?;
            let size = usize::from_str_radix(line.split(';').next().unwrap_or(""), 16);
            let size = size.map_err(|_| malformed(&line))?;
            if size == 0 {
                while !self.line()?.is_empty() {} // trailers
                return Ok(body);
            }
            body.extend(self.take(size)?);
            self.take(2)?;
        }
    }

    fn line(&mut self) -> io::Result<String> {
        loop {
            if let Some(at) = find(&self.buffer, b"\r\n") {
                let line = String::from_utf8_lossy(&self.buffer[..at]).into_owned();
                self.buffer.drain(..at + 2);
                return Ok(line);
            }
            self.fill()?;
        }
    }

    fn take(&mut self, length: usize) -> io::Result<Vec<u8>> {
        while self.buffer.len() < length {
            self.fill()?;
        }
        Ok(self.buffer.drain(..length).collect())
    }

    /// Reads until the peer closes the connection.
    ///
    /// # Errors
    /// If the connection is reset or times out.
    pub fn rest(&mut self) -> io::Result<Vec<u8>> {
        let mut rest = std::mem::take(&mut self.buffer);
        self.stream.read_to_end(&mut rest)?;
        Ok(rest)
    }

    fn fill(&mut self) -> io::Result<()> {
        let mut part = [0; 16 * 1024];
        match self.stream.read(&mut part)? {
            0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "closed before the response was complete")),
            length => {
                self.buffer.extend_from_slice(&part[..length]);
                Ok(())
            }
        }
    }
}

fn find(text: &[u8], part: &[u8]) -> Option<usize> {
    text.windows(part.len()).position(|window| window == part)
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("malformed response: {what}"))
}
