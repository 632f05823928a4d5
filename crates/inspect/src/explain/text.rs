//! Renders the output of `portcullis explain` for an HTTP request as text: rows with a label and a value, in the order
//! in which the proxy handles the request.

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
    page.title(&request_line(explanation));

    let words = outcome(explanation);
    let summary = match explanation.outcome {
        Outcome::Redirect => paint.good(words),
        // `Forward` with a status means that the rule forwards, but the request gets an error instead of reaching a
        // backend. The next arm shows that as a warning.
        Outcome::Forward if explanation.status.is_none() => paint.good(words),
        Outcome::Forward | Outcome::Respond | Outcome::Bypass => paint.warning(words),
        Outcome::Reject => paint.error(words),
    };
    page.painted_row("result", &summary);
    page.list("not judged", explanation.unjudged.iter().map(unjudged));

    write_listener_rows(explanation, &mut page);
    write_rule_rows(explanation, &mut page);

    page.list("not chosen", explanation.candidates.iter().map(candidate));
    page.list("not served", explanation.not_served.iter().map(ToString::to_string));
    page.list("nearest", explanation.nearest.iter().cloned());
    page.text
}

/// Writes what happens before route matching: the client, the handshake, the listener and its filters.
fn write_listener_rows(explanation: &Explanation, page: &mut Page) {
    if let Some(address) = &explanation.client_address {
        page.row("client", &address.to_string());
    }
    if let Some(handshake) = &explanation.tls {
        write_tls_rows(handshake, page);
    }
    match &explanation.mesh {
        Some(mesh) => page.list("mesh", mesh.lines()),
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
}

/// Writes the rule that gets the request, and everything that this rule does with it.
fn write_rule_rows(explanation: &Explanation, page: &mut Page) {
    page.list("first rule", explanation.earlier_rule_line());
    if let Some(route) = &explanation.route {
        if let Some(rule) = &explanation.rule
            && let Some(matched) = &explanation.matched
        {
            page.row("route", &format!("{}, {}", object(route), rule_text(rule)));
            page.row("match", &match_text(matched));
        } else {
            page.row("route", &object(route));
        }
    }

    page.list("filters", explanation.filters.iter().map(filter));
    page.list("skips", explanation.skip_authentication.iter().map(SkipView::text));
    page.list("timeouts", timeouts(explanation));
    page.list("retries", explanation.retry.iter().map(retry));
    page.list("policies", explanation.policies.iter().flat_map(PolicyView::lines));
    page.list("backends", explanation.backends.iter().flat_map(backend_lines));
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

    /// Writes the listener that gets the traffic, and then the `rivals`: other listeners that were not chosen. If the
    /// listener belongs to a ListenerSet, its Gateway is named too.
    pub(super) fn listener(
        &mut self,
        listener: Option<&ListenerView>,
        gateway: Option<&Object>,
        rivals: &[LosingListener],
    ) {
        if let Some(listener) = listener {
            self.row("listener", &listener_text(listener));
            if let Some(gateway) = gateway
                && *gateway != listener.owner
            {
                self.row("", &format!("of {}", object(gateway)));
            }
        }
        for rival in rivals {
            self.row("", &format!("not {}: {}", listener_text(&rival.listener), rival.lost));
        }
    }

    /// Writes items, with the label on the first row only.
    pub(super) fn list(&mut self, label: &str, items: impl IntoIterator<Item = String>) {
        for (index, item) in items.into_iter().enumerate() {
            self.row(if index == 0 { label } else { "" }, &item);
        }
    }
}

/// Says what could not be evaluated, and which option would supply the missing input.
fn unjudged(unjudged: &Unjudged) -> String {
    let remedy = match unjudged.cause {
        Cause::ClientAddress => "; add --client-address",
        Cause::Granted => "; add --granted",
        _ => "",
    };
    format!("{}{remedy}", unjudged.message)
}

/// The request's method and URL.
fn request_line(explanation: &Explanation) -> String {
    let request = &explanation.request;
    let port = match (request.scheme, request.port) {
        ("http", 80) | ("https", 443) => String::new(),
        (_, port) => format!(":{port}"),
    };
    let query = request.query.as_ref().map_or_default(|query| format!("?{query}"));
    format!("{} {}://{}{port}{}{query}", request.method, request.scheme, request.host, request.path)
}

/// Writes the rows of a TLS handshake: the server name, the certificate, and any ACME error.
pub(super) fn write_tls_rows(tls: &Tls, page: &mut Page) {
    let name = tls.server_name.as_deref().unwrap_or("none");
    let listener = tls.listener.as_ref().map(|listener| format!(", listener {}", listener.name));
    page.row("TLS", &format!("server name {name}{}", listener.unwrap_or_default()));

    if let Some(certificate) = &tls.certificate {
        let names = certificate.names.join(", ");
        let mismatch = if certificate.names_server { "" } else { ", which is not the server name" };
        let secret = object(&certificate.object);
        let end = &certificate.not_after;
        page.row("", &format!("certificate of {secret} for {names}{mismatch}, until {end}"));
        if certificate.expired {
            page.row("", "it has expired, so clients reject it");
        }
    }
    if let Some(error) = &tls.acme_error {
        page.row("", error);
    }
}

/// A line for the backend, one for each of its filters and endpoints, and one for why it fails, if it does.
fn backend_lines(backend: &BackendView) -> Vec<String> {
    let port = backend.port.map_or_default(|port| format!(":{port}"));

    // The share is a percentage. Round it to one decimal place.
    let percent = (backend.share * 10.0).round() / 10.0;
    let share = backend.fallback_label().unwrap_or_else(|| format!("{percent}%"));
    let target = format!("as {}{}", backend.host, backend.path);
    let mut lines = vec![format!("{share} {}{port} {target}", object(&backend.object))];

    lines.extend(backend.filters.iter().map(|view| format!("  {}", filter(view))));
    for endpoint in &backend.endpoints {
        lines.push(format!("  {} {}{}", endpoint.address, endpoint.state, endpoint_note(endpoint)));
    }
    if let Some(reason) = backend.reason {
        let status = backend.status.map_or_else(|| "closed".to_owned(), |status| status.to_string());
        lines.push(format!("  {status} ({reason}): {}", backend.message.as_deref().unwrap_or_default()));
    } else if let Some(message) = &backend.message {
        lines.push(format!("  {message}"));
    }
    lines
}

/// Why an endpoint gets no requests, or fewer than others. The text follows the endpoint's state, and may be empty.
pub(super) fn endpoint_note(endpoint: &EndpointView) -> String {
    let note = if let Some(seconds) = endpoint.ejected_for_seconds {
        if seconds > 0 {
            return format!(", ejected for {seconds}s after consecutive failures");
        }
        // Envoy does not report how long an ejection lasts, so its endpoints have zero here.
        ", ejected after consecutive failures"
    } else if endpoint.unhealthy {
        ", not passing its active health check"
    } else if endpoint.consecutive_failures.is_some() {
        ", but the last attempt failed"
    } else if !endpoint.used {
        unused_endpoint_note(endpoint)
    } else if endpoint.slow_start {
        ", in slow start"
    } else {
        ""
    };
    note.to_owned()
}

/// Explains why an endpoint is not used, by saying which other endpoints are preferred.
fn unused_endpoint_note(endpoint: &EndpointView) -> &'static str {
    match endpoint.nearer {
        Some(TopologyHint::Node) => ", not used while endpoints hinted for the proxy's node are ready",
        Some(TopologyHint::Zone) => ", not used while endpoints hinted for the proxy's zone are ready",
        None if endpoint.state == "ready" => ", not used while endpoints closer to the proxy are ready",
        None => ", not used while others are ready",
    }
}

/// A rule that was not chosen. `=` marks one that matches but lost, and `-` one that does not match.
fn candidate(candidate: &Candidate) -> String {
    let mark = match candidate.verdict {
        CandidateVerdict::Lost => "=",
        CandidateVerdict::Unmatched => "-",
    };
    let shadow = candidate.shadowed_by.as_ref().map(|shadow| {
        format!(" (unreachable: shadowed by {} {})", object(&shadow.route), rule_text(&shadow.rule))
    });
    let route = object(&candidate.route);
    let rule = rule_text(&candidate.rule);
    format!("{mark} {route}, {rule}: {}{}", candidate.detail, shadow.unwrap_or_default())
}
