//! Finds out where the TXT record of a DNS-01 challenge must be created, and waits until the zone's nameservers have it.
//!
//! The record is normally at `_acme-challenge.DOMAIN`. But that name can be *delegated* with a CNAME to a name in
//! another zone.

use std::io;
use std::net::{IpAddr, SocketAddr};

use hickory_proto::rr::{Name, RData, RecordType};
use tokio::time::{Instant, sleep};

use super::exchange::{parse_name, query};
use crate::error::DnsError;
use crate::limits::{MAX_CNAMES, PROPAGATION_INTERVAL, PROPAGATION_TIMEOUT, SILENT_SERVER_WAIT};

const DNS_PORT: u16 = 53;

/// Recursive resolvers, in the order in which they are asked.
pub(super) struct Resolvers(Vec<SocketAddr>);

/// A DNS zone, and its authoritative nameservers.
pub(super) struct Zone {
    pub(super) name: Name,
    nameservers: Vec<Nameserver>,
}

struct Nameserver {
    name: Name,
    addresses: Vec<SocketAddr>,
}

impl Resolvers {
    /// The `given` resolvers, or the system's if none are given.
    pub(super) fn new(given: &[SocketAddr]) -> Resolvers {
        if given.is_empty() {
            return Resolvers(portcullis_dns::Settings::system().value.nameservers);
        }
        Resolvers(given.to_vec())
    }

    /// The name at which the CA looks for a domain's record, after any CNAME delegation.
    pub(super) async fn record_name(&self, domain: &str) -> Result<Name, DnsError> {
        let challenge_name = format!("_acme-challenge.{domain}.");
        let mut name = parse_name(&challenge_name)?;
        for _ in 0..=MAX_CNAMES {
            let Some(target) = self.delegation(&name).await? else { return Ok(name) };

            // The target comes from DNS, and is not trusted. It may become an argument of the DNS program, or part of a
            // provider's URL, so it must not look like an option or have special characters.
            let text = target.to_lowercase().to_ascii();
            let has_plain_bytes =
                text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
            if text.starts_with('-') || !has_plain_bytes {
                return Err(DnsError::InvalidName(text));
            }
            name = target.to_lowercase();
        }
        Err(DnsError::CnameChain(challenge_name))
    }

    /// The target of a name's own CNAME record. `None` if it has none.
    ///
    /// A wildcard CNAME, such as `*.example.com`, matches the name too. That is not a delegation, since a record that is
    /// created at the name overrides the wildcard (RFC 4592 §2.2). The CNAME counts as a wildcard if a made-up name
    /// beside this one has the same target.
    async fn delegation(&self, name: &Name) -> Result<Option<Name>, DnsError> {
        let Some(target) = self.targets(name, RecordType::CNAME).await?.pop() else { return Ok(None) };
        let sibling = parse_name(&format!("_no-such-name.{}", name.base_name().to_ascii()))?;
        let is_from_wildcard = self.targets(&sibling, RecordType::CNAME).await?.contains(&target);
        if is_from_wildcard { Ok(None) } else { Ok(Some(target)) }
    }

    /// The closest zone that contains a name. It is found by removing labels from the left until a name has NS records.
    pub(super) async fn zone_of(&self, name: &Name) -> Result<Zone, DnsError> {
        let mut candidate = name.clone();
        while candidate.num_labels() > 0 {
            // A name with a CNAME cannot be the top of a zone, so skip it. Asking for its NS records would make the
            // resolvers follow the CNAME, and fail if its target does not resolve.
            if self.targets(&candidate, RecordType::CNAME).await?.is_empty() {
                let mut nameservers = Vec::new();
                for server in self.targets(&candidate, RecordType::NS).await? {
                    nameservers.push(Nameserver { addresses: self.addresses(&server).await, name: server });
                }
                if !nameservers.is_empty() {
                    return Ok(Zone { name: candidate, nameservers });
                }
            }
            candidate = candidate.base_name();
        }
        Err(DnsError::NoZone { name: name.to_ascii(), resolvers: self.list() })
    }

    /// If a wrong zone could have caused `error`, adds the zone and the resolvers that reported it. Local resolvers may
    /// see other zones than the CA does, and this helps the user to notice that.
    pub(super) fn explain(&self, error: DnsError, zone: &Zone) -> DnsError {
        if !error.depends_on_zone() {
            return error;
        }
        let zone = zone.name.to_ascii().trim_end_matches('.').to_owned();
        DnsError::InZone { cause: Box::new(error), zone, resolvers: self.list() }
    }

    /// The addresses of the resolvers, for a message.
    fn list(&self) -> String {
        self.0.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(", ")
    }

    /// What a name's own CNAME or NS records point to.
    async fn targets(&self, name: &Name, kind: RecordType) -> Result<Vec<Name>, DnsError> {
        let answer = query(&self.0, name, kind)
            .await
            .map_err(|cause| DnsError::Lookup { name: name.to_ascii(), cause })?;
        let own_records = answer.into_iter().filter(|record| record.name == *name);
        let targets = own_records.filter_map(|record| match record.data {
            RData::CNAME(target) => Some(target.0),
            RData::NS(target) => Some(target.0),
            _ => None,
        });
        Ok(targets.collect())
    }

    /// The IPv4 and IPv6 addresses of a nameserver. A failed lookup adds none, and a nameserver without any counts as one
    /// that does not respond.
    async fn addresses(&self, server: &Name) -> Vec<SocketAddr> {
        let mut addresses = Vec::new();
        for kind in [RecordType::A, RecordType::AAAA] {
            let answer = query(&self.0, server, kind).await.unwrap_or_default();
            addresses.extend(
                answer
                    .iter()
                    .filter_map(|record| record.data.ip_addr())
                    .map(|ip| self.nameserver_address(ip)),
            );
        }
        addresses
    }

    /// The address at which to query a nameserver. The port is 53, unless one of the resolvers has the same IP address.
    /// Then that resolver's port is used.
    fn nameserver_address(&self, ip: IpAddr) -> SocketAddr {
        self.0.iter().copied().find(|resolver| resolver.ip() == ip).unwrap_or(SocketAddr::new(ip, DNS_PORT))
    }
}

impl Zone {
    /// Waits until every nameserver of the zone has the TXT record. The CA may ask any of them, and it allows only a
    /// few failed validations.
    ///
    /// A nameserver that never responds is skipped after `SILENT_SERVER_WAIT`, because a firewall may block this
    /// process's queries but not the CA's.
    pub(super) async fn wait_for(&self, name: &Name, value: &str) -> Result<(), DnsError> {
        let start = Instant::now();
        for server in &self.nameservers {
            let mut has_responded = false;
            loop {
                match server.has_record(name, value).await {
                    Ok(true) => break,
                    Ok(false) => has_responded = true,
                    Err(error) if !has_responded && start.elapsed() >= SILENT_SERVER_WAIT => {
                        tracing::warn!(server = %server.name, %error, "cannot check that a nameserver has the TXT record");
                        break;
                    }
                    Err(_) => {}
                }

                if start.elapsed() >= PROPAGATION_TIMEOUT {
                    return Err(DnsError::NotPropagated {
                        name: name.to_ascii(),
                        server: server.name.to_ascii(),
                    });
                }
                sleep(PROPAGATION_INTERVAL).await;
            }
        }
        Ok(())
    }
}

impl Nameserver {
    /// Whether this nameserver has a TXT record for `name` with `value`.
    async fn has_record(&self, name: &Name, value: &str) -> io::Result<bool> {
        let answer = query(&self.addresses, name, RecordType::TXT).await?;
        Ok(answer.iter().any(|record| match &record.data {
            RData::TXT(text) => text.txt_data.concat() == value.as_bytes(),
            _ => false,
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use portcullis_testkit::dns::{NOERROR, Record, ScriptedServer};

    use super::*;

    #[tokio::test]
    async fn records_of_other_names_are_neither_addresses_nor_the_challenges_record() {
        let answers = [
            Record::address("other.test", "127.0.0.66"),
            Record::address("ns.app.test", "127.0.0.1"),
            Record::txt("other.test", "misplaced"),
            Record::txt("_acme-challenge.app.test", "ours"),
        ];
        let server = ScriptedServer::start((Ipv4Addr::LOCALHOST, 0).into(), move |query| {
            vec![query.response(NOERROR, &answers)]
        });

        let name = parse_name("ns.app.test.").unwrap();
        let addresses = Resolvers::new(&[server.address]).addresses(&name).await;
        assert_eq!(addresses, [server.address]);

        let nameserver = Nameserver { name, addresses };
        let record_name = parse_name("_acme-challenge.app.test.").unwrap();
        assert!(nameserver.has_record(&record_name, "ours").await.unwrap());
        assert!(!nameserver.has_record(&record_name, "misplaced").await.unwrap());
    }
}
