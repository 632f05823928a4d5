//! Names and label values for a Gateway's Services. A Gateway's own name may be too long or otherwise invalid for them.

use std::net::IpAddr;

use portcullis_fleet::cluster::hashed;
pub(super) use portcullis_fleet::cluster::{label_value as label, service_names as service};

/// The name of the additional Service for one explicitly requested cluster IP.
pub(super) fn with_address(service: &str, ip: IpAddr) -> String {
    hashed(service, &format!("{service}/{ip}"))
}
