//! The text form of a request explanation.

use std::fmt::{Display, Write};

use portcullis_telemetry::escape;

use crate::effective_policies::PolicyView;
use crate::render::{Paint, StyledText};
use crate::trace::words::{filter, listener_text, match_text, object, outcome, retry, rule_text, timeouts};
use crate::trace::{
    BackendView, Candidate, CandidateVerdict, Cause, EndpointView, Explanation, ListenerView, LosingListener,
    Object, Outcome, SkipView, Tls, TopologyHint, Unjudged,
};

/// Width of the column of labels.
const LABEL: usize = 10;

impl Explanation {
    /// The whole explanation, as `portcullis explain` prints it.
    pub fn text(&self, paint: Paint) -> String {
        text(self, paint)
    }
}

/// Renders an explanation as lines of text.
pub(super) fn text(explanation: &Explanation, paint: Paint) -> String {
    let mut page = Page::new(paint);
    page.title(&request(explanation));
    let summary = outcome(explanation);
    let summary = match explanation.outcome {
        Outcome::Redirect => paint.good(summary),
        Outcome::Forward if explanation.status.is_none() => paint.good(summary),
        Outcome::Forward | Outcome::Respond | Outcome::Bypass => paint.warning(summary),
        Outcome::Reject => paint.error(summary),
    };
    page.painted_row("result", &summary);
    page.list("not judged", explanation.unjudged.iter().map(unjudged));
    page.list("client", explanation.client_address.iter().map(ToString::to_string));
    if let Some(handshake) = &explanation.tls {
        tls(handshake, &mut page);
    }
    match &explanation.mesh {
        Some(mesh) => page.list("mesh", mesh.lines().into_iter()),
        None => page.listener(
            explanation.listener.as_ref(),
            explanation.gateway.as_ref(),
            &explanation.rival_listeners,
        ),
    }
    page.list("pre-route", explanation.listener_filters.iter().map(filter));
    if !explanation.listener_filters.is_empty() {
        page.row("", "rules match the request as these filters leave it; use --granted to set their headers");
    }
    page.list("first rule", explanation.earlier_rule_line().into_iter());
    if let (Some(route), Some(rule), Some(matched)) =
        (&explanation.route, &explanation.rule, &explanation.matched)
    {
        page.row("route", &format!("{}, {}", object(route), rule_text(rule)));
        page.row("match", &match_text(matched));
    } else if let Some(route) = &explanation.route {
        page.row("route", &object(route));
    }
    page.list("filters", explanation.filters.iter().map(filter));
    page.list("skips", explanation.skip_authentication.iter().map(SkipView::text));
    page.list("timeouts", timeouts(explanation));
    page.list("retries", explanation.retry.iter().map(retry));
    page.list("policies", explanation.policies.iter().flat_map(PolicyView::lines));
    page.list("backends", explanation.backends.iter().flat_map(backend));
    page.list("not chosen", explanation.candidates.iter().map(candidate));
    page.list("not served", explanation.not_served.iter().map(ToString::to_string));
    page.list("nearest", explanation.nearest.iter().cloned());
    page.text
}

/// Text in two columns: a label and its value.
pub(super) struct Page {
    pub(super) text: String,
    paint: Paint,
}

impl Page {
    pub(super) fn new(paint: Paint) -> Page {
        Page { text: String::new(), paint }
    }

    pub(super) fn title(&mut self, text: &str) {
        let _ = writeln!(self.text, "{}", self.paint.strong(text));
    }

    pub(super) fn row(&mut self, label: &str, text: &str) {
        let _ = writeln!(self.text, "{:<LABEL$} {}", self.paint.faint(label), escape::line(text));
    }

    pub(super) fn painted_row(&mut self, label: &str, text: &StyledText<impl Display>) {
        let _ = writeln!(self.text, "{:<LABEL$} {text}", self.paint.faint(label));
    }

    /// Writes the listener, its Gateway if that is not its owner, and the listeners that lost.
    pub(super) fn listener(
        &mut self,
        listener: Option<&ListenerView>,
        gateway: Option<&Object>,
        rivals: &[LosingListener],
    ) {
        if let Some(listener) = listener {
            self.row("listener", &listener_text(listener));
            let gateway = gateway.filter(|gateway| **gateway != listener.owner);
            gateway.iter().for_each(|gateway| self.row("", &format!("of {}", object(gateway))));
        }
        for rival in rivals {
            self.row("", &format!("not {}: {}", listener_text(&rival.listener), rival.lost));
        }
    }

    /// Writes items, with the label on the first row only.
    pub(super) fn list(&mut self, label: &str, items: impl Iterator<Item = String>) {
        for (index, item) in items.enumerate() {
            self.row(if index == 0 { label } else { "" }, &item);
        }
    }
}

fn unjudged(unjudged: &Unjudged) -> String {
    let remedy = match unjudged.cause {
        Cause::ClientAddress => "; add --client-address",
        Cause::Granted => "; add --granted",
        _ => "",
    };
    format!("{}{remedy}", unjudged.message)
}

fn request(explanation: &Explanation) -> String {
    let request = &explanation.request;
    let port = match (request.scheme, request.port) {
        ("http", 80) | ("https", 443) => String::new(),
        (_, port) => format!(":{port}"),
    };
    let query = request.query.as_ref().map(|query| format!("?{query}")).unwrap_or_default();
    format!("{} {}://{}{port}{}{query}", request.method, request.scheme, request.host, request.path)
}

pub(super) fn tls(tls: &Tls, page: &mut Page) {
    let name = tls.server_name.as_deref().unwrap_or("none");
    let listener = tls.listener.as_ref().map(|listener| format!(", listener {}", listener.name));
    page.row("TLS", &format!("server name {name}{}", listener.unwrap_or_default()));
    if let Some(certificate) = &tls.certificate {
        let names = certificate.names.join(", ");
        let mismatch = if certificate.names_server { "" } else { ", which is not the server name" };
        let (object, end) = (object(&certificate.object), &certificate.not_after);
        page.row("", &format!("certificate of {object} for {names}{mismatch}, until {end}"));
        if certificate.expired {
            page.row("", "it has expired, so clients reject it");
        }
    }
    tls.acme_error.iter().for_each(|error| page.row("", error));
}

fn backend(backend: &BackendView) -> Vec<String> {
    let port = backend.port.map(|port| format!(":{port}")).unwrap_or_default();
    let share = (backend.share * 10.0).round() / 10.0;
    let target = format!("as {}{}", backend.host, backend.path);
    let share = backend.fallback_label().unwrap_or_else(|| format!("{share}%"));
    let mut lines = vec![format!("{share} {}{port} {target}", object(&backend.object))];
    lines.extend(backend.filters.iter().map(|one| format!("  {}", filter(one))));
    for endpoint in &backend.endpoints {
        lines.push(format!("  {} {}{}", endpoint.address, endpoint.state, endpoint_note(endpoint)));
    }
    if let Some(reason) = backend.reason {
        let status = backend.status.map_or_else(|| "closed".to_owned(), |status| status.to_string());
        lines.push(format!("  {status} ({reason}): {}", backend.message.as_deref().unwrap_or_default()));
    }
    lines
}

/// Why an endpoint gets no requests, or fewer than others.
pub(super) fn endpoint_note(endpoint: &EndpointView) -> String {
    let text = match (endpoint.ejected_for_seconds, endpoint.nearer) {
        // Envoy does not report for how long.
        (Some(0), _) => ", ejected after consecutive failures",
        (Some(seconds), _) => return format!(", ejected for {seconds}s after consecutive failures"),
        _ if endpoint.unhealthy => ", not passing its active health check",
        _ if endpoint.consecutive_failures.is_some() => ", but the last attempt failed",
        _ if endpoint.used && endpoint.slow_start => ", in slow start",
        _ if endpoint.used => "",
        (None, Some(TopologyHint::Node)) => {
            ", not used while endpoints hinted for the proxy's node are ready"
        }
        (None, Some(TopologyHint::Zone)) => {
            ", not used while endpoints hinted for the proxy's zone are ready"
        }
        (None, None) if endpoint.state == "ready" => {
            ", not used while endpoints closer to the proxy are ready"
        }
        (None, None) => ", not used while others are ready",
    };
    text.to_owned()
}

fn candidate(candidate: &Candidate) -> String {
    let mark = match candidate.verdict {
        CandidateVerdict::Lost => "=",
        CandidateVerdict::Unmatched => "-",
    };
    let shadow = candidate.shadowed_by.as_ref().map(|shadow| {
        format!(" (unreachable: shadowed by {} {})", object(&shadow.route), rule_text(&shadow.rule))
    });
    let (route, rule) = (object(&candidate.route), rule_text(&candidate.rule));
    format!("{mark} {route}, {rule}: {}{}", candidate.detail, shadow.unwrap_or_default())
}
