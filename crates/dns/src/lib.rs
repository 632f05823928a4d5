//! The DNS stub resolver for every name that the process connects to. It follows `/etc/hosts` and `/etc/resolv.conf`,
//! as glibc does.
//!
//! It exists because nothing in Portcullis may call `getaddrinfo`. That function loads the modules that `nsswitch.conf`
//! names, and those crash a statically linked binary. Beware that connecting a socket to a `(&str, u16)` calls
//! `getaddrinfo` too.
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
/// When the name has no address, or no nameserver gives a usable response.
pub async fn lookup_host(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }

    let LoadAttempt { value: settings, error: settings_error } = Settings::system();
    let answer = first_answer(&settings, host).await.map_err(|error| match settings_error {
        Some(cause) => io::Error::other(format!("cannot resolve {host}: {error} ({cause})")),
        None => io::Error::other(format!("cannot resolve {host}: {error}")),
    })?;

    let mut addresses = answer.addresses;
    addresses.sort_by_key(IpAddr::is_ipv6);
    Ok(addresses.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
}

/// Looks up `host`. If its IPv4 addresses have arrived and the IPv6 ones are slow, returns with only the former. Some
/// nameservers drop AAAA queries, and waiting for them would cost a whole timeout.
async fn first_answer(settings: &Settings, host: &str) -> Result<Answer, LookupError> {
    let resolver = Resolver::new(settings)?;
    let (sender, mut partial_answers) = mpsc::unbounded_channel();
    let on_partial = |answer: Answer| {
        if answer.addresses.iter().any(IpAddr::is_ipv4) {
            let _ = sender.send(answer); // the receiver outlives the lookup
        }
    };
    let previous_name = None;
    tokio::select! {
        result = resolver.lookup(host, previous_name, on_partial) => result,
        Some(answer) = partial_answers.recv() => Ok(answer),
    }
}
