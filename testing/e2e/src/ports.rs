//! Free ports.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

/// Below the ephemeral ports, so that no bind to port 0 takes one before its test binds it.
const FIRST: u16 = 20_100;
const COUNT: u16 = 4_000;

/// A port of loopback that nobody holds just now. Ports are given in turn, so no two tests get the same one.
#[must_use]
pub fn free() -> u16 {
    // Test programs that run at the same time start far apart.
    static NEXT: LazyLock<AtomicU32> = LazyLock::new(|| AtomicU32::new(u32::from(ephemeral())));
    (0..COUNT)
        .filter_map(|_| u16::try_from(NEXT.fetch_add(1, Ordering::Relaxed) % u32::from(COUNT)).ok())
        .map(|step| FIRST + step)
        .find(|port| is_free(*port))
        .expect("loopback has free ports")
}

fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

fn ephemeral() -> u16 {
    let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
    socket.local_addr().expect("a bound socket has an address").port()
}

/// An offset by which all of these ports are free.
#[must_use]
pub fn free_offset(ports: &[u16]) -> u16 {
    (0..200)
        .map(|_| ephemeral() / 2 + 8_000)
        .find(|offset| ports.iter().all(|port| port.checked_add(*offset).is_some_and(is_free)))
        .expect("some offset is free")
}
