//! TLS to backends: what the proxy offers, and how it verifies a backend's certificate.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::{
    Alpn, CaSet, Certificate, EndpointAddress, HostPattern, Hostname, InheritedTls, Origin, TlsOptions,
};

/// How to connect to a backend over TLS, and how to verify it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UpstreamTls {
    /// The object that these settings come from.
    pub origin: Origin,
    /// The SNI. The certificate must have this name unless `names` is set.
    pub server_name: UpstreamName,
    /// If not empty, the certificate must have one of these subject alternative names instead of the SNI. The common
    /// name is ignored.
    pub names: Vec<SubjectName>,
    /// The trusted CAs.
    pub trust: Trust,
    /// Versions, cipher suites, curves and signature schemes. `options.alpn` is unused.
    pub options: TlsOptions,
    /// Which of `options` are to be replaced by the defaults of the Gateway that uses the backend. Engines do that by
    /// calling [`UpstreamTls::with_defaults`].
    pub inherits: InheritedTls,
    /// The ALPN protocols to offer, possibly none. `None` uses the Gateway's default, or else the route's
    /// protocols.
    pub alpn: Option<Vec<Alpn>>,
    /// The client certificate, which takes precedence over the Gateway's.
    pub identity: Option<Arc<Certificate>>,
}

/// The SNI sent to endpoints (RFC 6066 §3).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum UpstreamName {
    /// The same name for all endpoints.
    Given(Hostname),
    /// A name per endpoint. An endpoint without one gets no SNI and cannot be verified by name.
    OfEndpoints(BTreeMap<EndpointAddress, Hostname>),
    /// The host of each request, as filters have left it. Only for HTTP.
    OfRequest,
}

/// The CAs that a backend's certificate must come from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Trust {
    /// The operating system's CAs.
    System,
    /// These CAs.
    Given(Arc<CaSet>),
    /// Neither the certificate nor its names are verified. A user has to ask for this explicitly.
    Unchecked,
}

/// A subject alternative name (RFC 5280 §4.2.1.6) that is expected of a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum SubjectName {
    /// A DNS name. A wildcard matches itself and the names under it.
    Dns(HostPattern),
    /// A URI, such as a SPIFFE ID, compared byte by byte.
    Uri(Arc<str>),
}

impl SubjectName {
    /// Whether a DER certificate has this subject alternative name. False if the certificate does not parse.
    #[must_use]
    pub fn is_of(&self, certificate: &[u8]) -> bool {
        let Ok((_, parsed)) = X509Certificate::from_der(certificate) else { return false };
        let Ok(Some(names)) = parsed.subject_alternative_name() else { return false };
        names.value.general_names.iter().any(|name| match (self, name) {
            (SubjectName::Dns(expected), GeneralName::DNSName(name)) => dns_name_matches(name, expected),
            (SubjectName::Uri(expected), GeneralName::URI(uri)) => **expected == **uri,
            _ => false,
        })
    }
}

/// Whether a certificate's DNS name matches an expected one. Either may be a wildcard. A wildcard in a certificate
/// covers only one label (RFC 9525 §6.3), whereas an expected wildcard covers any number. If both are wildcards, they
/// must be equal.
fn dns_name_matches(name: &str, expected: &HostPattern) -> bool {
    let presented = HostPattern::parse(name);
    match (&presented, expected) {
        (HostPattern::Any, _) | (_, HostPattern::Any) => false,
        (HostPattern::Exact(exact), _) => expected.matches(exact.as_str()),
        (HostPattern::Suffix(suffix), HostPattern::Exact(host)) => {
            host.as_str().split_once('.').is_some_and(|(_, parent)| parent == suffix.as_str())
        }
        (HostPattern::Suffix(_), HostPattern::Suffix(_)) => presented == *expected,
    }
}

#[cfg(test)]
mod tests {
    use portcullis_testkit::CertificateBuilder;

    use super::*;

    fn certificate(dns: &[&str], uris: &[&str]) -> Vec<u8> {
        CertificateBuilder::new(dns).uris(uris).common_name("cn.test").self_signed().der.to_vec()
    }

    fn dns(name: &str) -> SubjectName {
        SubjectName::Dns(HostPattern::parse(name))
    }

    #[test]
    fn certificate_wildcards_cover_one_label() {
        let leaf = certificate(&["a.test", "*.b.test"], &[]);
        for matching in ["a.test", "A.Test", "x.b.test", "*.b.test", "*.test"] {
            assert!(dns(matching).is_of(&leaf), "{matching}");
        }
        for other in ["b.test", "x.y.b.test", "x.a.test", "*.a.test", "cn.test"] {
            assert!(!dns(other).is_of(&leaf), "{other}");
        }
        assert!(!dns("cn.test").is_of(&certificate(&[], &[])), "the common name is ignored");
        assert!(!dns("a.test").is_of(b"no certificate"));
    }

    #[test]
    fn uris_are_compared_byte_by_byte() {
        let leaf = certificate(&["a.test"], &["spiffe://one.test/web"]);
        let uri = |uri: &str| SubjectName::Uri(uri.into());
        assert!(uri("spiffe://one.test/web").is_of(&leaf));
        assert!(!uri("spiffe://one.test/Web").is_of(&leaf));
        assert!(!uri("spiffe://one.test/").is_of(&leaf));
        assert!(!uri("a.test").is_of(&leaf));
    }
}
