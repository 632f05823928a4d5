//! Compares the listener that gets one sample request in the old and the new configuration (the two *sides*): its
//! certificates, its validation of client certificates, and its other settings.

use std::sync::Arc;

use jiff::Timestamp;
use portcullis_model::{
    Certificate, ClientMode, ClientOptions, ClientValidation, HostPattern, Hostname, Listener,
    ListenerOptions, ListenerProtocol, Origin, ProtectionCategory, SharedList, TlsOptions, TlsServer,
    XdsPatch,
};

use super::{Both, Comparison, Side};
use crate::diff::treatment::Treatment;

/// What a listener's TLS settings are for one server name.
#[derive(Default)]
struct Handshake<'m> {
    /// The certificates for the name. There are several if they have the same name, as with RSA and ECDSA.
    certificates: Vec<&'m Certificate>,
    options: Option<&'m TlsOptions>,
    clients: Option<&'m ClientValidation>,
}

/// What two certificates are compared by, depending on how much is known about them.
#[derive(PartialEq)]
enum CertificateIdentity<'m> {
    /// Only the Secret's name counts, because in a cluster something else issues and renews the certificate.
    Issued(&'m Origin),
    /// The Secret is missing from the manifests, and a placeholder stands in for it.
    Unknown(&'m Origin),
    Known(CertificateContent<'m>),
}

/// A certificate that is compared by its chain and OCSP response, without the name of its Secret.
struct CertificateContent<'m>(&'m Certificate);

impl Comparison<'_, '_> {
    /// Compares the certificates, client validation and other settings of the sample's listener.
    pub(super) fn listener(&mut self) {
        let handshakes = self.treatments.map(Handshake::new);
        self.certificates(&handshakes.map(|handshake| &handshake.certificates[..]));

        let clients = handshakes.map(|handshake| handshake.clients);
        self.compare_protection(Some(ProtectionCategory::ClientCertificate), |this| match clients.both() {
            Some(clients) => this.fields("clients", "", &clients),
            None => this
                .compare_described("clients", &clients, |_, clients| client_words(clients.mode).to_owned()),
        });

        // If only one side has a listener for the request, stop here. Listing every setting of that listener would hide
        // the important change.
        let Some(listeners) = self.treatments.map(|treatment| treatment.listener).both() else { return };
        if let Some(options) = handshakes.map(|handshake| handshake.options).both() {
            self.fields("TLS option", "", &options);
            // `options.alpn` holds only the HTTP protocols. The listener may offer other ALPN protocols too, so compare
            // its full list, unless a difference in `alpn` was just reported.
            let alpn = listeners.map(|listener| listener.parse_alpn_protocols().ok());
            if options.old.alpn == options.new.alpn {
                self.compare_described("TLS option", &alpn, |_, names| format!("alpn: {names:?}"));
            }
        }

        let protocols = listeners.map(|listener| Some(listener.protocol.as_str()));
        self.compare_described("listener", &protocols, |_, protocol| format!("protocol: {protocol}"));
        self.fields("listener", "", &listeners.map(|listener| without_routes(listener)));

        let collectors =
            listeners.map(|listener| listener.tuning.collectors(&listener.access_logs).collect());
        self.services("listener", "a telemetry collector", &collectors);

        let patches = listeners.map(|listener| patches(listener));
        if patches.old != patches.new {
            self.state_hidden("changed", "the patches of Envoy's resources".to_owned());
        }
        self.add_client_identification(listeners);
    }

    /// Marks a protection as changed if the listener identifies clients differently. IP-based authorization depends on
    /// how the client's address is detected, and backends that check client certificates depend on the
    /// `X-Forwarded-Client-Cert` (XFCC) header.
    fn add_client_identification(&mut self, listeners: Both<&Listener>) {
        let Both { old, new } = listeners.map(|listener| &listener.client);
        let is_address_determined_alike = old.client_ip.source == new.client_ip.source
            && old.proxy_protocol_peers == new.proxy_protocol_peers
            && old.socket.proxy_protocol == new.socket.proxy_protocol;
        if !is_address_determined_alike && self.has_address_conditions() {
            self.changes.protections.insert(ProtectionCategory::Authorization);
        }
        if old.headers.xfcc != new.headers.xfcc {
            self.changes.protections.insert(ProtectionCategory::ClientCertificate);
        }
    }

    /// Compares the server certificates in order. The Secrets of the certificates that differ are recorded as the
    /// causes of the change.
    fn certificates(&mut self, certificates: &Both<&[&Certificate]>) {
        for index in 0..certificates.old.len().max(certificates.new.len()) {
            let pair = certificates.map(|certificates| certificates.get(index).copied());
            let ids = pair.map_with_side(|side, &certificate| Some(self.identity(side, certificate?)));
            let differs =
                self.differs(|this| this.compare_described("certificate", &ids, |_, id| id.words()));
            if !differs {
                continue;
            }

            for (side, certificate) in pair.sides() {
                if let Some(certificate) = certificate {
                    self.changes.causes.get_mut(side).insert(certificate.origin().clone());
                }
            }
        }
    }

    fn identity<'m>(&self, side: Side, certificate: &'m Certificate) -> CertificateIdentity<'m> {
        let secret = certificate.origin();
        if self.configurations.old.is_for_cluster() || self.configurations.new.is_for_cluster() {
            CertificateIdentity::Issued(secret)
        } else if self.configurations.get(side).is_assumed(secret) {
            CertificateIdentity::Unknown(secret)
        } else {
            CertificateIdentity::Known(CertificateContent(certificate))
        }
    }
}

/// The listener's patches of Envoy's resources, in the order in which they apply.
fn patches(listener: &Listener) -> Vec<&XdsPatch> {
    let mut sets: Vec<_> = listener.tuning.patches.iter().collect();
    sets.sort_by_key(|set| (set.priority, set.age, set.origin.qualified_name()));
    sets.into_iter().flat_map(|set| &set.patches).collect()
}

/// A copy of the listener that is cheap to compare, without the parts that are compared elsewhere. `protocol` holds the
/// TLS settings and the L4 routes, so it is replaced by `Http` on both sides.
fn without_routes(listener: &Listener) -> Listener {
    // Options are only serialized, and so compared, if they differ from the default. The policy and the patches are
    // compared elsewhere. They are cleared here, so that options which are otherwise the default count as the default.
    let client = ClientOptions { effective_policy: None, ..ClientOptions::clone(&listener.client) };
    let tuning = ListenerOptions { patches: Vec::new(), ..ListenerOptions::clone(&listener.tuning) };
    Listener {
        client: Arc::new(client),
        tuning: Arc::new(tuning),
        routes: SharedList::default(),
        grpc_routes: SharedList::default(),
        protocol: ListenerProtocol::Http,
        ..listener.clone()
    }
}

fn client_words(mode: ClientMode) -> &'static str {
    match mode {
        ClientMode::AllowValidOnly => "need a valid certificate",
        ClientMode::AllowInsecureFallback => "are asked for a certificate",
        ClientMode::VerifyIfGiven => "need a valid certificate, or none",
        ClientMode::RequireAny => "need any certificate",
    }
}

impl<'m> Handshake<'m> {
    /// Empty for a sample without TLS.
    fn new(treatment: &Treatment<'m>) -> Handshake<'m> {
        let Some(server) = treatment.listener.and_then(|listener| listener.protocol.tls()) else {
            return Handshake::default();
        };
        let Some(tls) = treatment.tls else { return Handshake::default() };
        let TlsServer { certificates, options, clients, by_host: _ } = &**server;

        // A host can have its own certificate and client validation.
        let name = tls.server_name.as_deref();
        let host = name.and_then(Hostname::new).map(HostPattern::Exact);
        let host_certificate = host.as_ref().and_then(|host| server.host_certificate(host)).map(Arc::as_ref);
        let host_clients = host.as_ref().and_then(|host| server.host_validation(host)).map(Arc::as_ref);
        Handshake {
            certificates: match host_certificate {
                Some(certificate) => vec![certificate],
                None => best_matching_certificates(certificates, name),
            },
            options: Some(options),
            clients: clients.as_deref().or(host_clients),
        }
    }
}

/// The certificates that match a server name best.
///
/// If none matches, the result is the first certificate, which is the default, and all placeholders. A placeholder
/// stands in for a missing Secret and has no names, so the real certificate might match.
fn best_matching_certificates<'m>(
    certificates: &'m [Arc<Certificate>],
    name: Option<&str>,
) -> Vec<&'m Certificate> {
    let rank = |certificate: &Certificate| certificate.rank_for(name?);
    let best = certificates.iter().filter_map(|certificate| rank(certificate)).max();

    let mut chosen = Vec::new();
    for (index, certificate) in certificates.iter().enumerate() {
        let is_chosen = match best {
            Some(_) => rank(certificate) == best,
            None => index == 0 || certificate.names().is_empty(),
        };
        if is_chosen {
            chosen.push(&**certificate);
        }
    }
    chosen
}

impl PartialEq for CertificateContent<'_> {
    fn eq(&self, other: &Self) -> bool {
        let one = self.0.certified_key();
        let other = other.0.certified_key();
        one.cert == other.cert && one.ocsp == other.ocsp
    }
}

impl CertificateIdentity<'_> {
    fn words(&self) -> String {
        match self {
            CertificateIdentity::Issued(secret) => secret.to_string(),
            CertificateIdentity::Unknown(secret) => format!("{secret}, whose content is unknown"),
            CertificateIdentity::Known(CertificateContent(certificate)) => {
                let names: Vec<String> = certificate.names().iter().map(ToString::to_string).collect();
                let end = Timestamp::from_second(certificate.not_after()).unwrap_or(Timestamp::MAX);
                format!("for {} until {end}", names.join(", "))
            }
        }
    }
}
