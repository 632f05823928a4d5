//! What `/etc/resolv.conf` and `/etc/hosts` say.

use std::net::SocketAddr;
use std::time::Duration;

use hickory_resolver::proto::rr::Name;
use hickory_resolver::system_conf;
use portcullis_io::{LoadAttempt, is_absent};

const DNS_PORT: u16 = 53;

/// The settings of a [`Resolver`](crate::Resolver). The defaults are those of resolv.conf(5), without a nameserver.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Settings {
    /// In the order in which they are queried.
    pub nameservers: Vec<SocketAddr>,
    /// The search domains.
    pub search: Vec<String>,
    /// A name with at least this many dots is queried as it is, before the search domains.
    pub ndots: usize,
    /// The text of the hosts file.
    pub hosts: String,
    /// How long each nameserver has to respond.
    pub(crate) timeout: Duration,
    /// How often the list of nameservers is gone through.
    pub(crate) attempts: usize,
    pub(crate) edns0: bool,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            nameservers: Vec::new(),
            search: Vec::new(),
            ndots: 1,
            hosts: String::new(),
            timeout: Duration::from_secs(5),
            attempts: 2,
            edns0: false,
        }
    }
}

impl Settings {
    /// Reads both files. Without a usable `resolv.conf`, only the hosts file and `localhost` resolve.
    #[must_use]
    pub fn system() -> LoadAttempt<Settings> {
        let mut settings = Settings::default();
        let mut failure = None;
        match std::fs::read("/etc/hosts") {
            Ok(bytes) => settings.hosts = String::from_utf8_lossy(&bytes).into_owned(),
            Err(error) if is_absent(&error) => {}
            Err(error) => failure = Some(format!("/etc/hosts: {error}")),
        }
        match system_conf::read_system_conf() {
            Ok((config, options)) => {
                let nameservers = config.name_servers().iter();
                settings.nameservers =
                    nameservers.map(|server| SocketAddr::new(server.ip, DNS_PORT)).collect();
                settings.search = config.search.iter().map(Name::to_ascii).collect();
                settings.ndots = options.ndots;
                // As in glibc, `timeout:0` is one second.
                settings.timeout = options.timeout.max(Duration::from_secs(1));
                settings.attempts = options.attempts;
                settings.edns0 = options.edns0;
            }
            Err(error) => failure = Some(format!("/etc/resolv.conf: {error}")),
        }
        LoadAttempt { value: settings, error: failure }
    }
}
