//! L4 proxying: TCP, TLS and UDP traffic is relayed unchanged to the backends of one route.
//!
//! [`select`] selects the route and the endpoint, and [`connection`] relays. [`tls`] routes by the SNI name in the
//! [`client_hello`]. [`udp`] tracks flows.

mod client_hello;
mod connection;
mod select;
mod tls;
pub(crate) mod udp;

use crate::tables::L4Listener;
pub(crate) use client_hello::fingerprints;
pub use client_hello::{ClientHello, ClientHelloReader, NoClientHello};
pub(crate) use connection::{pass_through, serve};
pub(crate) use tls::{SniMatch, read_hello, serve as serve_tls};
