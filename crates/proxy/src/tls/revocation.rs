//! A listener's certificate revocation lists (CRLs).
//!
//! As in Envoy, once any list is configured, a client certificate is rejected if its issuer has no list, or only a list that
//! has expired. An expired list is accepted if the listener also allows expired certificates.

use portcullis_model::CertificateChecks;
use rustls::Error;
use rustls::server::ClientCertVerifierBuilder;
use rustls_pki_types::CertificateRevocationListDer;
use rustls_pki_types::pem::PemObject;
use webpki::{
    CertRevocationList, ExpirationPolicy, OwnedCertRevocationList, RevocationCheckDepth, RevocationOptions,
    RevocationOptionsBuilder,
};

/// The lists and how they are applied. They are kept in two forms: `encoded` for rustls's verifier, and `parsed` for our
/// own verifier of X.509 v1 certificates, which rustls does not accept.
#[derive(Debug)]
pub(super) struct RevocationLists {
    encoded: Vec<CertificateRevocationListDer<'static>>,
    parsed: Vec<CertRevocationList<'static>>,
    leaf_only: bool,
    allow_expired: bool,
}

impl RevocationLists {
    /// Parses the lists. Fails if one is malformed or unsupported, because skipping it would let revoked certificates pass.
    pub(super) fn parse(checks: &CertificateChecks) -> Result<RevocationLists, Error> {
        let invalid = |cause: &dyn std::fmt::Display| Error::General(format!("invalid CRL: {cause}"));
        let mut encoded = Vec::new();
        let mut parsed = Vec::new();
        for pem in &checks.crls {
            let der = CertificateRevocationListDer::from_pem_slice(pem.as_bytes())
                .map_err(|error| invalid(&error))?;
            parsed.push(OwnedCertRevocationList::from_der(&der).map_err(|error| invalid(&error))?.into());
            encoded.push(der);
        }
        Ok(RevocationLists {
            encoded,
            parsed,
            leaf_only: checks.crl_leaf_only,
            allow_expired: checks.allow_expired,
        })
    }

    /// Makes rustls's verifier check the lists.
    pub(super) fn configure(&self, builder: ClientCertVerifierBuilder) -> ClientCertVerifierBuilder {
        let mut builder = builder.with_crls(self.encoded.iter().cloned());
        if self.leaf_only {
            builder = builder.only_check_end_entity_revocation();
        }
        if !self.allow_expired {
            builder = builder.enforce_revocation_expiration();
        }
        builder
    }

    /// Calls `verify` with webpki's options for checking the lists, or with `None` if there are no lists.
    pub(super) fn with_options<T>(&self, verify: impl FnOnce(Option<RevocationOptions<'_>>) -> T) -> T {
        let lists: Vec<&CertRevocationList<'_>> = self.parsed.iter().collect();
        let depth =
            if self.leaf_only { RevocationCheckDepth::EndEntity } else { RevocationCheckDepth::Chain };
        let expiry = if self.allow_expired { ExpirationPolicy::Ignore } else { ExpirationPolicy::Enforce };
        let builder = RevocationOptionsBuilder::new(&lists).ok();
        verify(builder.map(|builder| builder.with_depth(depth).with_expiration_policy(expiry).build()))
    }
}
