//! A UDP relay that lets a test delay the client's datagrams.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use super::TEST_TIMEOUT;

/// The maximum datagram size.
const DATAGRAM: usize = 2048;

/// The relay.
pub(crate) struct UdpRelay {
    /// What the client connects to.
    pub(crate) address: SocketAddr,
    passes: Sender<usize>,
    passed: Receiver<Vec<u8>>,
    held: Receiver<Vec<u8>>,
    server: Arc<UdpSocket>,
}

impl UdpRelay {
    /// Relays to `server`, letting this many client datagrams through. The server's datagrams always pass.
    pub(crate) fn to(server: SocketAddr, passing: usize) -> UdpRelay {
        let client = Arc::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap());
        let towards = Arc::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap());
        towards.connect(server).unwrap();
        let address = client.local_addr().unwrap();
        let (passes, may_pass) = channel();
        let ((notes, passed), (holds, held)) = (channel(), channel());
        passes.send(passing).unwrap();
        let (from, to) = (Arc::clone(&client), Arc::clone(&towards));
        std::thread::spawn(move || forth((&from, &to), &may_pass, &notes, &holds));
        let from = Arc::clone(&towards);
        std::thread::spawn(move || back(&from, &client));
        UdpRelay { address, passes, passed, held, server: towards }
    }

    /// The next datagram that has passed, once more.
    pub(crate) fn passed(&self) -> Vec<u8> {
        self.passed.recv_timeout(TEST_TIMEOUT).unwrap()
    }

    /// The next datagram that was held up.
    pub(crate) fn held(&self) -> Vec<u8> {
        self.held.recv_timeout(TEST_TIMEOUT).unwrap()
    }

    /// Sends a datagram to the server from the client's address.
    pub(crate) fn say(&self, datagram: &[u8]) {
        self.server.send(datagram).unwrap();
    }

    /// Lets everything pass.
    pub(crate) fn open(&self) {
        self.passes.send(usize::MAX).unwrap();
    }
}

fn forth(
    (client, server): (&UdpSocket, &UdpSocket),
    may_pass: &Receiver<usize>,
    notes: &Sender<Vec<u8>>,
    holds: &Sender<Vec<u8>>,
) {
    let (mut buffer, mut passing) = ([0; DATAGRAM], 0);
    let mut connected = false;
    while let Ok((length, from)) = client.recv_from(&mut buffer) {
        if !connected {
            client.connect(from).unwrap();
            connected = true;
        }
        passing = may_pass.try_iter().fold(passing, usize::saturating_add);
        let datagram = buffer[..length].to_vec();
        let to = if passing == 0 { holds } else { notes };
        if passing > 0 {
            passing -= 1;
            let _ = server.send(&datagram);
        }
        if to.send(datagram).is_err() {
            return;
        }
    }
}

fn back(server: &UdpSocket, client: &UdpSocket) {
    let mut buffer = [0; DATAGRAM];
    while let Ok(length) = server.recv(&mut buffer) {
        let _ = client.send(&buffer[..length]);
    }
}
