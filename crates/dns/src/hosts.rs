//! The hosts file, as hosts(5) describes it.

use std::collections::HashMap;
use std::net::IpAddr;

use hickory_proto::rr::Name;

/// The addresses of each name in the hosts file. The names are absolute.
pub(crate) struct Hosts(HashMap<Name, Vec<IpAddr>>);

impl Hosts {
    /// Parses the text of a hosts file. Invalid lines and names are skipped.
    pub(crate) fn parse(text: &str) -> Hosts {
        let mut addresses: HashMap<Name, Vec<IpAddr>> = HashMap::new();
        for line in text.trim_start_matches('\u{feff}').lines() {
            let entry = line.split_once('#').map_or(line, |(entry, _comment)| entry);
            let mut words = entry.split_whitespace();
            let Some(Ok(address)) = words.next().map(str::parse) else { continue };

            for mut name in words.filter_map(|word| word.parse::<Name>().ok()) {
                name.set_fqdn(true);
                addresses.entry(name).or_default().push(address);
            }
        }
        Hosts(addresses)
    }

    /// The addresses of a name, IPv4 first. `None` if the file does not have the name.
    pub(crate) fn addresses(&self, name: &Name) -> Option<Vec<IpAddr>> {
        let mut absolute = name.clone();
        absolute.set_fqdn(true);
        let mut addresses = self.0.get(&absolute)?.clone();
        addresses.sort_by_key(IpAddr::is_ipv6);
        Some(addresses)
    }
}
