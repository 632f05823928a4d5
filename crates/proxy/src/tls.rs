//! Downstream TLS: listener selection by SNI, certificate selection, session resumption per listener, and client
//! certificate validation (mTLS).

mod acme;
mod certificates;
mod checks;
mod client_auth;
mod clients;
pub(crate) mod config;
mod forwarded;
mod handshake;
mod outcome;
mod p521;
mod resumption;
mod revocation;
pub(crate) mod schemes;
mod sessions;
mod subject;
mod tickets;
mod unknown_name;
pub(crate) mod unsupported;
pub(crate) mod x509_v1;

pub(crate) use client_auth::ClientAuth;
pub(crate) use clients::requires_certificate;
pub(crate) use forwarded::{CachedPrincipal, hex, server_certificate};
pub(crate) use handshake::{Selection, TlsConnection, accept, choose};
pub(crate) use outcome::configured_name;
pub(crate) use sessions::TlsPort;
pub(crate) use tickets::{TicketKeys, TicketSecrets};
pub(crate) use unknown_name::{UNRECOGNIZED_NAME_ALERT, unknown_name};
