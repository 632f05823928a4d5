//! Decides the server name of a TLS connection to an endpoint. It is sent as SNI, and by default the endpoint's certificate
//! must match it.

use std::net::{IpAddr, Ipv4Addr};

use hashbrown::HashMap;
use portcullis_model::{EndpointAddress, Hostname, UpstreamName};
use rustls_pki_types::ServerName;

use super::SetUpError;

/// A placeholder for endpoints without a name, because rustls always requires a server name. It is an IP address, and those
/// are never sent as SNI (RFC 6066 §3).
const NAMELESS: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// Where the SNI name of a backend's endpoints comes from.
#[derive(Debug)]
pub(super) enum Names {
    /// All endpoints have this name.
    Same(ServerName<'static>),
    /// Each endpoint has a name of its own.
    OfEndpoints(HashMap<EndpointAddress, ServerName<'static>, foldhash::fast::RandomState>),
    /// The name is taken from the address that is passed to `for_endpoint`. That is the host of the request, or for a
    /// health check the endpoint's own address.
    OfAddress,
}

impl Names {
    pub(super) fn new(names: &UpstreamName) -> Result<Names, SetUpError> {
        Ok(match names {
            UpstreamName::OfRequest => Names::OfAddress,
            UpstreamName::Given(hostname) => Names::Same(server_name(hostname)?),
            UpstreamName::OfEndpoints(names) => {
                let names = names.iter().map(|(address, name)| Ok((address.clone(), server_name(name)?)));
                Names::OfEndpoints(names.collect::<Result<_, SetUpError>>()?)
            }
        })
    }

    /// The server name for a connection to an endpoint, or the placeholder if it has none.
    pub(super) fn for_endpoint(&self, endpoint: &EndpointAddress) -> ServerName<'static> {
        let name = match self {
            Names::Same(name) => Some(name.clone()),
            Names::OfEndpoints(names) => names.get(endpoint).cloned(),
            Names::OfAddress => match endpoint {
                EndpointAddress::Socket(address) => Some(address.ip().into()),
                EndpointAddress::Name { hostname, .. } | EndpointAddress::AbsoluteName { hostname, .. } => {
                    server_name(hostname).ok()
                }
                EndpointAddress::Unix(_) => None,
            },
        };
        name.unwrap_or_else(|| ServerName::from(NAMELESS))
    }
}

/// Whether this is the placeholder for an endpoint without a name. No certificate may count as matching it.
pub(super) fn is_placeholder(name: &ServerName<'_>) -> bool {
    *name == ServerName::from(NAMELESS)
}

fn server_name(hostname: &Hostname) -> Result<ServerName<'static>, SetUpError> {
    let hostname = hostname.as_str().to_owned();
    ServerName::try_from(hostname.clone()).map_err(|_| SetUpError::Name(hostname))
}
