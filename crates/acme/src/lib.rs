//! Obtains and renews certificates from a CA by ACME (RFC 8555), for configuration from files.
//!
//! This crate serves no traffic itself, and communicates through the store of configuration objects. Resolution, the
//! step that turns those objects into the proxy's configuration, lists the certificates that listeners ask for. This
//! crate orders them, and puts each certificate in the store. It puts a pending challenge there too, so that resolution
//! makes the proxy serve it.
//!
//! If no listener asks for a certificate, this crate contacts nobody and writes no file. The protocol itself is
//! implemented by `instant-acme`.
//!
//! Read in this order: [`CertificateManager`] (which certificates are kept, and their reports), `renewer` (the task for
//! one certificate), `progress` (that task's messages to the manager), `schedule` (when to renew), `order` and `account`
//! (the exchange with the CA), `storage` (the state directory), `transport` (HTTP) and `dns` (the records of DNS-01).
#![forbid(unsafe_code)]

mod account;
mod certificate;
mod deprecated;
mod dns;
mod error;
pub mod limits;
mod manager;
mod order;
mod progress;
mod renewer;
mod schedule;
mod storage;
mod transport;
mod wanted;

pub use manager::CertificateManager;
pub use wanted::WantedCertificates;
