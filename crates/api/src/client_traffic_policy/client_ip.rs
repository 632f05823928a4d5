//! How the client's address is determined behind other proxies.

use crate::{
    cel::client_traffic as rules,
    envoy_proxy::telemetry::metrics::NoSettings,
    patterns::{CIDR, LETTERS_DIGITS_HYPHENS},
    schema::object,
    text::text,
};

object! {
    /// The source of the client's address: exactly one of the fields.
    #[derive(Eq)]
    pub struct ClientIpDetection {
        /// The `X-Forwarded-For` header.
        pub x_forwarded_for as "xForwardedFor": Option<ForwardedForSettings>,
        /// Another header.
        pub custom_header as "customHeader": Option<CustomIpHeader>,
        /// The connection's source address.
        pub direct_source_ip as "directSourceIP": Option<NoSettings>,
    }
    rules &[&rules::ONE_ADDRESS_SOURCE]
}

text! {
    /// A string that matches the CRD's CIDR pattern. That pattern is not anchored, so the string need only contain a
    /// CIDR, and may not be a valid one itself.
    pub struct CidrText { max_length: 64, pattern: &CIDR }
}

object! {
    /// Says which entries of `X-Forwarded-For` were added by trusted proxies. Exactly one of `numTrustedHops` and
    /// `trustedCIDRs` is set.
    #[derive(Eq)]
    pub struct ForwardedForSettings {
        /// The number of trusted proxies. The CRD accepts negative numbers.
        pub num_trusted_hops as "numTrustedHops": Option<i32>,
        /// The addresses of trusted proxies.
        pub trusted_cidrs as "trustedCIDRs": Vec<CidrText> [.min_items(1)],
        /// Whether the header is forwarded as received. By default, the connection's source address is appended.
        pub disable_append as "disableXForwardedForAppend": Option<bool>,
    }
    rules &[&rules::HOPS_OR_CIDRS]
}

text! {
    /// The name of a header that holds the client's address.
    pub struct IpHeaderName { min_length: 1, max_length: 255, pattern: &LETTERS_DIGITS_HYPHENS }
}

object! {
    /// A header that holds the client's address.
    #[derive(Eq)]
    pub struct CustomIpHeader {
        /// The name of the header.
        pub name: IpHeaderName,
        /// Whether a request without a valid address in the header gets 403.
        pub fail_closed as "failClosed": Option<bool>,
    }
}
