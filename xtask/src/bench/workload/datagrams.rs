//! A UDP load generator and its backend in one thread. Each burst is sent when the previous one has arrived.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use nix::sys::socket::{setsockopt, sockopt};

/// Datagrams per burst: as many large ones as fit into the smallest receive buffer on the path.
const BURST: usize = 64;
/// A datagram that has not arrived after this long is lost.
const TIMEOUT: Duration = Duration::from_millis(300);

/// The traffic pattern.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UdpPattern {
    /// Bytes of a datagram.
    pub(crate) size: usize,
    /// Clients, each with a socket of its own.
    pub(crate) flows: usize,
    /// Datagrams per send call (`UDP_SEGMENT` in udp(7)), as QUIC implementations batch them.
    pub(crate) batch: usize,
    /// Whether the backend echoes each datagram.
    pub(crate) echo: bool,
}

impl UdpPattern {
    /// Enables or disables GSO and GRO on a socket.
    fn set_up(&self, socket: &UdpSocket) -> io::Result<()> {
        let batched = self.batch > 1;
        let size = if batched { i32::try_from(self.size).unwrap_or_default() } else { 0 };
        setsockopt(socket, sockopt::UdpGsoSegment, &size)?;
        setsockopt(socket, sockopt::UdpGroSegment, &batched)?;
        Ok(())
    }
}

/// The counts of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct UdpCounts {
    /// Datagrams that went through the proxy, both ways together.
    pub(crate) datagrams: u64,
    /// Datagrams that never arrived.
    pub(crate) lost: u64,
    /// How long it took.
    pub(crate) time: Duration,
}

/// The backend of a proxy.
pub(crate) struct Backend {
    socket: UdpSocket,
    buffer: Vec<u8>,
}

impl Backend {
    /// Binds a free loopback port.
    ///
    /// When the socket cannot be created.
    pub(crate) fn new() -> io::Result<Backend> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket.set_nonblocking(true)?;
        Ok(Backend { socket, buffer: vec![0; 65_536] })
    }

    /// Where it listens.
    ///
    /// When the socket's address cannot be read.
    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Receives one batch and echoes it if `echo` is set. Returns its flow and its size in bytes.
    fn take(&mut self, echo: bool) -> io::Result<Option<(usize, usize)>> {
        let (length, from) = match self.socket.recv_from(&mut self.buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
            came => came?,
        };
        let datagram = self.buffer.get(..length).unwrap_or_default();
        if echo {
            self.socket.send_to(datagram, from)?;
        }
        Ok(Some((flow_of(datagram), length)))
    }
}

/// The clients of a run and their in-flight datagrams.
pub(crate) struct Run {
    backend: Backend,
    shape: UdpPattern,
    clients: Vec<UdpSocket>,
    batch: Vec<u8>,
    next: usize,
    in_flight: usize,
    /// The flows to which the backend has replied, in order.
    answers: VecDeque<usize>,
    passed: UdpCounts,
}

fn client(proxy: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    socket.set_nonblocking(true)?;
    socket.connect(proxy)?;
    Ok(socket)
}

/// The flow number at the start of a datagram.
fn flow_of(datagram: &[u8]) -> usize {
    datagram.first_chunk().map_or(0, |number| u32::from_be_bytes(*number) as usize)
}

impl Run {
    /// Creates the clients and warms up the proxy's flow table.
    ///
    /// # Errors
    /// When a socket fails.
    pub(crate) fn new(backend: Backend, proxy: SocketAddr, shape: UdpPattern) -> io::Result<Run> {
        let clients: Vec<UdpSocket> = (0..shape.flows).map(|_| client(proxy)).collect::<io::Result<_>>()?;
        for socket in clients.iter().chain([&backend.socket]) {
            shape.set_up(socket)?;
        }
        let batch = vec![b'x'; shape.size * shape.batch];
        let (answers, passed) = (VecDeque::new(), UdpCounts::default());
        let mut run = Run { backend, shape, clients, batch, next: 0, in_flight: 0, answers, passed };
        while run.next < 2 * shape.flows {
            run.through(Duration::from_millis(50))?;
        }
        Ok(run)
    }

    /// Sends datagrams for `time`, then waits for the last of them.
    ///
    /// # Errors
    /// When a socket fails.
    pub(crate) fn through(&mut self, time: Duration) -> io::Result<UdpCounts> {
        self.passed = UdpCounts::default();
        let start = Instant::now();
        let mut moved = start;
        loop {
            let now = Instant::now();
            if now - start < time {
                self.fill()?;
            }
            let some = self.collect()?;
            if some {
                moved = now;
            } else if now - moved > TIMEOUT {
                self.passed.lost += self.in_flight as u64;
                self.in_flight = 0;
                self.answers.clear();
                moved = now;
            }
            if now - start > time && self.in_flight == 0 {
                self.passed.time = now - start;
                return Ok(self.passed);
            }
        }
    }

    /// Sends a burst, round robin over the flows, if the previous burst has arrived.
    fn fill(&mut self) -> io::Result<()> {
        if self.in_flight > 0 {
            return Ok(());
        }
        for _ in 0..BURST / self.shape.batch {
            let flow = self.next % self.shape.flows;
            let number = u32::try_from(flow).unwrap_or_default().to_be_bytes();
            for place in self.batch.chunks_mut(self.shape.size).filter_map(<[u8]>::first_chunk_mut) {
                *place = number;
            }
            let Some(client) = self.clients.get(flow) else { break };
            client.send(&self.batch)?;
            self.next += 1;
            self.in_flight += self.shape.batch;
        }
        Ok(())
    }

    /// Counts the datagrams just received and verifies their payload.
    fn count(&self, length: usize) -> io::Result<usize> {
        let came = self.backend.buffer.get(..length).unwrap_or_default();
        let sent = self.batch.get(size_of::<u32>()..self.shape.size);
        if came.chunks(self.shape.size).any(|datagram| datagram.get(size_of::<u32>()..) != sent) {
            return Err(io::Error::other("a datagram was changed on its way"));
        }
        Ok(length / self.shape.size)
    }

    /// Receives at the backend and the clients. Returns whether anything arrived.
    fn collect(&mut self) -> io::Result<bool> {
        let before = self.passed.datagrams;
        for _ in 0..BURST {
            let Some((flow, length)) = self.backend.take(self.shape.echo)? else { break };
            let count = self.count(length)?;
            self.passed.datagrams += count as u64;
            if self.shape.echo {
                self.answers.push_back(flow);
            } else {
                self.in_flight = self.in_flight.saturating_sub(count);
            }
        }
        for _ in 0..self.answers.len() {
            let Some(flow) = self.answers.pop_front() else { break };
            let came = self.clients.get(flow).map(|client| client.recv(&mut self.backend.buffer));
            let Some(Ok(length)) = came else {
                self.answers.push_back(flow); // not yet
                continue;
            };
            let count = self.count(length)?;
            self.passed.datagrams += count as u64;
            self.in_flight = self.in_flight.saturating_sub(count);
        }
        Ok(self.passed.datagrams > before)
    }
}
