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
    /// # Errors
    /// When the socket cannot be created.
    pub(crate) fn new() -> io::Result<Backend> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket.set_nonblocking(true)?;
        Ok(Backend { socket, buffer: vec![0; 65_536] })
    }

    /// Where it listens.
    ///
    /// # Errors
    /// When the socket's address cannot be read.
    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Receives one batch and echoes it if `echo` is set. Returns its flow and its size in bytes.
    fn receive(&mut self, echo: bool) -> io::Result<Option<(usize, usize)>> {
        let (length, from) = match self.socket.recv_from(&mut self.buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
            received => received?,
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
    pattern: UdpPattern,
    clients: Vec<UdpSocket>,
    batch: Vec<u8>,
    next: usize,
    in_flight: usize,
    /// The flows to which the backend has replied, in order.
    pending_echoes: VecDeque<usize>,
    counts: UdpCounts,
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
    pub(crate) fn new(backend: Backend, proxy: SocketAddr, pattern: UdpPattern) -> io::Result<Run> {
        let clients: Vec<UdpSocket> = (0..pattern.flows).map(|_| client(proxy)).collect::<io::Result<_>>()?;
        for socket in clients.iter().chain([&backend.socket]) {
            pattern.set_up(socket)?;
        }
        let batch = vec![b'x'; pattern.size * pattern.batch];
        let (pending_echoes, counts) = (VecDeque::new(), UdpCounts::default());
        let mut run = Run { backend, pattern, clients, batch, next: 0, in_flight: 0, pending_echoes, counts };
        while run.next < 2 * pattern.flows {
            run.send_for(Duration::from_millis(50))?;
        }
        Ok(run)
    }

    /// Sends datagrams for `time`, then waits for the last of them.
    ///
    /// # Errors
    /// When a socket fails.
    pub(crate) fn send_for(&mut self, time: Duration) -> io::Result<UdpCounts> {
        self.counts = UdpCounts::default();
        let start = Instant::now();
        let mut last_progress = start;
        loop {
            let now = Instant::now();
            if now - start < time {
                self.send_burst()?;
            }
            let any_arrived = self.receive_pending()?;
            if any_arrived {
                last_progress = now;
            } else if now - last_progress > TIMEOUT {
                self.counts.lost += self.in_flight as u64;
                self.in_flight = 0;
                self.pending_echoes.clear();
                last_progress = now;
            }
            if now - start > time && self.in_flight == 0 {
                self.counts.time = now - start;
                return Ok(self.counts);
            }
        }
    }

    /// Sends a burst, round robin over the flows, if the previous burst has arrived.
    fn send_burst(&mut self) -> io::Result<()> {
        if self.in_flight > 0 {
            return Ok(());
        }
        for _ in 0..BURST / self.pattern.batch {
            let flow = self.next % self.pattern.flows;
            let number = u32::try_from(flow).unwrap_or_default().to_be_bytes();
            for prefix in self.batch.chunks_mut(self.pattern.size).filter_map(<[u8]>::first_chunk_mut) {
                *prefix = number;
            }
            let Some(client) = self.clients.get(flow) else { break };
            client.send(&self.batch)?;
            self.next += 1;
            self.in_flight += self.pattern.batch;
        }
        Ok(())
    }

    /// Counts the datagrams just received and verifies their payload.
    fn count(&self, length: usize) -> io::Result<usize> {
        let received = self.backend.buffer.get(..length).unwrap_or_default();
        let sent = self.batch.get(size_of::<u32>()..self.pattern.size);
        if received.chunks(self.pattern.size).any(|datagram| datagram.get(size_of::<u32>()..) != sent) {
            return Err(io::Error::other("a datagram was changed on its way"));
        }
        Ok(length / self.pattern.size)
    }

    /// Receives at the backend and the clients. Returns whether anything arrived.
    fn receive_pending(&mut self) -> io::Result<bool> {
        let before = self.counts.datagrams;
        for _ in 0..BURST {
            let Some((flow, length)) = self.backend.receive(self.pattern.echo)? else { break };
            let count = self.count(length)?;
            self.counts.datagrams += count as u64;
            if self.pattern.echo {
                self.pending_echoes.push_back(flow);
            } else {
                self.in_flight = self.in_flight.saturating_sub(count);
            }
        }
        for _ in 0..self.pending_echoes.len() {
            let Some(flow) = self.pending_echoes.pop_front() else { break };
            let received = self.clients.get(flow).map(|client| client.recv(&mut self.backend.buffer));
            let Some(Ok(length)) = received else {
                self.pending_echoes.push_back(flow); // not yet
                continue;
            };
            let count = self.count(length)?;
            self.counts.datagrams += count as u64;
            self.in_flight = self.in_flight.saturating_sub(count);
        }
        Ok(self.counts.datagrams > before)
    }
}
