//! L4 proxying: TCP, TLS and UDP traffic is relayed unchanged to the backends of one route.
//!
//! [`select`] selects the route and the endpoint. For TLS it uses the server name (SNI), which [`client_hello`] extracts.
//! TCP and TLS connections are relayed in [`crate::connection`]. [`udp`] relays the datagrams of UDP listeners.

mod client_hello;
pub(crate) mod select;
pub(crate) mod udp;

use crate::tables::L4Listener;
pub(crate) use client_hello::fingerprints;
pub use client_hello::{ClientHello, ClientHelloReader, NoClientHello};
