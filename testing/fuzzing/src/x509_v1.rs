//! X.509 v1 certificates: the proxy rewrites them for webpki, which must not let anything pass that the CA did not sign.

use std::time::Duration;

use portcullis_proxy::x509_v1_is_valid;

/// A self-signed CA and the only certificate that it has issued. Their Ed25519 signatures are not malleable.
const CA: &[u8] = include_bytes!("x509_v1/ca.der");
const LEAF: &[u8] = include_bytes!("x509_v1/leaf.der");
/// The second day of the leaf's validity, since the Unix epoch.
const NOW: Duration = Duration::from_secs(1_798_341_410);

pub(crate) fn run(input: &[u8]) {
    let is_valid = x509_v1_is_valid(input, CA, NOW) == Some(true);
    assert_eq!(is_valid, input == LEAF || input == CA);
}
