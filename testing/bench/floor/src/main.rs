//! `floor-relay LISTEN BACKEND`: the least that a proxy can cost, for `cargo xtask bench`.
//!
//! It gives each client a backend connection and copies bytes without looking at them: two reads and two writes per
//! request, on one thread with epoll. It is only for messages that fit into a socket's buffer. A write that would
//! block closes both connections, which fails the benchmark.
#![forbid(unsafe_code)]

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;

use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};

const LISTENER: Token = Token(usize::MAX);
const BUFFER_BYTES: usize = 64 * 1024;
const EVENTS_PER_POLL: usize = 1024;

struct Relay {
    poll: Poll,
    listener: TcpListener,
    backend: String,
    /// A client's connection and its backend connection. The tokens of pair `n` are `2n` and `2n + 1`.
    pairs: Vec<Option<[TcpStream; 2]>>,
}

fn main() -> io::Result<()> {
    let Ok([listen, backend]) = <[String; 2]>::try_from(std::env::args().skip(1).collect::<Vec<_>>()) else {
        return Err(io::Error::other("usage: floor-relay LISTEN BACKEND"));
    };
    let listener = TcpListener::bind(listen)?;
    listener.set_nonblocking(true)?;
    Relay { poll: Poll::new()?, listener, backend, pairs: Vec::new() }.run()
}

impl Relay {
    fn run(mut self) -> io::Result<()> {
        self.register(&self.listener, LISTENER)?;
        let (mut events, mut buffer) = (Events::with_capacity(EVENTS_PER_POLL), vec![0; BUFFER_BYTES]);
        loop {
            match self.poll.poll(&mut events, None) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                result => result?,
            }
            for event in &events {
                match event.token() {
                    LISTENER => self.accept_all()?,
                    token => self.forward(token, &mut buffer),
                }
            }
        }
    }

    fn register(&self, socket: &impl AsRawFd, token: Token) -> io::Result<()> {
        self.poll.registry().register(&mut SourceFd(&socket.as_raw_fd()), token, Interest::READABLE)
    }

    fn accept_all(&mut self) -> io::Result<()> {
        loop {
            let pair = match self.listener.accept() {
                Ok((client, _)) => [client, TcpStream::connect(&self.backend)?],
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error),
            };
            for (side, stream) in pair.iter().enumerate() {
                stream.set_nodelay(true)?;
                stream.set_nonblocking(true)?;
                self.register(stream, Token(2 * self.pairs.len() + side))?;
            }
            self.pairs.push(Some(pair));
        }
    }

    fn forward(&mut self, Token(token): Token, buffer: &mut [u8]) {
        let Some(slot) = self.pairs.get_mut(token / 2) else { return };
        let Some([client, backend]) = slot else { return };
        let (from, to) = if token.is_multiple_of(2) { (client, backend) } else { (backend, client) };
        if copy_available(from, to, buffer).is_err() {
            *slot = None;
        }
    }
}

/// Copies what has arrived. The end of the stream is an error.
fn copy_available(from: &mut TcpStream, to: &mut TcpStream, buffer: &mut [u8]) -> io::Result<()> {
    loop {
        let size = match from.read(buffer) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
            result => result?,
        };
        let (data, unused) = buffer.split_at(size);
        to.write_all(data)?;
        // A short read has emptied the socket, so another would only fail.
        if !unused.is_empty() {
            return Ok(());
        }
    }
}
