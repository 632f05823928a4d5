//! The settings of a listener, and its side of the TLS handshake.

use std::sync::Arc;

use jiff::Timestamp;
use portcullis_model::{
    Certificate, ClientMode, ClientOptions, ClientValidation, HostPattern, Hostname, Listener,
    ListenerOptions, ListenerProtocol, Origin, ProtectionCategory, SharedList, TlsOptions, TlsServer,
    XdsPatch,
};

use super::{Both, Comparison};
use crate::diff::treatment::Treatment;

/// What a listener's TLS settings are for one server name.
#[derive(Default)]
struct Handshake<'m> {
    /// Several if they have the same name, as with RSA and ECDSA.
    certificates: Vec<&'m Certificate>,
    options: Option<&'m TlsOptions>,
    clients: Option<&'m ClientValidation>,
}

/// A certificate, as far as it is known.
#[derive(PartialEq)]
enum CertificateIdentity<'m> {
    /// In a cluster something else issues and renews it.
    Issued(&'m Origin),
    /// Its Secret is a placeholder.
    Unknown(&'m Origin),
    Known(CertificateContent<'m>),
}

/// Compared without the name of its Secret.
struct CertificateContent<'m>(&'m Certificate);

impl Comparison<'_, '_> {
    pub(super) fn listener(&mut self) {
        let handshakes = self.treatments.map(Handshake::of);
        self.certificates(&handshakes.map(|handshake| &handshake.certificates[..]));
        let clients = handshakes.map(|handshake| handshake.clients);
        self.compare_protection(Some(ProtectionCategory::ClientCertificate), |this| match clients.both() {
            Some(clients) => this.fields("clients", "", &clients),
            None => this.worded("clients", &clients, |_, clients| client_words(clients.mode).to_owned()),
        });
        // For a request that is served on one side only, the rest would bury what matters.
        let Some(listeners) = self.treatments.map(|it| it.listener).both() else { return };
        if let Some(options) = handshakes.map(|handshake| handshake.options).both() {
            self.fields("TLS option", "", &options);
            // Those have only the protocols of HTTP.
            let alpn = listeners.map(|listener| listener.parse_alpn_protocols().ok());
            if options.old.alpn == options.new.alpn {
                self.worded("TLS option", &alpn, |_, names| format!("alpn: {names:?}"));
            }
        }
        let protocols = listeners.map(|listener| Some(listener.protocol.as_str()));
        self.worded("listener", &protocols, |_, protocol| format!("protocol: {protocol}"));
        self.fields("listener", "", &listeners.map(|listener| without_routes(listener)));
        let collectors = listeners.map(|it| it.tuning.collectors(&it.access_logs).collect());
        self.services("listener", "a telemetry collector", &collectors);
        let patches = listeners.map(|listener| patches(listener));
        if patches.old != patches.new {
            self.state_hidden("changed", "the patches of Envoy's resources".to_owned());
        }
        self.add_client_identification(listeners);
    }

    /// How a client's address and certificate are determined is a part of the protections that rely on them.
    fn add_client_identification(&mut self, listeners: Both<&Listener>) {
        let addresses = listeners.map(|it| {
            (&it.client.client_ip.source, &it.client.proxy_protocol_peers, it.client.socket.proxy_protocol)
        });
        if addresses.old != addresses.new && self.has_address_conditions() {
            self.changes.protections.insert(ProtectionCategory::Authorization);
        }
        if listeners.old.client.headers.xfcc != listeners.new.client.headers.xfcc {
            self.changes.protections.insert(ProtectionCategory::ClientCertificate);
        }
    }

    fn certificates(&mut self, certificates: &Both<&[&Certificate]>) {
        let is_for_cluster = self.configurations.sides().iter().any(|(_, it)| it.is_for_cluster());
        for index in 0..certificates.old.len().max(certificates.new.len()) {
            let pair = certificates.map(|certificates| certificates.get(index).copied());
            let identities = pair.map_with_side(|side, certificate| {
                certificate.map(|certificate| match certificate.origin() {
                    secret if is_for_cluster => CertificateIdentity::Issued(secret),
                    secret if self.configurations.get(side).is_assumed(secret) => {
                        CertificateIdentity::Unknown(secret)
                    }
                    _ => CertificateIdentity::Known(CertificateContent(certificate)),
                })
            });
            if self.differs(|this| this.worded("certificate", &identities, |_, identity| identity.words())) {
                for (side, certificate) in pair.sides() {
                    self.changes.authors.get_mut(side).extend(certificate.map(|it| it.origin().clone()));
                }
            }
        }
    }
}

/// In the order in which they apply.
fn patches(listener: &Listener) -> Vec<&XdsPatch> {
    let mut sets: Vec<_> = listener.tuning.patches.iter().collect();
    sets.sort_by_key(|set| (set.priority, set.age, set.origin.qualified_name()));
    sets.into_iter().flat_map(|set| &set.patches).collect()
}

/// A copy that is cheap to compare.
fn without_routes(listener: &Listener) -> Listener {
    // Options are not serialized if they have the default, which they then must whatever is left out.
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
    fn of(treatment: &Treatment<'m>) -> Handshake<'m> {
        let server = treatment.listener.and_then(|listener| listener.protocol.tls());
        let Some((server, tls)) = server.zip(treatment.tls) else { return Handshake::default() };
        let TlsServer { certificates, options, clients, by_host: _ } = &**server;
        let name = tls.server_name.as_deref();
        let host = name.and_then(Hostname::new).map(HostPattern::Exact);
        let own_certificate = host.as_ref().and_then(|host| server.host_certificate(host)).map(Arc::as_ref);
        let own_clients = host.as_ref().and_then(|host| server.host_validation(host)).map(Arc::as_ref);
        Handshake {
            certificates: own_certificate.map_or_else(|| closest(certificates, name), |own| vec![own]),
            options: Some(options),
            clients: clients.as_deref().or(own_clients),
        }
    }
}

/// Those with the closest name. Or else the first, which is the default, and the placeholders, whose names are not known.
fn closest<'m>(certificates: &'m [Arc<Certificate>], name: Option<&str>) -> Vec<&'m Certificate> {
    let rank = |certificate: &Certificate| certificate.rank_for(name?);
    let best = certificates.iter().filter_map(|certificate| rank(certificate)).max();
    let is_chosen = |(index, certificate): &(usize, &Arc<Certificate>)| match best {
        Some(_) => rank(certificate) == best,
        None => *index == 0 || certificate.names().is_empty(),
    };
    certificates.iter().enumerate().filter(is_chosen).map(|(_, certificate)| &**certificate).collect()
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
