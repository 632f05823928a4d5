//! The `--allow-backend` option, for commands that serve a cluster's Gateways.
//!
//! Backends on loopback addresses, link-local addresses and Unix sockets are blocked by default. Otherwise the author
//! of a route could reach what is private to the proxy's pod or node. This option makes exceptions.

use std::fmt;
use std::str::FromStr;

use clap::Args;
use ipnet::IpNet;
use portcullis_model::UpstreamScope;

use crate::options::values;

/// The exceptions to the backend address restrictions.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct UpstreamOptions {
    /// Allow backends in these CIDRs, or on Unix sockets (comma-separated). Loopback and link-local addresses are
    /// blocked by default
    #[arg(long, value_name = "CIDR|unix", value_delimiter = ',')]
    allow_backend: Vec<AllowedBackend>,
}

impl UpstreamOptions {
    /// The addresses that backends may have: those that are not blocked, and the exceptions of `--allow-backend`.
    pub(crate) fn scope(&self) -> UpstreamScope {
        let networks = self.allow_backend.iter().filter_map(|allowed| match allowed {
            AllowedBackend::Network(network) => Some(*network),
            AllowedBackend::Unix => None,
        });
        let unix = self.allow_backend.contains(&AllowedBackend::Unix);
        UpstreamScope::Network { allowed: networks.collect(), unix }
    }

    /// This option as arguments for another process.
    pub(crate) fn arguments(&self) -> Vec<String> {
        self.allow_backend.iter().map(|allowed| format!("--allow-backend={allowed}")).collect()
    }
}

/// One value of `--allow-backend`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AllowedBackend {
    Network(IpNet),
    Unix,
}

impl FromStr for AllowedBackend {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "unix" {
            return Ok(Self::Unix);
        }
        let network = values::network(text).map(Self::Network);
        network.map_err(|expected| format!("{expected}, or unix"))
    }
}

impl fmt::Display for AllowedBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Network(network) => network.fmt(f),
            Self::Unix => f.write_str("unix"),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        upstreams: UpstreamOptions,
    }

    fn parse(words: &[&str]) -> Result<UpstreamOptions, clap::Error> {
        Line::try_parse_from(std::iter::once("serve").chain(words.iter().copied())).map(|line| line.upstreams)
    }

    #[test]
    fn local_backends_are_blocked_by_default() {
        assert_eq!(parse(&[]).unwrap().scope(), UpstreamScope::Network { allowed: [].into(), unix: false });
        let open = parse(&["--allow-backend", "127.0.0.0/8,169.254.1.1,unix"]).unwrap();
        let networks = ["127.0.0.0/8", "169.254.1.1/32"].map(|network| network.parse().unwrap());
        assert_eq!(open.scope(), UpstreamScope::Network { allowed: networks.into(), unix: true });
        assert!(parse(&["--allow-backend", "all"]).is_err());
    }

    /// A controller passes the option on to its fleets.
    #[test]
    fn arguments_round_trip() {
        let original = parse(&["--allow-backend", "127.0.0.0/8,::1,unix"]).unwrap();
        let arguments = original.arguments();
        let again = parse(&arguments.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
        assert_eq!(again.scope(), original.scope());
    }
}
