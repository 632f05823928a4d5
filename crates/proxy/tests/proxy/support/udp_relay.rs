//! A UDP relay that lets a test delay the client's datagrams.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use super::TEST_TIMEOUT;

/// The maximum datagram size.
const MAX_DATAGRAM: usize = 2048;

/// The relay.
pub(crate) struct UdpRelay {
    /// What the client connects to.
    pub(crate) address: SocketAddr,
    /// Adds to the number of client datagrams that may pass. While that is zero, they go to `held` instead.
    allowance: Sender<usize>,
    passed: Receiver<Vec<u8>>,
    held: Receiver<Vec<u8>>,
    /// The relay's socket towards the server, which sees it as the client.
    server: Arc<UdpSocket>,
}

impl UdpRelay {
    /// Relays to `server`, letting this many client datagrams through. The server's datagrams always pass.
    pub(crate) fn to(server: SocketAddr, passing: usize) -> UdpRelay {
        let client = Arc::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap());
        let upstream = Arc::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap());
        upstream.connect(server).unwrap();
        let address = client.local_addr().unwrap();
        let (allowance, allowances) = channel();
        let ((passed_sender, passed), (held_sender, held)) = (channel(), channel());
        allowance.send(passing).unwrap();
        let (from, to) = (Arc::clone(&client), Arc::clone(&upstream));
        std::thread::spawn(move || relay_to_server((&from, &to), &allowances, &passed_sender, &held_sender));
        let from = Arc::clone(&upstream);
        std::thread::spawn(move || relay_to_client(&from, &client));
        UdpRelay { address, allowance, passed, held, server: upstream }
    }

    /// A copy of the next client datagram that was forwarded.
    pub(crate) fn passed(&self) -> Vec<u8> {
        self.passed.recv_timeout(TEST_TIMEOUT).unwrap()
    }

    /// The next client datagram that was withheld from the server.
    pub(crate) fn held(&self) -> Vec<u8> {
        self.held.recv_timeout(TEST_TIMEOUT).unwrap()
    }

    /// Sends a datagram to the server from the client's address.
    pub(crate) fn inject(&self, datagram: &[u8]) {
        self.server.send(datagram).unwrap();
    }

    /// Lets everything pass.
    pub(crate) fn open(&self) {
        self.allowance.send(usize::MAX).unwrap();
    }
}

fn relay_to_server(
    (client, server): (&UdpSocket, &UdpSocket),
    allowances: &Receiver<usize>,
    passed_sender: &Sender<Vec<u8>>,
    held_sender: &Sender<Vec<u8>>,
) {
    let (mut buffer, mut passing) = ([0; MAX_DATAGRAM], 0);
    let mut connected = false;
    while let Ok((length, from)) = client.recv_from(&mut buffer) {
        if !connected {
            client.connect(from).unwrap();
            connected = true;
        }
        passing = allowances.try_iter().fold(passing, usize::saturating_add);
        let datagram = buffer[..length].to_vec();
        let to = if passing == 0 { held_sender } else { passed_sender };
        if passing > 0 {
            passing -= 1;
            let _ = server.send(&datagram);
        }
        if to.send(datagram).is_err() {
            return;
        }
    }
}

fn relay_to_client(server: &UdpSocket, client: &UdpSocket) {
    let mut buffer = [0; MAX_DATAGRAM];
    while let Ok(length) = server.recv(&mut buffer) {
        let _ = client.send(&buffer[..length]);
    }
}
