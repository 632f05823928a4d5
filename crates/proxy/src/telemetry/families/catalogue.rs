//! Which metrics there are. Labels have few values, all known beforehand but those of certificates and backends, which the
//! configuration bounds.

use std::collections::BTreeMap;

use portcullis_http1::Version;

use super::{Durations, Family, Reading, Series};
use crate::reason::Reason;
use crate::shared::Shared;
use crate::telemetry::Session;
use crate::telemetry::metrics::{DURATION_BUCKETS, WorkerMetrics};
use crate::telemetry::writer::process_log_lost;

/// Reads one counter of a worker.
type Read = fn(&WorkerMetrics) -> u64;

/// Counters without labels: name, help, and where each worker has its part.
#[rustfmt::skip]
const PLAIN: [(&str, &str, Read); 18] = [
    ("connections", "Client connections accepted.", WorkerMetrics::connections),
    ("tls_handshakes", "TLS handshakes that succeeded.", |of| of.tls_handshakes.get()),
    ("request_body_bytes", "Bytes of request bodies.", |of| of.bytes_received.get()),
    ("response_body_bytes", "Bytes of answers' bodies.", |of| of.bytes_sent.get()),
    ("tunnels", "Upgraded connections.", |of| of.tunnels.get()),
    ("session_received_bytes", "Bytes from clients of TLS, TCP and UDP listeners.", |of| of.session_bytes_received.get()),
    ("session_sent_bytes", "Bytes to clients of TLS, TCP and UDP listeners.", |of| of.session_bytes_sent.get()),
    ("udp_dropped_datagrams", "Datagrams that were passed on to nobody.", |of| of.datagrams_dropped.get()),
    ("quic_handed_over_datagrams", "Datagrams that one worker left to another, or to a process before this one.", |of| of.quic_handed_over.get()),
    ("quic_retries", "Clients that were asked to show that their address is theirs.", |of| of.quic_retries.get()),
    ("upstream_connects", "Connections opened to endpoints.", |of| of.upstream_connects.get()),
    ("upstream_connect_failures", "Connections to endpoints that failed.", |of| of.upstream_connect_failures.get()),
    ("upstream_reuses", "Requests sent on a pooled connection.", |of| of.upstream_reuses.get()),
    ("upstream_replays", "Requests sent again after a pooled connection had closed.", |of| of.replays.get()),
    ("upstream_retries", "Attempts that followed a failed one.", |of| of.retries.get()),
    ("upstream_mirrored", "Copies of requests that were begun.", |of| of.mirrored.get()),
    ("upstream_mirrors_lost", "Copies that failed, were too slow, or too many.", |of| of.mirrors_lost.get()),
    ("telemetry_lost", "Log records, spans and metrics that a collector did not take.", |of| of.telemetry_lost.get()),
];

/// All metrics, as they are now.
pub(in crate::telemetry) fn read(shared: &Shared) -> Vec<Family> {
    let mut all = Catalogue { families: Vec::new(), shared };
    for (name, help, of) in PLAIN {
        all.count(name, help, all.sum(of));
    }
    all.connections();
    all.requests();
    all.endpoints();
    all.certificates();
    for (name, help, count) in shared.taken.counters() {
        all.count(&format!("configuration_{name}"), help, count);
    }
    let lost = shared.logs.lost();
    if shared.access_log.is_some() || shared.logs.are_there() || lost > 0 {
        all.count("access_log_lost", "Access log lines lost to a full queue or a failed write.", lost);
    }
    all.count(
        "log_lost",
        "Lines of the process's log lost to a full queue or a failed write.",
        process_log_lost(),
    );
    all.families
}

struct Catalogue<'s> {
    families: Vec<Family>,
    shared: &'s Shared,
}

fn series(labels: &[(&'static str, &str)], value: u64) -> Series {
    (labels.iter().map(|&(name, value)| (name, value.to_owned())).collect(), value)
}

impl Catalogue<'_> {
    fn sum(&self, of: impl Fn(&WorkerMetrics) -> u64) -> u64 {
        self.shared.metrics.iter().map(|metrics| of(metrics)).sum()
    }

    fn add(&mut self, name: &str, help: &'static str, reading: Reading) {
        let ending = if matches!(reading, Reading::Counter(_)) { "_total" } else { "" };
        self.families.push(Family { name: format!("portcullis_{name}{ending}"), help, reading });
    }

    fn count(&mut self, name: &str, help: &'static str, count: u64) {
        self.add(name, help, Reading::Counter(vec![series(&[], count)]));
    }

    /// A series for each reason that has occurred.
    fn by_reason(
        &self,
        labels: &[(&'static str, &str)],
        of: impl Fn(&WorkerMetrics, Reason) -> u64,
    ) -> Vec<Series> {
        let counts =
            Reason::ALL.iter().map(|reason| (reason.as_str(), self.sum(|metrics| of(metrics, *reason))));
        let occurred = counts.filter(|(_, count)| *count > 0);
        occurred.map(|(reason, count)| series(&[labels, &[("reason", reason)]].concat(), count)).collect()
    }

    fn connections(&mut self) {
        let open = Reading::Gauge(vec![series(&[], self.shared.open_connections())]);
        self.add("connections_open", "Client connections that are open.", open);
        let refused = Reading::Counter(self.by_reason(&[], WorkerMetrics::refusals));
        self.add("refused", "Connections and streams refused before a request, by reason.", refused);
        let ended = Session::ALL.map(|session| {
            self.by_reason(&[("protocol", session.as_str())], |of, reason| of.sessions_ended(session, reason))
        });
        let help = "Connections and UDP flows of TLS, TCP and UDP listeners, by how they ended.";
        self.add("sessions", help, Reading::Counter(ended.concat()));
    }

    fn requests(&mut self) {
        use Version::{Http2, Http3, Http10, Http11};
        let ended = Reading::Counter(self.by_reason(&[], WorkerMetrics::requests_ended));
        self.add("requests", "Requests by the reason of their outcome.", ended);
        let classes = ["none", "1xx", "2xx", "3xx", "4xx", "5xx"].into_iter().enumerate();
        let classes =
            classes.map(|(class, label)| series(&[("class", label)], self.sum(|of| of.statuses(class))));
        let classes = Reading::Counter(classes.collect());
        self.add("responses", "Answers by class of status; none for requests without an answer.", classes);
        let versions = [(Http10, "1.0"), (Http11, "1.1"), (Http2, "2"), (Http3, "3")]
            .map(|(version, label)| series(&[("version", label)], self.sum(|of| of.versions(version))));
        self.add("requests_by_protocol", "Requests by HTTP version.", Reading::Counter(versions.into()));
        let durations = Reading::Durations(Durations {
            buckets: (0..=DURATION_BUCKETS.len()).map(|bucket| self.sum(|of| of.durations(bucket))).collect(),
            micros: self.sum(|of| of.duration_sum_micros.get()),
        });
        self.add("request_duration_seconds", "From a request's head to the end of its answer.", durations);
    }

    fn endpoints(&mut self) {
        let (ejections, spared) = self.shared.endpoints.totals();
        let help = "How often endpoints were shut out because they failed again and again.";
        self.count("upstream_ejections", help, ejections);
        let help = "How often one was not because too few of the backend's would have been left.";
        self.count("upstream_ejections_spared", help, spared);
        let ejected = self.shared.endpoints.seen().into_iter().filter_map(|(key, endpoints)| {
            let ejected = endpoints.iter().filter(|endpoint| endpoint.ejected.is_some()).count();
            let (of, port) = (&key.origin, key.port.to_string());
            let labels =
                [("kind", &*of.kind), ("namespace", &of.namespace), ("name", &of.name), ("port", &port)];
            (ejected > 0).then(|| series(&labels, ejected as u64))
        });
        let help = "Endpoints that are shut out now, of backends that have some.";
        self.add("upstream_ejected_endpoints", help, Reading::Gauge(ejected.collect()));
    }

    fn certificates(&mut self) {
        let config = self.shared.config();
        let listeners = config.ports.values().flat_map(|served| served.table.listeners());
        let served =
            listeners.filter_map(|table| table.listener().protocol.tls()).flat_map(|tls| &tls.certificates);
        let expiries: BTreeMap<_, _> = served.map(|one| (one.origin(), one.not_after())).collect();
        let expiries = expiries.into_iter().map(|(of, expiry)| {
            series(&[("namespace", &of.namespace), ("secret", &of.name)], expiry.try_into().unwrap_or(0))
        });
        let help = "When the first certificate of a served chain ends, in Unix time.";
        self.add("certificate_expiry_timestamp_seconds", help, Reading::Gauge(expiries.collect()));
    }
}
