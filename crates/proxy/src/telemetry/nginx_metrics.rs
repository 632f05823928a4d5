//! The `nginx_ingress_controller_*` metrics, which let dashboards made for ingress-nginx keep working. This module collects
//! what they need of each request, and reads the proxy's state for them.

use std::collections::BTreeMap;
use std::time::Instant;

use portcullis_http1::{Fields, Method, RequestHead, ResponseHead};
use portcullis_model::{Action, Certificate, Listener, Route, Rule};
use portcullis_telemetry::NginxMetricSources;

use crate::shared::ProxyState;
use crate::tables::NginxPath;

/// What the nginx metrics need of a request beyond its record. Heads are measured as HTTP/1.1 writes them.
pub(super) struct NginxContext {
    pub(super) method: Method,
    pub(super) request_head_bytes: u64,
    pub(super) response_head_bytes: u64,
    /// When a backend was first selected.
    pub(super) forwarded: Option<Instant>,
}

impl NginxContext {
    pub(super) fn new(head: &RequestHead) -> NginxContext {
        // The `+ 1` is for the `?`.
        let target = head.path().len() + head.query().map_or(0, |query| query.len() + 1);
        let request_line = head.method_name().len() + " ".len() + target + " HTTP/1.1\r\n".len();
        NginxContext {
            method: head.method(),
            request_head_bytes: head_bytes(request_line, &head.fields),
            response_head_bytes: 0,
            forwarded: None,
        }
    }

    #[inline(never)]
    pub(super) fn set_response(&mut self, head: &ResponseHead) {
        let status_line = "HTTP/1.1 200 \r\n".len() + head.reason().len();
        self.response_head_bytes = head_bytes(status_line, &head.fields);
    }
}

/// The size of a head in HTTP/1.1, given the length of its first line.
fn head_bytes(start_line: usize, fields: &Fields) -> u64 {
    let lines: usize = fields.iter().map(|(name, value, _)| name.len() + value.len() + ": \r\n".len()).sum();
    (start_line + lines + "\r\n".len()) as u64
}

/// The nginx metrics' part of `/metrics`. Empty unless the class of a served Ingress asks for them.
pub(super) fn render(shared: &ProxyState) -> String {
    let paths = shared.statistics.all::<NginxPath>();
    if paths.is_empty() {
        return String::new();
    }

    let config = shared.config();
    let mut sources = NginxMetricSources {
        paths: paths.iter().map(|path| (&path.key().0, &***path)).collect(),
        limit: &shared.nginx_series,
        workers: &shared.metrics,
        configurations: shared.generation(),
        has_invalid_ingress: false,
        certificates: BTreeMap::new(),
    };

    for table in config.ports.values().flat_map(|port| port.table.listeners()) {
        let listener = table.listener();
        for route in
            listener.routes.iter().filter(|route| route.rules.iter().any(|rule| has_nginx_metrics(rule)))
        {
            sources.has_invalid_ingress |= route.rules.iter().any(|rule| is_invalid(rule));
            add_certificates(&mut sources.certificates, listener, route);
        }
    }
    sources.encode()
}

/// Whether a rule's requests are counted in the nginx metrics.
fn has_nginx_metrics(rule: &Rule) -> bool {
    rule.options.as_ref().is_some_and(|options| options.nginx_metrics.is_some())
}

fn is_invalid(rule: &Rule) -> bool {
    matches!(&rule.action, Action::Fail(failure) if failure.status == 500)
}

/// Adds the certificates that a route's hosts are served with, by host. The listener's own certificates are also listed
/// under `_`, nginx's name for the default server. If a host has several certificates, the first to expire is kept.
fn add_certificates<'c>(all: &mut BTreeMap<String, &'c Certificate>, listener: &'c Listener, route: &Route) {
    let Some(tls) = listener.protocol.tls() else { return };
    let mut add = |host: String, certificate: &'c Certificate| {
        let earliest = all.entry(host).or_insert(certificate);
        if certificate.not_after() < earliest.not_after() {
            *earliest = certificate;
        }
    };

    for host in &route.hostnames {
        let name = host.to_string();
        let valid_for_host =
            tls.certificates.iter().filter(|certificate| certificate.rank_for(&name).is_some());
        let listener_certificate = valid_for_host.max_by_key(|certificate| certificate.rank_for(&name));
        if let Some(certificate) = tls.host_certificate(host).or(listener_certificate) {
            add(name, certificate);
        }
    }

    for certificate in &tls.certificates {
        add("_".to_owned(), certificate);
    }
}
