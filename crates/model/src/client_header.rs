//! Reading the client's IP address from a header that is configured for one host, rather than for the whole listener.
//! This is what nginx's `real_ip_header` does in a `server` block.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::{ClientIpSource, HeaderName};

/// A header with the client's address. For the requests of one rule, it replaces the listener's client IP detection.
///
/// The header is read like `X-Forwarded-For`: the client is its rightmost entry that is not a trusted proxy. It is read
/// only if the connection's peer is a trusted proxy.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
#[doc(hidden)]
pub struct ClientHeader {
    /// The header's name.
    pub name: HeaderName,
    /// The networks of the proxies that are trusted to report the client's address.
    pub networks: Vec<IpNet>,
}

impl ClientHeader {
    /// How the client is found in the header's value, which is read as if it were `X-Forwarded-For`.
    #[must_use]
    pub fn detection(&self) -> ClientIpSource {
        ClientIpSource::TrustedCidrs(self.networks.clone())
    }

    /// The closest equivalent of this setting among a listener's settings: it reads the same header, and trusts the
    /// same networks. It is exact only for `X-Forwarded-For`. A listener reads any other header as a single address, not
    /// as a list.
    pub(crate) fn as_source(&self) -> ClientIpSource {
        if self.name.as_str() == "x-forwarded-for" {
            return self.detection();
        }
        ClientIpSource::TrustedHeader { name: self.name.clone(), networks: self.networks.clone() }
    }
}
