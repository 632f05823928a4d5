//! The text form of a request explanation.

use std::fmt::{self, Display, Write};

use portcullis_telemetry::escape;

use super::candidates::{Candidate, CandidateVerdict, MatchView};
use super::explanation::{
    BackendView, Change, CorsView, EndpointView, Explanation, FilterView, HeadersView, ListenerView,
    LosingListener, Object, Outcome, RetryView, RuleView, Tls, TopologyHint,
};
use crate::effective_policies::PolicyView;
use crate::render::{Paint, StyledText};

/// Width of the column of labels.
const LABEL: usize = 10;

impl Explanation {
    /// The whole explanation, as `portcullis explain` prints it.
    pub fn text(&self, paint: Paint) -> String {
        text(self, paint)
    }

    /// What happens to the request, in one line.
    pub fn summary(&self) -> String {
        outcome(self)
    }
}

/// Implements `Display` for each view with the function that words it.
macro_rules! display {
    ($($view:ty => $text:ident),+) => {$(
        impl Display for $view {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&$text(self))
            }
        }
    )+};
}

display!(Object => object, ListenerView => listener_text, RuleView => rule_text, MatchView => match_text, FilterView => filter);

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
    if let (Some(route), Some(rule), Some(matched)) =
        (&explanation.route, &explanation.rule, &explanation.matched)
    {
        page.row("route", &format!("{}, {}", object(route), rule_text(rule)));
        page.row("match", &match_text(matched));
    } else if let Some(route) = &explanation.route {
        page.row("route", &object(route));
    }
    page.list("filters", explanation.filters.iter().map(filter));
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

fn request(explanation: &Explanation) -> String {
    let request = &explanation.request;
    let port = match (request.scheme, request.port) {
        ("http", 80) | ("https", 443) => String::new(),
        (_, port) => format!(":{port}"),
    };
    let query = request.query.as_ref().map(|query| format!("?{query}")).unwrap_or_default();
    format!("{} {}://{}{port}{}{query}", request.method, request.scheme, request.host, request.path)
}

fn outcome(explanation: &Explanation) -> String {
    let status = explanation.status.map(|status| status.to_string());
    let reason = explanation.reason.unwrap_or_default();
    let message = explanation.message.as_deref().unwrap_or_default();
    match (explanation.outcome, status) {
        (Outcome::Forward, None) if explanation.has_l4_listener() => {
            format!("forwarded as a connection: {message}")
        }
        (Outcome::Forward, None) => "forwarded to a backend".to_owned(),
        (Outcome::Bypass, _) => bypass(message),
        (Outcome::Redirect, status) => {
            let location = explanation.location.as_deref().unwrap_or_default();
            format!("{} to {location}", status.unwrap_or_default())
        }
        (_, Some(status)) => match explanation.grpc_status {
            Some(grpc) => format!("{status} with grpc-status {grpc} ({reason}): {message}"),
            None => format!("{status} ({reason}): {message}"),
        },
        (Outcome::Respond | Outcome::Reject, None) => format!("no response ({reason}): {message}"),
    }
}

pub(super) fn bypass(reason: &str) -> String {
    format!("not intercepted, so it goes to the Service's own endpoints: {reason}")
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

pub(super) fn object(object: &Object) -> String {
    match &*object.namespace {
        "" => format!("{} {}", object.kind, object.name),
        namespace => format!("{} {namespace}/{}", object.kind, object.name),
    }
}

pub(super) fn listener_text(listener: &ListenerView) -> String {
    let hostname = listener.hostname.as_deref().unwrap_or("every host");
    let (name, protocol, port) = (&listener.name, listener.protocol, listener.port);
    format!("{name} of {} ({protocol}, port {port}, {hostname})", object(&listener.owner))
}

fn rule_text(rule: &RuleView) -> String {
    let name = rule.name.as_ref().map(|name| format!(" {name:?}")).unwrap_or_default();
    format!("rule {}{name}", rule.index)
}

fn match_text(matched: &MatchView) -> String {
    let hostname = matched.hostname.as_ref().map(|hostname| format!("host {hostname}"));
    let method = matched.method.as_ref().map(|method| format!("method {method}"));
    let headers = matched.headers.iter().map(|header| format!("header {}", header.text()));
    let query = matched.query_params.iter().map(|query| format!("query parameter {}", query.text()));
    let path = Some(format!("path {}", matched.path.text()));
    let parts = hostname.into_iter().chain(path).chain(method).chain(headers).chain(query);
    parts.collect::<Vec<_>>().join(", ")
}

fn filter(filter: &FilterView) -> String {
    match filter {
        FilterView::RequestHeaderModifier(headers) => format!("request headers: {}", headers_text(headers)),
        FilterView::ResponseHeaderModifier(headers) => format!("response headers: {}", headers_text(headers)),
        FilterView::RequestRedirect { location, status } => format!("redirect {status} to {location}"),
        FilterView::UrlRewrite { host, path } => {
            let change = |what: &str, change: &Option<Change>| {
                change.as_ref().map(|change| format!("{what} {} becomes {}", change.before, change.after))
            };
            let changes: Vec<_> = change("host", host).into_iter().chain(change("path", path)).collect();
            format!("rewrite: {}", changes.join(", "))
        }
        FilterView::RequestMirror { object: mirror, port, share } => {
            let port = port.map(|port| format!(":{port}")).unwrap_or_default();
            format!("mirror {}% to {}{port}", (share * 10.0).round() / 10.0, object(mirror))
        }
        FilterView::ExternalAuth { object: service, port, path } => {
            let port = port.map(|port| format!(":{port}")).unwrap_or_default();
            match path {
                Some(path) => format!("external auth: {}{port} must return 200 for {path}", object(service)),
                None => format!("external auth: {}{port} must allow it over gRPC", object(service)),
            }
        }
        FilterView::Cors(cors) => cors_text(cors),
        FilterView::RequestBuffer { limit } => format!("buffer the request body, up to {limit} bytes"),
        FilterView::ResponseOverride { summary }
        | FilterView::FaultInjection { summary }
        | FilterView::SessionPersistence { summary }
        | FilterView::LocalRateLimit { summary }
        | FilterView::GlobalRateLimit { summary }
        | FilterView::BandwidthLimit { summary }
        | FilterView::Directives { summary }
        | FilterView::ClientCertificate { summary }
        | FilterView::BodyLimit { summary }
        | FilterView::CredentialInjection { summary }
        | FilterView::Csrf { summary }
        | FilterView::ApiKeyAuth { summary }
        | FilterView::BasicAuth { summary }
        | FilterView::Oidc { summary }
        | FilterView::Jwt { summary }
        | FilterView::Lua { summary }
        | FilterView::ExtProc { summary }
        | FilterView::Wasm { summary }
        | FilterView::DynamicModule { summary }
        | FilterView::Authorization { summary } => summary.clone(),
        FilterView::Compression { codings, min_length } => {
            format!("compress responses of {min_length} bytes or more with {}", codings.join(", "))
        }
    }
}

fn cors_text(cors: &CorsView) -> String {
    let origins = cors.allow_origins.join(", ");
    let credentials = if cors.allow_credentials { " with credentials" } else { "" };
    let verdict = match cors.origin_allowed {
        Some(true) => "; the request's origin is allowed",
        Some(false) => "; the request's origin is not allowed",
        None => "",
    };
    format!("CORS for {origins}{credentials}{verdict}")
}

fn headers_text(headers: &HeadersView) -> String {
    let set = headers.set.iter().map(|(name, value)| format!("set {name}: {value}"));
    let add = headers.add.iter().map(|(name, value)| format!("add {name}: {value}"));
    let remove = headers.remove.iter().map(|name| format!("remove {name}"));
    set.chain(add).chain(remove).collect::<Vec<_>>().join(", ")
}

pub(super) fn timeouts(explanation: &Explanation) -> impl Iterator<Item = String> {
    let timeouts = explanation.timeouts.as_ref();
    let request =
        timeouts.and_then(|timeouts| timeouts.request.as_ref()).map(|time| format!("{time} in total"));
    let attempt = timeouts.and_then(|timeouts| timeouts.backend_request.as_ref());
    request.into_iter().chain(attempt.map(|time| format!("{time} per attempt")))
}

pub(super) fn retry(retry: &RetryView) -> String {
    let codes: Vec<String> = retry.codes.iter().map(u16::to_string).collect();
    let on = if codes.is_empty() { String::new() } else { format!(" or {}", codes.join(", ")) };
    match retry.attempts {
        0 => "none".to_owned(),
        attempts => {
            format!(
                "up to {attempts}, on connection failure, refused stream{on}; base backoff {}",
                retry.backoff
            )
        }
    }
}

fn backend(backend: &BackendView) -> Vec<String> {
    let port = backend.port.map(|port| format!(":{port}")).unwrap_or_default();
    let share = (backend.share * 10.0).round() / 10.0;
    let target = format!("as {}{}", backend.host, backend.path);
    let share = if backend.fallback { "fallback".to_owned() } else { format!("{share}%") };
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
        _ if endpoint.consecutive_failures.is_some() => ", but unreachable: the last attempt failed",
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
