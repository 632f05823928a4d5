//! Finds the client's address for a rule that names its own header with that address.

use std::net::IpAddr;

use portcullis_http1::RequestHead;
use portcullis_model::{ClientIpSource, HeaderName, RuleExtras};

use super::client_options::joined_values;

/// Finds the client's address for the requests of one rule. The result replaces the address that the listener found.
#[derive(Debug)]
#[doc(hidden)]
pub struct RuleClientDetection {
    header: HeaderName,
    detection: ClientIpSource,
}

impl RuleClientDetection {
    /// `None` if the rule leaves the client as the listener has found it.
    #[must_use]
    pub fn new(extras: &RuleExtras) -> Option<RuleClientDetection> {
        let header = extras.client_header.as_ref()?;
        Some(RuleClientDetection { detection: header.detection(), header: header.name.clone() })
    }

    /// The client that the header names, or else the peer. `None` if a trusted proxy has named a client whose address
    /// cannot be read.
    #[must_use]
    pub fn client(&self, peer: IpAddr, head: &RequestHead) -> Option<IpAddr> {
        let value = joined_values(head, self.header.as_str());
        if self.detection.has_entry(peer, &value) { self.detection.detect(peer, &value) } else { Some(peer) }
    }
}
