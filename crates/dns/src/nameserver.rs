//! Asks one nameserver for the IPv4 or IPv6 addresses of a name, and follows CNAME records with further queries where
//! necessary.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use hickory_proto::op::{Edns, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use tokio::time::timeout;

use crate::limits::{EDNS_PAYLOAD_BYTES, MAX_CHAIN_RESPONSES, MAX_TTL};
use crate::{Answer, CnameChain, LookupError, Response, Settings, exchange};

/// A nameserver, and how it is queried.
pub(crate) struct Nameserver {
    address: SocketAddr,
    timeout: Duration,
    edns0: bool,
    is_tcp_only: bool,
}

impl Nameserver {
    pub(crate) fn new(address: SocketAddr, settings: &Settings) -> Nameserver {
        Nameserver { address, timeout: settings.timeout, edns0: settings.edns0, is_tcp_only: settings.use_vc }
    }

    /// Looks up the A or AAAA records of an absolute name, following CNAME records. The answer has the lowest TTL of the chain.
    pub(crate) async fn lookup(&self, name: &Name, kind: RecordType) -> Result<Answer, LookupError> {
        let mut current = name.clone();
        let mut ttl = MAX_TTL;
        for _ in 0..MAX_CHAIN_RESPONSES {
            let response = self.query(&current, kind).await?;
            let chain = CnameChain::new(&current, &response.answers);
            for record in chain.records(RecordType::CNAME).chain(chain.records(kind)) {
                ttl = ttl.min(Duration::from_secs(record.ttl.into()));
            }

            let addresses: Vec<IpAddr> =
                chain.records(kind).filter_map(|record| record.data.ip_addr()).collect();
            if !addresses.is_empty() {
                return Ok(Answer::new(name.to_ascii(), addresses, Instant::now() + ttl));
            }

            // Some forwarders respond with only a CNAME record, and leave it to the client to query its target. Do
            // that, unless an SOA record shows that the server has already looked at the target and found nothing.
            match chain.target() {
                Some(target) if !response.has_soa => current = target.clone(),
                _ => break,
            }
        }
        Err(LookupError::NotFound)
    }

    /// Sends one query. Any response code but NOERROR is an error. So is an empty response from a *lame* server, which
    /// neither recurses nor has the zone, and so cannot know the name.
    async fn query(&self, name: &Name, kind: RecordType) -> Result<Response, LookupError> {
        let mut request = exchange::request(name, kind);
        if self.edns0 {
            let mut edns = Edns::new();
            edns.set_max_payload(EDNS_PAYLOAD_BYTES);
            request.set_edns(edns);
        }

        let result = if self.is_tcp_only {
            timeout(self.timeout, exchange::query_over_tcp(self.address, &request)).await
        } else {
            timeout(self.timeout, exchange::query(self.address, &request)).await
        };
        let response = result.map_err(|_| self.timed_out())?.map_err(|error| self.no_response(&error))?;

        match response.code {
            ResponseCode::NoError if response.is_lame => {
                Err(LookupError::ErrorResponse(format!("{} does not offer recursion", self.address)))
            }
            ResponseCode::NoError => Ok(response),
            ResponseCode::NXDomain => Err(LookupError::NotFound),
            code => Err(LookupError::ErrorResponse(format!("{}: {code}", self.address))),
        }
    }

    /// The error for a response that has not arrived in time.
    pub(crate) fn timed_out(&self) -> LookupError {
        self.no_response(&io::ErrorKind::TimedOut.into())
    }

    fn no_response(&self, cause: &io::Error) -> LookupError {
        LookupError::NoResponse(format!("{}: {cause}", self.address))
    }
}
