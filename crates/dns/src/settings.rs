//! The resolver's settings, and how they are read from `/etc/resolv.conf`, `/etc/hosts` and the environment.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use std::{env, fs, io};

use portcullis_io::{LoadAttempt, is_absent};

use crate::limits::DNS_PORT;
use crate::resolv_conf;

/// The settings of a [`Resolver`](crate::Resolver). The defaults are those of resolv.conf(5), without a nameserver.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Settings {
    /// The nameservers, in the order in which they are queried.
    pub nameservers: Vec<SocketAddr>,
    /// The search domains.
    pub search: Vec<String>,
    /// A name with at least this many dots is queried as it is, before the search domains.
    pub ndots: usize,
    /// The text of the hosts file.
    pub hosts: String,
    /// How long each nameserver has to respond.
    pub(crate) timeout: Duration,
    /// How many times a query goes through the list of nameservers.
    pub(crate) attempts: usize,
    /// Whether queries advertise a larger datagram size.
    pub(crate) edns0: bool,
    /// Whether only IPv4 addresses are queried.
    pub(crate) no_aaaa: bool,
    /// Whether a name without a dot is queried only with the search domains.
    pub(crate) no_tld_query: bool,
    /// Whether each lookup starts at the next nameserver.
    pub(crate) rotate: bool,
    /// Whether the AAAA query waits for the result of the A query.
    pub(crate) single_request: bool,
    /// Whether all queries use TCP.
    pub(crate) use_vc: bool,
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
            no_aaaa: false,
            no_tld_query: false,
            rotate: false,
            single_request: false,
            use_vc: false,
        }
    }
}

impl Settings {
    /// Reads both files, `LOCALDOMAIN`, `RES_OPTIONS` and the machine's hostname.
    ///
    /// If `resolv.conf` names no nameserver, `127.0.0.1` is used. The result then also has an error, so that the caller
    /// reads the file again later: a DHCP client may not have written it yet.
    #[must_use]
    pub fn system() -> LoadAttempt<Settings> {
        let mut settings = Settings::default();
        let mut failure = None;
        match read_text("/etc/hosts") {
            Ok(text) => settings.hosts = text,
            Err(error) if is_absent(&error) => {}
            Err(error) => failure = Some(format!("/etc/hosts: {error}")),
        }

        // The search list defaults to the domain of the hostname. Each later source overrides those before it.
        if let Some((_host, domain)) = rustix::system::uname().nodename().to_string_lossy().split_once('.') {
            settings.search = vec![domain.to_owned()];
        }
        let file = read_text("/etc/resolv.conf");
        if let Ok(text) = &file {
            resolv_conf::apply_file(&mut settings, text);
        }
        if let Some(domains) = env::var_os("LOCALDOMAIN") {
            settings.search = resolv_conf::search_list(&domains.to_string_lossy());
        }
        if let Some(options) = env::var_os("RES_OPTIONS") {
            resolv_conf::apply_options(&mut settings, &options.to_string_lossy());
        }

        if settings.nameservers.is_empty() {
            settings.nameservers.push((Ipv4Addr::LOCALHOST, DNS_PORT).into());
            failure = Some(match file {
                Ok(_) => "/etc/resolv.conf: no valid nameserver line".to_owned(),
                Err(error) => format!("/etc/resolv.conf: {error}"),
            });
        }
        LoadAttempt { value: settings, error: failure }
    }

    /// The settings in the text of a `resolv.conf` alone, without the hosts file and the environment.
    #[doc(hidden)]
    #[must_use]
    pub fn from_resolv_conf(text: &str) -> Settings {
        let mut settings = Settings::default();
        resolv_conf::apply_file(&mut settings, text);
        settings
    }
}

/// Reads a file, and replaces what is not UTF-8. A comment in another encoding must not make the file unreadable.
fn read_text(path: &str) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(path)?).into_owned())
}
