//! A Gateway's settings for TLS to backends.

use serde::{Deserialize, Serialize};

use crate::{Alpn, TlsOptions, UpstreamTls};

/// A Gateway's default TLS settings for backends, which a backend's own settings override. Gateways with different
/// defaults do not share backend connections.
///
/// Source: `EnvoyProxy.spec.backendTLS`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BackendTlsDefaults {
    /// Versions, cipher suites, curves and signature schemes; its `alpn` is unused.
    pub options: TlsOptions,
    /// The ALPN protocols to offer. Empty: no ALPN. `None`: those of the route.
    pub alpn: Option<Vec<Alpn>>,
}

/// The options of an [`UpstreamTls`] that are set by neither its policy nor its Backend, and so come from the
/// Gateway's defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct InheritedTls {
    /// The minimum and maximum version, which are inherited together.
    pub versions: bool,
    /// The cipher suites.
    pub cipher_suites: bool,
    /// The key exchange groups.
    pub curves: bool,
    /// The signature schemes.
    pub signature_schemes: bool,
}

impl UpstreamTls {
    /// The settings that a Gateway with these defaults uses.
    #[must_use]
    pub fn with_defaults(&self, defaults: Option<&BackendTlsDefaults>) -> UpstreamTls {
        let Some(defaults) = defaults else { return self.clone() };
        let from = |inherited: bool| if inherited { &defaults.options } else { &self.options };
        let options = TlsOptions {
            alpn: self.options.alpn.clone(),
            min_version: from(self.inherits.versions).min_version,
            max_version: from(self.inherits.versions).max_version,
            cipher_suites: from(self.inherits.cipher_suites).cipher_suites.clone(),
            curves: from(self.inherits.curves).curves.clone(),
            signature_schemes: from(self.inherits.signature_schemes).signature_schemes.clone(),
        };
        UpstreamTls { options, alpn: self.alpn.clone().or_else(|| defaults.alpn.clone()), ..self.clone() }
    }
}
