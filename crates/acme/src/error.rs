//! Why a certificate was not obtained.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use instant_acme::Problem;
use portcullis_model::CertificateError;

use crate::limits::MAX_ERROR_CHARS;

/// The prefix of ACME's problem types (RFC 8555 §6.7).
const PROBLEM_PREFIX: &str = "urn:ietf:params:acme:error:";

/// The hint for errors that occur when the local resolvers see other DNS zones than the CA does.
const SET_RESOLVERS_HINT: &str =
    "set public resolvers with `site set HOST --acme --dns-resolvers` or acmeDNSResolvers";

/// Why a certificate was not obtained. No message contains key material.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AcmeError {
    #[error("there is no state directory: set --state-dir")]
    NoStateDirectory,
    #[error("{}: {cause}", path.display())]
    Storage { path: PathBuf, cause: io::Error },
    #[error("the CA says: {} ({})", .0.detail.as_deref().unwrap_or("no details"), short_type(.0))]
    Rejected(Box<Problem>),
    #[error("the CA's response is not ACME, so check acmeDirectory: {0}")]
    NotAcme(serde_json::Error),
    #[error(transparent)]
    Protocol(instant_acme::Error),
    #[error("cannot generate a key or certificate: {0}")]
    Generate(#[from] rcgen::Error),
    #[error("the certificate cannot be used: {0}")]
    Unusable(#[from] CertificateError),
    #[error(transparent)]
    Dns(#[from] DnsError),
    #[error("{0}")]
    Unexpected(&'static str),
}

/// Why the record of a DNS-01 challenge was not published or removed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DnsError {
    #[error("{0} cannot be the name of a record or key")]
    InvalidName(String),
    #[error("cannot look up {name}: {cause}")]
    Lookup { name: String, cause: io::Error },
    #[error("the CNAME records of {0} form a loop or too long a chain")]
    CnameChain(String),
    #[error("the resolvers ({resolvers}) know no zone with nameservers for {name}; {SET_RESOLVERS_HINT}")]
    NoZone { name: String, resolvers: String },
    /// A failure that may be due to the resolvers reporting a wrong zone, as when a home router serves the domain itself.
    #[error(
        "{cause}. The resolvers ({resolvers}) put the record in the zone {zone}. If the CA sees another zone or other \
         nameservers, {SET_RESOLVERS_HINT}"
    )]
    InZone { cause: Box<DnsError>, zone: String, resolvers: String },
    #[error("{server} still lacks the TXT record of {name}")]
    NotPropagated { name: String, server: String },
    #[error("the DNS update at {server} failed: {cause}")]
    Update { server: String, cause: io::Error },
    #[error(
        "{server} has rejected the key: check the key's name, secret and algorithm, that it may update the zone, and the clock"
    )]
    KeyRejected { server: String },
    #[error("{server} has refused the update: check that it has the zone, and that the key may update it")]
    UpdateRefused { server: String },
    #[error("{server} does not have the zone")]
    NotAuthoritative { server: String },
    #[error("Cloudflare: the token has no zone {0}, where it needs Zone:Read and DNS:Edit")]
    NoCloudflareZone(String),
    #[error("Cloudflare: {0}")]
    Cloudflare(String),
    #[error("acmeDNSProvider is program, so `run` needs --acme-dns-program")]
    NoProgram,
    #[error("{} failed: {cause}", path.display())]
    Program { path: PathBuf, cause: io::Error },
    #[error("the DNS provider is not supported")]
    UnsupportedProvider,
}

impl DnsError {
    /// Whether the provider says that it does not have the record's zone.
    pub(crate) fn is_unknown_zone(&self) -> bool {
        matches!(self, DnsError::NotAuthoritative { .. } | DnsError::NoCloudflareZone(_))
    }

    /// Whether this error can result from the resolvers reporting a wrong zone for the record.
    pub(crate) fn depends_on_zone(&self) -> bool {
        self.is_unknown_zone()
            || matches!(
                self,
                DnsError::UpdateRefused { .. } | DnsError::Program { .. } | DnsError::NotPropagated { .. }
            )
    }
}

impl AcmeError {
    /// A function for `map_err`, which turns an I/O error into a storage error about `path`.
    pub(crate) fn storage(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> AcmeError {
        let path = path.into();
        |cause| AcmeError::Storage { path, cause }
    }

    /// Whether the CA has responded with this problem type, such as `rateLimited`.
    pub(crate) fn is_problem(&self, name: &str) -> bool {
        matches!(self, AcmeError::Rejected(problem) if short_type(problem) == name)
    }

    /// The message as one line of limited length, without control characters. It may quote the CA, and is shown in logs
    /// and statuses.
    pub(crate) fn to_line(&self) -> Arc<str> {
        let printable = |character: char| if character.is_control() { ' ' } else { character };
        self.to_string().chars().take(MAX_ERROR_CHARS).map(printable).collect::<String>().into()
    }
}

impl From<instant_acme::Error> for AcmeError {
    fn from(error: instant_acme::Error) -> AcmeError {
        match error {
            instant_acme::Error::Api(problem) => AcmeError::Rejected(Box::new(problem)),
            instant_acme::Error::Json(error) => AcmeError::NotAcme(error),
            error => AcmeError::Protocol(error),
        }
    }
}

/// A problem's type without ACME's prefix, such as `rateLimited`.
fn short_type(problem: &Problem) -> &str {
    problem.r#type.as_deref().map_or("no type", |name| name.trim_start_matches(PROBLEM_PREFIX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_becomes_one_bounded_line() {
        let error = |detail: &str| {
            let problem = serde_json::json!({"type": "urn:ietf:params:acme:error:dns", "detail": detail});
            AcmeError::Rejected(serde_json::from_value(problem).unwrap())
        };
        assert_eq!(&*error("no\n\u{1b}[2Jrecord").to_line(), "the CA says: no  [2Jrecord (dns)");
        assert_eq!(error(&"é".repeat(5000)).to_line().chars().count(), MAX_ERROR_CHARS);
        assert!(error("").is_problem("dns"));
    }
}
