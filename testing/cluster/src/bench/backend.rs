//! A backend that identifies itself in its response.

use std::{
    io::{self, Read, Write},
    net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener, TcpStream},
    thread,
};

use crate::Error;

/// Responds to every request with one letter, on a free port, until this process exits.
///
/// # Errors
/// If it cannot listen.
pub fn serve(address: Ipv4Addr, letter: u8) -> Result<SocketAddrV4, Error> {
    let failed = |error| Error::Measurement(format!("a backend at {address}: {error}"));
    let listener = TcpListener::bind((address, 0)).map_err(failed)?;
    let port = listener.local_addr().as_ref().map_or_default(SocketAddr::port);
    thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            // The proxy replaces a failed connection.
            thread::spawn(move || serve_connection(connection, letter));
        }
    });
    Ok(SocketAddrV4::new(address, port))
}

/// Serves consecutive requests without bodies.
fn serve_connection(mut connection: TcpStream, letter: u8) -> io::Result<()> {
    connection.set_nodelay(true)?;
    let response = [b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\n".as_slice(), &[letter]].concat();
    let (mut head, mut buffer) = (Vec::new(), [0; 4096]);
    loop {
        let read = connection.read(&mut buffer)?;
        if read == 0 {
            return Ok(());
        }
        head.extend_from_slice(buffer.get(..read).unwrap_or_default());
        if head.ends_with(b"\r\n\r\n") {
            head.clear();
            connection.write_all(&response)?;
        }
    }
}
