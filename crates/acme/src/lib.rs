//! Obtains and renews certificates from a CA by ACME (RFC 8555), for configuration from files.
//!
//! Resolution lists the certificates that listeners ask for, and reads their states from the store. This crate serves
//! nothing itself: it reports a challenge, and resolution puts it in the model. Without a request it contacts nobody
//! and writes no file. The protocol is `instant-acme`'s.
//!
//! Read in this order: [`CertificateManager`] (which certificates are kept, and their reports), `renewer` (the life of
//! one), `progress` (what that tells the manager), `schedule` (when it is renewed), `order` and `account` (the exchange
//! with the CA), `storage` (the state directory), `transport` (HTTP) and `dns` (the records of DNS-01).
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
