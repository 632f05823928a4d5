//! Mock backends on loopback.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// Starts a TCP server that calls `handle` on a new thread for each connection. It runs until the process exits.
pub fn spawn(handle: impl Fn(TcpStream) + Send + Sync + 'static) -> SocketAddr {
    let (listener, address) = bind();
    let handle = Arc::new(handle);
    thread::spawn(move || {
        while let Ok((stream, _)) = listener.accept() {
            let handle = Arc::clone(&handle);
            thread::spawn(move || handle(stream));
        }
    });
    address
}

fn bind() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
    let address = listener.local_addr().expect("a bound socket has an address");
    (listener, address)
}

/// An HTTP/1.1 server that responds to every request with its name as the body. It stops accepting when dropped.
pub struct Backend {
    /// The address that it listens on.
    pub address: SocketAddr,
    stopped: Arc<AtomicBool>,
}

impl Backend {
    /// Starts the server.
    #[must_use]
    pub fn named(name: &str) -> Backend {
        let (listener, address) = bind();
        let stopped = Arc::new(AtomicBool::new(false));
        let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{name}", name.len());
        let response = Arc::from(response.into_bytes());
        let flag = Arc::clone(&stopped);
        thread::spawn(move || accept(&listener, &response, &flag));
        Backend { address, stopped }
    }
}

impl Drop for Backend {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        let _ = TcpStream::connect(self.address); // wakes the thread, which then ends
    }
}

fn accept(listener: &TcpListener, response: &Arc<[u8]>, stopped: &AtomicBool) {
    while let Ok((stream, _)) = listener.accept() {
        if stopped.load(Ordering::Relaxed) {
            return;
        }
        let response = Arc::clone(response);
        thread::spawn(move || serve(stream, &response));
    }
}

/// Sends one response per request head. Request bodies are not supported.
fn serve(mut stream: TcpStream, response: &[u8]) {
    let _ = stream.set_nodelay(true);
    let mut pending = Vec::new();
    let mut part = [0; 8 * 1024];
    while let Ok(length @ 1..) = stream.read(&mut part) {
        pending.extend_from_slice(&part[..length]);
        while let Some(end) = pending.windows(4).position(|window| window == b"\r\n\r\n") {
            pending.drain(..end + 4);
            if stream.write_all(response).is_err() {
                return;
            }
        }
    }
}
