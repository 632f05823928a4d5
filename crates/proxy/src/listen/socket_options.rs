//! The socket options of client connections: TCP keepalive and buffer sizes.
//!
//! Our defaults are set on the listening socket, from which connections inherit them without a system call. The options
//! that a port configures are set on each accepted connection.

use std::io;
use std::time::Duration;

use portcullis_model::{SocketOptions, TcpKeepalive};
use socket2::SockRef;

use crate::overload::costs::MAX_UNSENT_BYTES;
use crate::platform::tcp;

/// The limits of Linux for keepalive: whole seconds up to `MAX_TCP_KEEPIDLE`, and `MAX_TCP_KEEPCNT` probes.
const MIN_KEEPALIVE_TIME: Duration = Duration::from_secs(1);
const MAX_KEEPALIVE_TIME: Duration = Duration::from_secs(32_767);
const MAX_KEEPALIVE_PROBES: u32 = 127;

/// The default keepalive. It detects a vanished client within five minutes. Cloud load balancers drop a connection after a
/// few idle minutes, and the first probe is sent early enough to prevent that.
const DEFAULT_KEEPALIVE: TcpKeepalive = TcpKeepalive {
    idle_time: Some(Duration::from_secs(120)),
    interval: Some(Duration::from_secs(30)),
    probes: Some(6),
};

/// Sets our defaults on a listening socket. Connections that are already in its backlog do not inherit them.
///
/// The defaults are TCP keepalive, and a limit on the data that the kernel has not sent yet.
///
/// Without that limit the kernel buffers megabytes, and a socket becomes writable again only when a third of them has been
/// sent. For a slow client that takes minutes, in which we would see no progress and take the client for stalled.
pub(super) fn set_inherited_defaults(listener: &SockRef<'_>) {
    if let Err(error) = set_default_keepalive(listener) {
        tracing::warn!(%error, "cannot set TCP keepalive on a listening socket");
    }
    tcp::limit_unsent(&**listener, MAX_UNSENT_BYTES);
}

/// Sets the default TCP keepalive on a listening socket, from which its connections inherit it at no cost.
fn set_default_keepalive(listener: &SockRef<'_>) -> io::Result<()> {
    listener.set_tcp_keepalive(&keepalive(&DEFAULT_KEEPALIVE))
}

/// Sets TCP keepalive and the kernel's buffer sizes. They are set per connection, so a reload needs no new socket.
pub(crate) fn apply(options: &SocketOptions, socket: &SockRef<'_>) -> io::Result<()> {
    if let Some(configured) = &options.tcp_keepalive {
        socket.set_tcp_keepalive(&keepalive(configured))?;
    }
    if let Some(bytes) = options.socket_buffer_bytes {
        socket.set_recv_buffer_size(bytes as usize)?;
        socket.set_send_buffer_size(bytes as usize)?;
    }
    Ok(())
}

/// Converts keepalive settings, clamping them to what the kernel accepts.
fn keepalive(configured: &TcpKeepalive) -> socket2::TcpKeepalive {
    let mut keepalive = socket2::TcpKeepalive::new();
    if let Some(idle_time) = configured.idle_time {
        keepalive = keepalive.with_time(idle_time.clamp(MIN_KEEPALIVE_TIME, MAX_KEEPALIVE_TIME));
    }
    if let Some(interval) = configured.interval {
        keepalive = keepalive.with_interval(interval.clamp(MIN_KEEPALIVE_TIME, MAX_KEEPALIVE_TIME));
    }
    if let Some(probes) = configured.probes {
        keepalive = keepalive.with_retries(probes.clamp(1, MAX_KEEPALIVE_PROBES));
    }
    keepalive
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keepalive_and_buffer_sizes_reach_the_socket() {
        let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
        let (idle_time, interval) = (Duration::from_secs(70), Duration::from_millis(10));
        let options = SocketOptions {
            tcp_keepalive: Some(TcpKeepalive {
                idle_time: Some(idle_time),
                interval: Some(interval),
                probes: Some(3),
            }),
            socket_buffer_bytes: Some(10_000),
            ..SocketOptions::default()
        };
        apply(&options, &SockRef::from(&socket)).unwrap();
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), idle_time);
        assert_eq!(socket.tcp_keepalive_interval().unwrap(), MIN_KEEPALIVE_TIME);
        assert_eq!(socket.tcp_keepalive_retries().unwrap(), 3);
        let expected = if cfg!(target_os = "linux") { 20_000 } else { 10_000 }; // Linux doubles it for its overhead
        assert_eq!([socket.recv_buffer_size().unwrap(), socket.send_buffer_size().unwrap()], [expected; 2]);
    }
}
