//! Relays that give loopback connections a round-trip time.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

// Frame types (RFC 9113 §6).
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const WINDOW_UPDATE: u8 = 8;

/// The length of the client's connection preface (RFC 9113 §3.4).
const PREFACE_BYTES: usize = 24;

/// Delivers what is sent to it in order, `delay` after the instant that comes with it.
fn delay_line(
    delay: Duration,
    mut deliver: impl FnMut(&[u8]) + Send + 'static,
) -> Sender<(Instant, Vec<u8>)> {
    let (sender, queue) = channel::<(Instant, Vec<u8>)>();
    spawn(move || {
        for (received, bytes) in queue {
            sleep(delay.saturating_sub(received.elapsed()));
            deliver(&bytes);
        }
    });
    sender
}

/// The address of a relay to a UDP server, for one client.
pub(crate) fn udp(server: SocketAddr, rtt: Duration) -> SocketAddr {
    let [front, back] = [(); 2].map(|()| Arc::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap()));
    back.connect(server).unwrap();
    let address = front.local_addr().unwrap();
    for (from, to) in [(Arc::clone(&front), Arc::clone(&back)), (back, front)] {
        let line = delay_line(rtt / 2, move |datagram| drop(to.send(datagram)));
        spawn(move || {
            let mut buffer = [0; 2048];
            from.connect(from.peek_from(&mut buffer).unwrap().1).unwrap();
            while let Ok(length) = from.recv(&mut buffer) {
                line.send((Instant::now(), buffer[..length].to_vec())).unwrap();
            }
        });
    }
    address
}

/// What one side of relayed HTTP/2 connections has sent.
#[derive(Clone, Debug, Default)]
pub(crate) struct SentFrames {
    /// Each SETTINGS_INITIAL_WINDOW_SIZE.
    pub(crate) stream_windows: Vec<u32>,
    /// The sum of the connection's WINDOW_UPDATE frames.
    pub(crate) connection_credit: usize,
    /// The payload of DATA frames.
    pub(crate) data: usize,
    /// PING frames that are not acknowledgements.
    pub(crate) pings: usize,
}

impl SentFrames {
    fn record(&mut self, frame: &[u8]) {
        let number = |bytes: &[u8]| u32::from_be_bytes(bytes.try_into().unwrap());
        let (kind, flags, stream, payload) = (frame[3], frame[4], number(&frame[5..9]), &frame[9..]);
        match (kind, flags, stream) {
            (0, _, _) => self.data += payload.len(),
            (SETTINGS, _, _) => {
                let windows = payload.chunks(6).filter(|setting| setting[..2] == [0, 4]);
                self.stream_windows.extend(windows.map(|setting| number(&setting[2..])));
            }
            (PING, 0, _) => self.pings += 1,
            (WINDOW_UPDATE, _, 0) => self.connection_credit += number(payload) as usize,
            _ => {}
        }
    }
}

/// A relay for plaintext HTTP/2, which records the frames.
pub(crate) struct Http2Relay {
    pub(crate) address: SocketAddr,
    /// The client's, then the server's.
    sent: [Arc<Mutex<SentFrames>>; 2],
}

impl Http2Relay {
    /// PING acknowledgements take `ack_delay` longer than other frames.
    pub(crate) fn to(server: SocketAddr, rtt: Duration, ack_delay: Duration) -> Http2Relay {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let relay = Http2Relay { address: listener.local_addr().unwrap(), sent: Default::default() };
        let sent = relay.sent.clone();
        spawn(move || {
            for client in listener.incoming() {
                let (mut client, mut server) = (client.unwrap(), TcpStream::connect(server).unwrap());
                let mut preface = [0; PREFACE_BYTES];
                client.read_exact(&mut preface).unwrap();
                server.write_all(&preface).unwrap();
                for ((from, to), sent) in
                    [(&client, &server), (&server, &client)].into_iter().zip(sent.clone())
                {
                    let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                    spawn(move || relay_frames(from, to, (rtt / 2, ack_delay), &sent));
                }
            }
        });
        relay
    }

    pub(crate) fn sent_by_client(&self) -> SentFrames {
        self.sent[0].lock().unwrap().clone()
    }

    pub(crate) fn sent_by_server(&self) -> SentFrames {
        self.sent[1].lock().unwrap().clone()
    }
}

fn relay_frames(
    mut from: TcpStream,
    mut to: TcpStream,
    (delay, ack_delay): (Duration, Duration),
    sent: &Mutex<SentFrames>,
) {
    to.set_nodelay(true).unwrap();
    let line = delay_line(delay, move |frame| {
        let _ = if frame.is_empty() { to.shutdown(Shutdown::Write) } else { to.write_all(frame) };
    });
    let joined = line.clone();
    let acks = delay_line(ack_delay, move |frame| joined.send((Instant::now(), frame.to_vec())).unwrap());
    while let Some(frame) = read_frame(&mut from) {
        sent.lock().unwrap().record(&frame);
        let line = if frame[3..5] == [PING, 1] { &acks } else { &line };
        line.send((Instant::now(), frame)).unwrap();
    }
    line.send((Instant::now(), Vec::new())).unwrap();
}

fn read_frame(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let mut frame = vec![0; 9];
    stream.read_exact(&mut frame).ok()?;
    frame.resize(9 + u32::from_be_bytes([0, frame[0], frame[1], frame[2]]) as usize, 0);
    stream.read_exact(&mut frame[9..]).ok()?;
    Some(frame)
}
