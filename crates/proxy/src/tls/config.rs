//! A listener's TLS settings, converted for rustls.
//!
//! An Ingress can configure mTLS for a single host of a listener. Such a host gets a *variant*: a copy of the listener's
//! settings with that host's client validation. The server name of a handshake selects the variant.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use portcullis_model::{
    Alpn, CipherSuite, ClientValidation, Curve, HostPattern, ListenerId, NamedTlsValue, TlsOptions,
    TlsServer, TlsVersion, Transport,
};
use rustls::crypto::aws_lc_rs::{cipher_suite, default_provider, kx_group};
use rustls::crypto::{CryptoProvider, SupportedKxGroup};
use rustls::server::{ClientHello, NoClientAuth, ServerConfig};
use rustls::{NamedGroup, SupportedCipherSuite, SupportedProtocolVersion};
use rustls_pki_types::CertificateDer;

use super::certificates::Certificates;
use super::client_auth::ClientAuth;
use super::clients::ClientValidator;
use super::forwarded::CachedPrincipal;
use super::p521::Secp521r1;
use super::resumption::ResumptionState;
use crate::reason::Reason;

/// The application protocol of HTTP/3 (RFC 9114 §3.1).
const HTTP3: &[u8] = b"h3";

/// How a listener terminates TLS, over TCP or QUIC.
#[derive(Debug)]
pub(crate) struct TlsListener {
    /// One rustls configuration per key exchange group, in our order of preference. If one configuration had all groups,
    /// rustls would follow the client's order of preference. So each has a single group, and `config` selects among them.
    by_group: Vec<(NamedGroup, Arc<ServerConfig>)>,
    /// The ALPN protocol, if the listener has only one. It is then also used with clients that do not send ALPN.
    pub(crate) sole_alpn: Option<Alpn>,
    /// Client certificate validation; `None` accepts everyone.
    pub(super) validator: Option<ClientValidator>,
    /// The identity of the listener's first certificate, for authorization services. All its connections share it.
    pub(crate) principal: Arc<CachedPrincipal>,
    /// The variants for the server names that have mTLS of their own.
    by_host: BTreeMap<HostPattern, Arc<TlsListener>>,
    /// If this is a variant, the host that it is for.
    pub(super) host: Option<HostPattern>,
}

impl TlsListener {
    pub(super) fn new(
        server: &TlsServer,
        alpn: &[Arc<str>],
        transport: Transport,
        resumption: &ResumptionState,
    ) -> Result<TlsListener, rustls::Error> {
        let certificates = Arc::new(Certificates::new(server));
        let build = |validation, resumption| {
            TlsListener::with_validation(server, alpn, transport, &certificates, validation, resumption)
        };
        let mut listener = build(server.clients.as_ref(), resumption)?;
        if server.clients.is_some() {
            return Ok(listener); // the listener's own mTLS applies to all of its hosts
        }

        // Variants do not resume sessions. A session from before the host had mTLS would resume without a certificate.
        let no_resumption = ResumptionState::default();
        for (host, validation) in server.host_validations() {
            match build(Some(validation), &no_resumption) {
                Ok(variant) => {
                    let variant = TlsListener { host: Some(host.clone()), ..variant };
                    listener.by_host.insert(host.clone(), Arc::new(variant));
                }
                Err(error) => {
                    tracing::warn!(%host, %error, "cannot validate this host's clients: they get status 421");
                }
            }
        }
        Ok(listener)
    }

    /// The settings of a listener, or of one of its hosts. `validation` says how client certificates are validated.
    fn with_validation(
        server: &TlsServer,
        alpn: &[Arc<str>],
        transport: Transport,
        certificates: &Arc<Certificates>,
        validation: Option<&Arc<ClientValidation>>,
        resumption: &ResumptionState,
    ) -> Result<TlsListener, rustls::Error> {
        let validator =
            validation.map(|validation| ClientValidator::new(validation, &server.options)).transpose()?;

        let mut by_group = Vec::with_capacity(server.options.curves.len());
        for &curve in &server.options.curves {
            let config = group_config(
                &server.options,
                alpn,
                transport,
                curve,
                certificates,
                validator.as_ref(),
                resumption,
            )?;
            by_group.push((group_of(curve).name(), config));
        }

        let sole_alpn = match *server.options.alpn.as_slice() {
            [sole_alpn] => Some(sole_alpn),
            _ => None,
        };
        Ok(TlsListener {
            by_group,
            sole_alpn,
            validator,
            principal: Arc::default(),
            by_host: BTreeMap::new(),
            host: None,
        })
    }

    /// The settings for a server name: those of its variant if it has mTLS of its own, and otherwise the listener's.
    pub(super) fn for_name(self: &Arc<Self>, name: Option<&str>) -> &Arc<TlsListener> {
        name.and_then(|name| HostPattern::find_in(&self.by_host, name)).unwrap_or(self)
    }

    /// The validator of a host's variant, or the listener's if the host has no variant. `None` without mTLS.
    pub(super) fn validator_of(&self, host: Option<&HostPattern>) -> Option<&ClientValidator> {
        match host.and_then(|host| self.by_host.get(host)) {
            Some(variant) => variant.validator.as_ref(),
            None => self.validator.as_ref(),
        }
    }

    /// Validates the chain of a QUIC client; `None` without mTLS. A resumed handshake has not verified the chain, and quinn
    /// does not say whether a handshake was resumed. So we assume that it was, and always verify the chain.
    pub(crate) fn admit(
        &self,
        id: &ListenerId,
        chain: &[CertificateDer<'_>],
    ) -> Option<Result<ClientAuth, Reason>> {
        let validator = self.validator.as_ref()?;
        let is_full_handshake = false;
        Some(ClientAuth::new(id, self.host.as_ref(), validator, chain, is_full_handshake))
    }

    /// The configuration with the most preferred group that the client supports, or the first if it supports none.
    pub(super) fn config(&self, hello: &ClientHello<'_>) -> Option<&Arc<ServerConfig>> {
        let client_groups = hello.named_groups();
        let supported =
            self.by_group.iter().find(|(group, _)| client_groups.is_none_or(|groups| groups.contains(group)));
        let (_, config) = supported.or(self.by_group.first())?;
        Some(config)
    }
}

/// rustls's configuration for one key exchange group.
fn group_config(
    options: &TlsOptions,
    alpn: &[Arc<str>],
    transport: Transport,
    curve: Curve,
    certificates: &Arc<Certificates>,
    validator: Option<&ClientValidator>,
    resumption: &ResumptionState,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let versions = match transport {
        Transport::Tcp => versions(options),
        Transport::Udp => &ONLY_13, // QUIC requires TLS 1.3 (RFC 9001 §4.2)
    };
    let verifier = match validator {
        Some(validator) => validator.verifier(),
        None => Arc::new(NoClientAuth),
    };
    let mut config = ServerConfig::builder_with_provider(provider(options, curve))
        .with_protocol_versions(versions)?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::clone(certificates) as _);
    config.ignore_client_order = true;
    config.alpn_protocols = match transport {
        Transport::Tcp => alpn.iter().map(|name| name.as_bytes().to_vec()).collect(),
        Transport::Udp => vec![HTTP3.to_vec()], // the ALPN option applies only to TCP
    };
    config.max_early_data_size = 0; // 0-RTT is off, because an attacker can replay its data
    resumption.install(&mut config);
    Ok(Arc::new(config))
}

/// rustls's algorithms for one key exchange group. To save memory, they are shared among all listeners with the default
/// cipher suites, if the group is one of the default groups.
fn provider(options: &TlsOptions, curve: Curve) -> Arc<CryptoProvider> {
    static DEFAULTS: LazyLock<TlsOptions> = LazyLock::new(TlsOptions::default);
    static SHARED: LazyLock<Vec<(Curve, Arc<CryptoProvider>)>> = LazyLock::new(|| {
        DEFAULTS.curves.iter().map(|curve| (*curve, Arc::new(new_provider(&DEFAULTS, *curve)))).collect()
    });

    match SHARED.iter().find(|(shared_curve, _)| *shared_curve == curve) {
        Some((_, shared)) if options.cipher_suites == DEFAULTS.cipher_suites => Arc::clone(shared),
        _ => Arc::new(new_provider(options, curve)),
    }
}

fn new_provider(options: &TlsOptions, curve: Curve) -> CryptoProvider {
    CryptoProvider { cipher_suites: suites(options), kx_groups: vec![group_of(curve)], ..default_provider() }
}

static ONLY_13: [&SupportedProtocolVersion; 1] = [&rustls::version::TLS13];

/// The versions, the highest first. rustls has none below TLS 1.2.
pub(crate) fn versions(options: &TlsOptions) -> &'static [&'static SupportedProtocolVersion] {
    static ONLY_12: [&SupportedProtocolVersion; 1] = [&rustls::version::TLS12];
    static BOTH: [&SupportedProtocolVersion; 2] = [&rustls::version::TLS13, &rustls::version::TLS12];
    match (options.min_version, options.max_version) {
        (TlsVersion::V1_3, _) => &ONLY_13,
        (_, TlsVersion::V1_3) => &BOTH,
        (_, TlsVersion::V1_2) => &ONLY_12,
        (_, TlsVersion::V1_0 | TlsVersion::V1_1) => &[],
    }
}

/// All TLS 1.3 suites, which are not configurable, and those of the configured TLS 1.2 suites that rustls has.
pub(crate) fn suites(options: &TlsOptions) -> Vec<SupportedCipherSuite> {
    let tls13 = [
        cipher_suite::TLS13_AES_128_GCM_SHA256,
        cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        cipher_suite::TLS13_AES_256_GCM_SHA384,
    ];
    tls13.into_iter().chain(options.cipher_suites.iter().filter_map(|suite| suite_of(*suite))).collect()
}

/// OpenSSL's name of a suite that we offer.
pub(crate) fn suite_name(suite: rustls::CipherSuite) -> Option<&'static str> {
    match suite {
        rustls::CipherSuite::TLS13_AES_128_GCM_SHA256 => Some("TLS_AES_128_GCM_SHA256"),
        rustls::CipherSuite::TLS13_AES_256_GCM_SHA384 => Some("TLS_AES_256_GCM_SHA384"),
        rustls::CipherSuite::TLS13_CHACHA20_POLY1305_SHA256 => Some("TLS_CHACHA20_POLY1305_SHA256"),
        _ => {
            let (name, _) = CipherSuite::NAMES
                .iter()
                .find(|(_, listed)| suite_of(*listed).is_some_and(|listed| listed.suite() == suite))?;
            Some(*name)
        }
    }
}

/// The rustls equivalent of a TLS 1.2 suite. `None` for suites with CBC or RSA key exchange, which rustls lacks. The
/// controller already removes those from the configuration of this proxy.
fn suite_of(suite: CipherSuite) -> Option<SupportedCipherSuite> {
    Some(match suite {
        CipherSuite::EcdheEcdsaAes128GcmSha256 => cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        CipherSuite::EcdheRsaAes128GcmSha256 => cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        CipherSuite::EcdheEcdsaChacha20Poly1305 => {
            cipher_suite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256
        }
        CipherSuite::EcdheRsaChacha20Poly1305 => cipher_suite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
        CipherSuite::EcdheEcdsaAes256GcmSha384 => cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        CipherSuite::EcdheRsaAes256GcmSha384 => cipher_suite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        CipherSuite::EcdheEcdsaAes128Sha
        | CipherSuite::EcdheRsaAes128Sha
        | CipherSuite::EcdheEcdsaAes256Sha
        | CipherSuite::EcdheRsaAes256Sha
        | CipherSuite::Aes128GcmSha256
        | CipherSuite::Aes256GcmSha384
        | CipherSuite::Aes128Sha
        | CipherSuite::Aes256Sha => return None,
    })
}

/// The rustls equivalent of a group.
pub(crate) fn group_of(curve: Curve) -> &'static dyn SupportedKxGroup {
    match curve {
        Curve::X25519MlKem768 => kx_group::X25519MLKEM768,
        Curve::X25519 => kx_group::X25519,
        Curve::P256 => kx_group::SECP256R1,
        Curve::P384 => kx_group::SECP384R1,
        Curve::P521 => &Secp521r1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_default_cipher_suites_share_a_provider() {
        let defaults = TlsOptions::default();
        let shared = provider(&defaults, Curve::P256);
        assert!(Arc::ptr_eq(&shared, &provider(&defaults, Curve::P256)));
        assert!(!Arc::ptr_eq(&shared, &provider(&defaults, Curve::X25519)));

        let custom = TlsOptions { cipher_suites: [CipherSuite::EcdheRsaAes128GcmSha256].into(), ..defaults };
        assert_eq!(provider(&custom, Curve::P256).cipher_suites, suites(&custom));
    }
}
