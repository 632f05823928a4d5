//! L4 proxying: TCP, TLS and UDP traffic is relayed unchanged to the backends of one route.
//!
//! [`select`] selects the route and the endpoint, for TLS by the SNI name in the [`client_hello`]. Connections are relayed in
//! [`crate::connection`]. [`udp`] tracks flows.

mod client_hello;
pub(crate) mod select;
pub(crate) mod udp;

use crate::tables::L4Listener;
pub(crate) use client_hello::fingerprints;
pub use client_hello::{ClientHello, ClientHelloReader, NoClientHello};
