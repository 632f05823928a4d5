//! The header that names the client for one host, as nginx's `real_ip_header` in a `server` block does.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::{ClientIpSource, HeaderName};

/// Replaces the listener's detection of the client's address, for the requests of one rule.
///
/// The header is read like `X-Forwarded-For`: the client is its rightmost entry that is not a trusted proxy.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
#[doc(hidden)]
pub struct ClientHeader {
    /// The header's name.
    pub name: HeaderName,
    /// The networks of the proxies that may name the client.
    pub networks: Vec<IpNet>,
}

impl ClientHeader {
    /// The detection that applies to the header's value.
    #[must_use]
    pub fn detection(&self) -> ClientIpSource {
        ClientIpSource::TrustedCidrs(self.networks.clone())
    }

    /// The listener setting that trusts the same peers with the same header.
    pub(crate) fn as_source(&self) -> ClientIpSource {
        if self.name.as_str() == "x-forwarded-for" {
            return self.detection();
        }
        ClientIpSource::TrustedHeader { name: self.name.clone(), networks: self.networks.clone() }
    }
}
