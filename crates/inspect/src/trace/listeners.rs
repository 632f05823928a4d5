//! Selects the listener of a port for a traced request, as the proxy would: by the SNI during the TLS handshake, and
//! then by the request's host.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use jiff::Timestamp;
use portcullis_model::{
    Certificate, ClientOptions, HostPattern, Hostname, Listener, ListenerId, ListenerProtocol, Port, Reason,
};
use portcullis_routing::{ListenerTable, PortTable, Scheme, Shadowed, shadowed};

use super::explanation::{
    CertificateView, Explanation, ListenerView, LosingListener, Object, Rejection, Tls,
};
use super::l4::forwards_everything;
use super::query::RequestQuery;

/// The lookup tables of a port.
pub(super) struct PortTables {
    table: PortTable<()>,
    /// The TCP listener, which takes all connections.
    tcp_listener: Option<Arc<Listener>>,
    /// The client options of the port's plaintext HTTP connections.
    pub(super) plaintext_options: Option<Arc<ClientOptions>>,
    /// For each listener, its *shadowed* matches: those that can never win, because another match takes all their
    /// requests. Computed at first use.
    shadows: BTreeMap<ListenerId, OnceLock<Vec<Shadowed>>>,
}

impl PortTables {
    pub(super) fn build(port: &Port) -> PortTables {
        PortTables {
            table: PortTable::build(port, |_, _, _| ()),
            tcp_listener: port.listeners.iter().find(|listener| forwards_everything(listener)).cloned(),
            plaintext_options: port.plaintext_options().cloned(),
            shadows: port.listeners.iter().map(|listener| (listener.id.clone(), OnceLock::new())).collect(),
        }
    }

    /// The most specific listener for the request's scheme and host.
    pub(super) fn listener_for_host(&self, query: &RequestQuery) -> Option<&Arc<Listener>> {
        let host = query.host().ok()?;
        self.table.listener_for_host(query.scheme, &host).map(|table| table.listener())
    }

    /// The TCP or TLS listener that takes the request's connection, if one does.
    pub(super) fn l4_listener(&self, query: &RequestQuery) -> Option<&Arc<Listener>> {
        use ListenerProtocol::{TlsPassthrough, TlsTerminate};

        if let Some(listener) = &self.tcp_listener {
            return Some(listener);
        }

        // A TLS listener is selected by the SNI, which only an HTTPS request has.
        let listener = self.table.listener_for_sni(query.server_name())?.listener();
        let is_l4 = matches!(listener.protocol, TlsPassthrough(_) | TlsTerminate(..));
        (is_l4 && query.scheme == Scheme::Https).then_some(listener)
    }

    /// The shadowed matches of one of the port's listeners.
    pub(super) fn shadows(&self, listener: &Arc<Listener>) -> &[Shadowed] {
        self.shadows.get(&listener.id).map_or(&[], |shadows| shadows.get_or_init(|| shadowed(listener)))
    }

    /// Simulates the TLS handshake, records it in `explanation`, and returns the listener that the SNI selects. Returns
    /// `None` for a plaintext request, and a rejection if the connection would be closed.
    pub(super) fn connect(
        &self,
        query: &RequestQuery,
        explanation: &mut Explanation,
    ) -> Result<Option<Arc<Listener>>, Rejection> {
        let serves_scheme = |scheme| self.table.hostnames(scheme).next().is_some();
        let handshake_failure = |message| Err(Rejection::closed(Reason::TlsHandshake, message));
        match query.scheme {
            Scheme::Http if serves_scheme(Scheme::Http) => return Ok(None),
            Scheme::Http => return handshake_failure(format!("port {} only accepts TLS", query.port)),
            // TLS is only refused on a port that has plaintext HTTP listeners and no HTTPS listener. A port with neither
            // has TLS listeners, so the handshake proceeds there too.
            Scheme::Https if serves_scheme(Scheme::Https) || !serves_scheme(Scheme::Http) => {}
            Scheme::Https => return handshake_failure(format!("port {} does not accept TLS", query.port)),
        }

        let server_name = query.server_name();
        let tls = explanation.tls.insert(Tls {
            server_name: server_name.map(str::to_owned),
            listener: None,
            certificate: None,
            acme_error: None,
        });

        let Some(table) = self.table.listener_for_sni(server_name) else {
            let message = match server_name {
                Some(name) => format!("no listener matches the server name {name}: the connection is closed"),
                None => {
                    "a connection without a server name only matches a listener without a hostname".to_owned()
                }
            };
            return Err(Rejection::closed(Reason::UnknownServerName, message));
        };

        let listener = Arc::clone(table.listener());
        tls.listener = Some(ListenerView::new(&listener));
        tls.certificate = certificate(&listener, server_name);
        if listener.protocol.tls().is_none() {
            let message = format!("listener {} has no usable certificate: the handshake fails", listener.id);
            return Err(Rejection::closed(Reason::NoCertificate, message));
        }
        Ok(Some(listener))
    }

    /// Selects the listener that handles the request by its `host`, and records the less specific ones that match too.
    ///
    /// `sni_listener` is the listener that the SNI selected; `None` for plaintext. The request is rejected with 421 if its
    /// host belongs on another connection, and with 404 if no listener matches it.
    pub(super) fn listener(
        &self,
        query: &RequestQuery,
        sni_listener: Option<&Listener>,
        host: &str,
        explanation: &mut Explanation,
    ) -> Result<&Arc<ListenerTable<()>>, Rejection> {
        let mut matching = self.table.listeners_for_host(query.scheme, host);
        let best = matching.next();
        let winner = best.map_or_default(|best| best.listener().hostname.to_string());
        explanation.rival_listeners = matching
            .map(|other_listener| LosingListener {
                listener: ListenerView::new(other_listener.listener()),
                lost: format!("{} is less specific than {winner}", other_listener.listener().hostname),
            })
            .collect();

        let selected = match sni_listener {
            Some(sni_listener) => self.table.listener_on_connection(sni_listener, host),
            None => Ok(self.table.listener_for_host(query.scheme, host)),
        };
        let selected = match selected {
            Ok(selected) => selected,
            Err(misdirected) => {
                if let Some(best) = best {
                    explanation.set_listener(best.listener());
                }
                return Err(Rejection::with(421, Reason::Misdirected, misdirected.to_string()));
            }
        };
        selected.ok_or_else(|| {
            let message = format!("no listener of port {} matches the host {host:?}", query.port);
            Rejection::with(404, Reason::NoListener, message)
        })
    }
}

/// Whether a socket bound to `bound` accepts connections to `target`. A socket on `::` accepts IPv4 too.
pub(super) fn binds(bound: IpAddr, target: IpAddr) -> bool {
    bound == target || (bound.is_unspecified() && (bound.is_ipv6() || target.is_ipv4()))
}

/// Describes the certificate that a listener presents for an SNI, or `None` if it has none.
///
/// That is a certificate configured just for this host if there is one, and otherwise the first certificate whose name
/// matches best. The client is assumed to support every key type; a client that does not might get another certificate.
pub(super) fn certificate(listener: &Listener, server_name: Option<&str>) -> Option<CertificateView> {
    let server = listener.protocol.tls()?;
    let rank = |certificate: &Certificate| certificate.rank_for(server_name?);
    // Of several equally close certificates, `min_by_key` takes the first, and `max_by_key` would take the last.
    let closest = server.certificates.iter().min_by_key(|certificate| Reverse(rank(certificate)));
    let host = server_name.and_then(Hostname::new).map(HostPattern::Exact);
    let host_certificate = host.and_then(|host| server.host_certificate(&host));
    let chosen = host_certificate.or(closest)?;
    let not_after = Timestamp::from_second(chosen.not_after()).unwrap_or(Timestamp::MAX);
    Some(CertificateView {
        object: Object::from_origin(chosen.origin()),
        names: chosen.names().iter().map(HostPattern::to_string).collect(),
        not_after: not_after.to_string(),
        expired: not_after <= Timestamp::now(),
        names_server: rank(chosen).is_some(),
    })
}
