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
    /// Versions, cipher suites, curves and signature schemes. `options.alpn` is unused.
    pub options: TlsOptions,
    /// The ALPN protocols to offer. An empty list turns ALPN off. With `None`, the route decides.
    pub alpn: Option<Vec<Alpn>>,
}

/// Which options of an [`UpstreamTls`] come from the Gateway's defaults (`true`), because neither the backend's TLS
/// policy nor its Backend object sets them.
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
    /// These settings as a Gateway uses them: each inherited option is taken from the Gateway's `defaults`.
    #[must_use]
    pub fn with_defaults(&self, defaults: Option<&BackendTlsDefaults>) -> UpstreamTls {
        let Some(defaults) = defaults else { return self.clone() };

        let options_source =
            |is_inherited: bool| if is_inherited { &defaults.options } else { &self.options };
        let options = TlsOptions {
            alpn: self.options.alpn.clone(),
            min_version: options_source(self.inherits.versions).min_version,
            max_version: options_source(self.inherits.versions).max_version,
            cipher_suites: options_source(self.inherits.cipher_suites).cipher_suites.clone(),
            curves: options_source(self.inherits.curves).curves.clone(),
            signature_schemes: options_source(self.inherits.signature_schemes).signature_schemes.clone(),
        };
        let alpn = self.alpn.clone().or_else(|| defaults.alpn.clone());

        UpstreamTls { options, alpn, ..self.clone() }
    }
}
