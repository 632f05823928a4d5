//! The resolver of every name that the process connects to.
//!
//! Nothing in the product may call `getaddrinfo`, also not by connecting to a `(&str, u16)`: it loads the modules that
//! `nsswitch.conf` names, and those crash a statically linked binary.
//!
//! Read in this order: [`lookup_host`] (one lookup), [`Settings`] (the system's files), [`Resolver`] (local names),
//! `search_list` and `search` (which names and nameservers are queried), `nameserver` (one nameserver's addresses),
//! `exchange` and `response` (one query).
#![forbid(unsafe_code)]

mod cname_chain;
#[doc(hidden)]
pub mod exchange;
mod hosts;
mod limits;
mod nameserver;
mod resolv_conf;
mod resolver;
mod response;
mod search;
mod search_list;
mod settings;
#[cfg(test)]
mod tests;

use std::io;
use std::net::{IpAddr, SocketAddr};

use portcullis_io::LoadAttempt;
use tokio::sync::mpsc;

#[doc(hidden)]
pub use cname_chain::CnameChain;
pub use resolver::{Answer, LookupError, Resolver};
#[doc(hidden)]
pub use response::{Response, ResponseError};
pub use settings::Settings;

/// Resolves a name or an IP address to socket addresses, IPv4 first.
///
/// Each call reads `/etc/hosts` and `/etc/resolv.conf` again, and nothing is cached.
///
/// # Errors
/// When the name has no address, or no nameserver says which.
pub async fn lookup_host(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }

    let LoadAttempt { value: settings, error: unreadable } = Settings::system();
    let answer = first_answer(&settings, host).await.map_err(|error| match unreadable {
        Some(cause) => io::Error::other(format!("cannot resolve {host}: {error} ({cause})")),
        None => io::Error::other(format!("cannot resolve {host}: {error}")),
    })?;

    let mut addresses = answer.addresses;
    addresses.sort_by_key(IpAddr::is_ipv6);
    Ok(addresses.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
}

/// Looks up `host`, and returns early with only its IPv4 addresses if the IPv6 ones are slow. Some nameservers drop
/// AAAA queries.
async fn first_answer(settings: &Settings, host: &str) -> Result<Answer, LookupError> {
    let resolver = Resolver::new(settings)?;
    let (sender, mut early) = mpsc::unbounded_channel();
    let on_partial = |answer: Answer| {
        if answer.addresses.iter().any(IpAddr::is_ipv4) {
            let _ = sender.send(answer); // the receiver outlives the lookup
        }
    };
    tokio::select! {
        result = resolver.lookup(host, None, on_partial) => result,
        Some(answer) = early.recv() => Ok(answer),
    }
}
