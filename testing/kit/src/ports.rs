//! Free loopback ports, for programs that must be told their port before they bind it.

use std::fs::File;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::Mutex;

use tokio::net::TcpSocket;

/// The range lies below the ephemeral ports, so that no bind to port 0 takes a port before its test binds it.
const FIRST_PORT: u16 = 20_100;
const BLOCKS: u16 = 200;
const BLOCK_SIZE: u16 = 20;
/// Between those blocks and the ephemeral ports.
const OFFSET_PORTS: Range<u16> = FIRST_PORT + BLOCKS * BLOCK_SIZE..32_768;

/// The blocks of ports that this process has reserved.
struct Reservations {
    unused: Range<u16>,
    /// A file lock per block, released when the process exits.
    locks: Vec<File>,
}

/// A loopback port that is not bound now, and that no other running test is given, in this process or another.
#[must_use]
pub fn free() -> u16 {
    static RESERVED: Mutex<Reservations> = Mutex::new(Reservations { unused: 0..0, locks: Vec::new() });
    let mut reserved = RESERVED.lock().expect("no earlier failure to reserve ports");
    loop {
        if let Some(port) = reserved.unused.find(|port| is_free(*port)) {
            return port;
        }
        // A random start avoids the block of the test that just ended, whose connections may still be closing.
        let start = ephemeral_port() % BLOCKS;
        let mut blocks = (0..BLOCKS).map(|step| FIRST_PORT + (start + step) % BLOCKS * BLOCK_SIZE);
        let (first, lock) =
            blocks.find_map(|first| Some((first, lock(first)?))).expect("an unreserved block");
        reserved.unused = first..first + BLOCK_SIZE;
        reserved.locks.push(lock);
    }
}

/// Locks the block that starts at this port, unless it is locked already.
fn lock(first: u16) -> Option<File> {
    let path = std::env::temp_dir().join(format!("portcullis-test-ports-{first}.lock"));
    // A file that another user created can still be opened for reading, which is enough to lock it.
    let file = File::open(&path).or_else(|_| File::create_new(&path)).ok()?;
    file.try_lock().ok().map(|()| file)
}

/// Whether any program can bind the port now.
///
/// `TcpListener` sets `SO_REUSEADDR`, and so can bind a port whose earlier connections are in `TIME_WAIT`. Some programs,
/// such as fcgiwrap, cannot.
fn is_free(port: u16) -> bool {
    let socket = TcpSocket::new_v4().expect("the process has a descriptor left");
    socket.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()
}

fn ephemeral_port() -> u16 {
    let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
    socket.local_addr().expect("a bound socket has an address").port()
}

/// An offset at which all of these ports are free now. They are not reserved, but if they fit, they lie below the
/// ephemeral ports, one of which any `connect` may take.
#[must_use]
pub fn free_offset(ports: &[u16]) -> u16 {
    let highest = ports.iter().copied().max().unwrap_or_default();
    let room = (OFFSET_PORTS.end - OFFSET_PORTS.start).saturating_sub(highest);
    let choices = if room < 100 { 10_000 } else { room };
    (0..200)
        .map(|_| OFFSET_PORTS.start + ephemeral_port() % choices)
        .find(|offset| ports.iter().all(|port| port.checked_add(*offset).is_some_and(is_free)))
        .expect("some offset is free")
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn a_port_is_not_free_while_its_last_connection_is_in_time_wait() {
        let address = (Ipv4Addr::LOCALHOST, free());
        let listener = TcpListener::bind(address).unwrap();
        let client = TcpStream::connect(address).unwrap();
        let (server, _) = listener.accept().unwrap();

        // The side that closes first enters TIME_WAIT.
        drop(server);
        drop(client);
        drop(listener);

        assert!(!is_free(address.1));
    }

    #[test]
    fn a_port_stays_reserved_after_it_is_returned() {
        let port = free();
        assert!(lock(port - (port - FIRST_PORT) % BLOCK_SIZE).is_none());
        assert!((0..3 * BLOCK_SIZE).all(|_| free() != port));
    }

    #[test]
    fn an_offset_avoids_reserved_and_ephemeral_ports() {
        let offsets = (0..50).map(|_| free_offset(&[80, 8443]));
        let mut ports = offsets.flat_map(|offset| [80 + offset, 8443 + offset]);
        assert_eq!(ports.find(|port| !(24_100..32_768).contains(port)), None);
    }
}
