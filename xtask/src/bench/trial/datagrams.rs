//! Load over UDP and its backend, in one thread: a burst of datagrams, and the next one when the last of it has arrived.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use nix::sys::socket::{setsockopt, sockopt};

/// Datagrams of a burst: as many as fit into the smallest receive buffer on the way, also large ones.
const BURST: usize = 64;
/// Whatever has not arrived by then is lost.
const PATIENCE: Duration = Duration::from_millis(300);

/// What is sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    /// Bytes of a datagram.
    pub(crate) size: usize,
    /// Clients, each with a socket of its own.
    pub(crate) flows: usize,
    /// How many a client, and the backend, sends by one call (`UDP_SEGMENT` of udp(7)), as implementations of QUIC do.
    pub(crate) train: usize,
    /// Whether the backend answers each datagram with the same one.
    pub(crate) answered: bool,
}

impl Shape {
    /// Has a socket send and receive trains, or single datagrams.
    fn set_up(&self, socket: &UdpSocket) -> io::Result<()> {
        let trains = self.train > 1;
        let size = if trains { i32::try_from(self.size).unwrap_or_default() } else { 0 };
        setsockopt(socket, sockopt::UdpGsoSegment, &size)?;
        setsockopt(socket, sockopt::UdpGroSegment, &trains)?;
        Ok(())
    }
}

/// What arrived.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Passed {
    /// Datagrams that went through the proxy, both ways together.
    pub(crate) datagrams: u64,
    /// Those that never came.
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
    /// At a free port of this machine.
    ///
    /// # Errors
    /// When there is no socket to be had.
    pub(crate) fn new() -> io::Result<Backend> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket.set_nonblocking(true)?;
        Ok(Backend { socket, buffer: vec![0; 65_536] })
    }

    /// Where it listens.
    ///
    /// # Errors
    /// When the system does not say.
    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Takes what has come, and sends it back if it is to be `answered`; whose it was, and how many bytes.
    fn take(&mut self, answered: bool) -> io::Result<Option<(usize, usize)>> {
        let (length, from) = match self.socket.recv_from(&mut self.buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
            came => came?,
        };
        let datagram = self.buffer.get(..length).unwrap_or_default();
        if answered {
            self.socket.send_to(datagram, from)?;
        }
        Ok(Some((flow_of(datagram), length)))
    }
}

/// The clients of a run and what they know of their datagrams.
pub(crate) struct Run {
    backend: Backend,
    shape: Shape,
    clients: Vec<UdpSocket>,
    train: Vec<u8>,
    next: usize,
    under_way: usize,
    /// Whose answers the backend has sent, in this order.
    answers: VecDeque<usize>,
    passed: Passed,
}

fn client(proxy: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    socket.set_nonblocking(true)?;
    socket.connect(proxy)?;
    Ok(socket)
}

/// The number of a datagram's flow, which it begins with.
fn flow_of(datagram: &[u8]) -> usize {
    datagram.first_chunk().map_or(0, |number| u32::from_be_bytes(*number) as usize)
}

impl Run {
    /// Clients of this shape before a proxy that knows all of them already.
    ///
    /// # Errors
    /// When a socket fails.
    pub(crate) fn new(backend: Backend, proxy: SocketAddr, shape: Shape) -> io::Result<Run> {
        let clients: Vec<UdpSocket> = (0..shape.flows).map(|_| client(proxy)).collect::<io::Result<_>>()?;
        for socket in clients.iter().chain([&backend.socket]) {
            shape.set_up(socket)?;
        }
        let train = vec![b'x'; shape.size * shape.train];
        let (answers, passed) = (VecDeque::new(), Passed::default());
        let mut run = Run { backend, shape, clients, train, next: 0, under_way: 0, answers, passed };
        while run.next < 2 * shape.flows {
            run.through(Duration::from_millis(50))?;
        }
        Ok(run)
    }

    /// Sends datagrams for so long, and as long as it takes for the last of them to arrive.
    ///
    /// # Errors
    /// When a socket fails.
    pub(crate) fn through(&mut self, time: Duration) -> io::Result<Passed> {
        self.passed = Passed::default();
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
            } else if now - moved > PATIENCE {
                self.passed.lost += self.under_way as u64;
                self.under_way = 0;
                self.answers.clear();
                moved = now;
            }
            if now - start > time && self.under_way == 0 {
                self.passed.time = now - start;
                return Ok(self.passed);
            }
        }
    }

    /// Sends a burst if the last one has arrived, of all flows in turn.
    fn fill(&mut self) -> io::Result<()> {
        if self.under_way > 0 {
            return Ok(());
        }
        for _ in 0..BURST / self.shape.train {
            let flow = self.next % self.shape.flows;
            let number = u32::try_from(flow).unwrap_or_default().to_be_bytes();
            for place in self.train.chunks_mut(self.shape.size).filter_map(<[u8]>::first_chunk_mut) {
                *place = number;
            }
            let Some(client) = self.clients.get(flow) else { break };
            client.send(&self.train)?;
            self.next += 1;
            self.under_way += self.shape.train;
        }
        Ok(())
    }

    /// How many datagrams the bytes just received are. Each has to be what was sent, after its flow's number.
    fn count(&self, length: usize) -> io::Result<usize> {
        let came = self.backend.buffer.get(..length).unwrap_or_default();
        let sent = self.train.get(size_of::<u32>()..self.shape.size);
        if came.chunks(self.shape.size).any(|datagram| datagram.get(size_of::<u32>()..) != sent) {
            return Err(io::Error::other("a datagram was changed on its way"));
        }
        Ok(length / self.shape.size)
    }

    /// Takes what has arrived at the backend and at clients; whether anything has.
    fn collect(&mut self) -> io::Result<bool> {
        let before = self.passed.datagrams;
        for _ in 0..BURST {
            let Some((flow, length)) = self.backend.take(self.shape.answered)? else { break };
            let count = self.count(length)?;
            self.passed.datagrams += count as u64;
            if self.shape.answered {
                self.answers.push_back(flow);
            } else {
                self.under_way = self.under_way.saturating_sub(count);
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
            self.under_way = self.under_way.saturating_sub(count);
        }
        Ok(self.passed.datagrams > before)
    }
}
