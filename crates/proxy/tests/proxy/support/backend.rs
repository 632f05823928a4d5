//! Scripted backends, with one thread per connection.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};

use super::TEST_TIMEOUT;
use super::client::Client;

/// An HTTP/1.1 test backend on a loopback port.
pub(crate) struct Backend {
    pub(crate) address: SocketAddr,
    connections: Arc<AtomicUsize>,
    heads: Receiver<String>,
}

/// A connection that a script serves.
pub(crate) struct Connection {
    client: Client,
    heads: Sender<String>,
    /// The index of this connection at the backend, from 0.
    pub(crate) number: usize,
}

impl Connection {
    /// Reads the next request's head; `None` once the connection has closed.
    pub(crate) fn request(&mut self) -> Option<String> {
        let mut byte = [0];
        if !matches!(self.client.stream.peek(&mut byte), Ok(1)) {
            return None;
        }
        let head = self.client.read_until("\r\n\r\n");
        let _ = self.heads.send(head.clone());
        Some(head)
    }

    #[cfg(target_os = "linux")]
    pub(crate) fn peer(&self) -> SocketAddr {
        self.client.stream.peer_addr().unwrap()
    }

    pub(crate) fn write(&mut self, bytes: impl AsRef<[u8]>) {
        let _ = self.client.stream.write_all(bytes.as_ref());
    }

    /// Responds with a body.
    pub(crate) fn respond(&mut self, body: &str) {
        self.write(format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()));
    }

    pub(crate) fn read_exactly(&mut self, len: usize) -> String {
        self.client.read_exactly(len)
    }

    pub(crate) fn read_bytes(&mut self, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        self.client.stream.read_exact(&mut bytes).unwrap();
        bytes
    }

    pub(crate) fn read_until(&mut self, end: &str) -> String {
        self.client.read_until(end)
    }

    /// Waits for the end of the connection, which must be a reset, and reads nothing.
    pub(crate) fn wait_for_end(&self) {
        super::eventually(|| self.client.stream.take_error().unwrap());
    }

    /// Makes the connection end with a reset when the script returns.
    pub(crate) fn reset(&self) {
        let socket = socket2::SockRef::from(&self.client.stream);
        socket.set_linger(Some(std::time::Duration::ZERO)).unwrap();
    }

    pub(crate) fn half_close(&self) {
        let _ = self.client.stream.shutdown(Shutdown::Write);
    }

    /// Reads until the connection closes.
    pub(crate) fn read_rest(&mut self) -> String {
        self.client.read_rest()
    }
}

impl Backend {
    /// Serves every connection by a script.
    pub(crate) fn scripted(script: impl Fn(&mut Connection) + Send + Sync + 'static) -> Backend {
        Backend::scripted_at(([127, 0, 0, 1], 0).into(), script)
    }

    /// The same at another local address.
    pub(crate) fn scripted_at(
        address: SocketAddr,
        script: impl Fn(&mut Connection) + Send + Sync + 'static,
    ) -> Backend {
        let listener = TcpListener::bind(address).unwrap();
        let address = listener.local_addr().unwrap();
        let connections = Arc::new(AtomicUsize::new(0));
        let (counted, script) = (Arc::clone(&connections), Arc::new(script));
        let (heads, received) = channel();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let stream: TcpStream = stream.unwrap();
                stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
                stream.set_nodelay(true).unwrap();
                let number = counted.fetch_add(1, Ordering::SeqCst);
                let mut connection =
                    Connection { client: Client::over(stream), heads: heads.clone(), number };
                let script = Arc::clone(&script);
                std::thread::spawn(move || script(&mut connection));
            }
        });
        Backend { address, connections, heads: received }
    }

    /// Responds to every request, which has no body, with its name.
    pub(crate) fn named(name: &'static str) -> Backend {
        Backend::scripted(move |connection| {
            while connection.request().is_some() {
                connection.respond(name);
            }
        })
    }

    /// Reads a request and never responds.
    pub(crate) fn silent() -> Backend {
        Backend::scripted(|connection| {
            connection.request();
            connection.read_rest();
        })
    }

    /// Responds to a request with `late` when signalled.
    pub(crate) fn late() -> (Backend, Sender<()>) {
        let (release, released) = channel();
        let released = Mutex::new(released);
        let backend = Backend::scripted(move |connection| {
            connection.request();
            released.lock().unwrap().recv().unwrap();
            connection.respond("late");
        });
        (backend, release)
    }

    /// The head of the next request that came.
    pub(crate) fn head(&self) -> String {
        self.heads.recv_timeout(TEST_TIMEOUT).expect("a request in time")
    }

    /// Whether no unread request has arrived.
    pub(crate) fn no_more_heads(&self) -> bool {
        self.heads.try_recv().is_err()
    }

    /// How many connections were accepted.
    pub(crate) fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

/// An address that refuses connections.
pub(crate) fn closed_port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], portcullis_testkit::ports::free()))
}

/// An address where connects hang while the sockets live, because its accept queue is full.
pub(crate) fn full_backlog() -> (Vec<socket2::Socket>, SocketAddr) {
    let socket = || socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    let listener = socket();
    listener.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    listener.listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    let mut sockets = vec![listener];
    for _ in 0..3 {
        let waiting = socket();
        waiting.set_nonblocking(true).unwrap();
        let _ = waiting.connect(&address); // the connect is still pending
        sockets.push(waiting);
    }
    (sockets, address.as_socket().unwrap())
}

/// The values of all headers with this name in a head, ignoring the name's case.
pub(crate) fn header_values(head: &str, name: &str) -> Vec<String> {
    let fields = head.lines().skip(1).filter_map(|line| line.split_once(": "));
    fields
        .filter(|(found, _)| found.eq_ignore_ascii_case(name))
        .map(|(_, value)| value.trim().to_owned())
        .collect()
}
