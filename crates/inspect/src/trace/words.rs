//! Turns the parts of a trace's explanation into text, so that all commands that show them use the same wording.

use std::fmt::{self, Display};

use super::candidates::MatchView;
use super::explanation::{
    Change, CorsView, Explanation, FilterView, HeadersView, ListenerView, Object, Outcome, PickerTls,
    PickerView, RetryView, RuleView,
};

impl Explanation {
    /// What happens to the request, in one line.
    pub fn summary(&self) -> String {
        outcome(self)
    }

    /// What may change the outcome, but does not follow from the manifests and the request. One line for each.
    pub fn unjudged_lines(&self) -> Vec<String> {
        self.unjudged.iter().map(|unjudged| unjudged.message.clone()).collect()
    }

    /// Describes the rule that matched first, if one of that rule's filters had the request matched again, so that it
    /// ended up at the winning rule.
    pub fn earlier_rule_line(&self) -> Option<String> {
        let earlier = self.moved_from.as_ref()?;
        Some(format!("{}, {}, then matched again as {}", earlier.route, earlier.rule, earlier.new_path))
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

/// What happens to the request, in one line.
pub(crate) fn outcome(explanation: &Explanation) -> String {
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
            let redirect = format!("{} to {location}", status.unwrap_or_default());

            // A rule's redirect has no message, because the rule and its filter show the cause.
            if message.is_empty() { redirect } else { format!("{redirect} ({reason}): {message}") }
        }
        (_, Some(status)) => match explanation.grpc_status {
            Some(grpc) => format!("{status} with grpc-status {grpc} ({reason}): {message}"),
            None => {
                let target = explanation.location.as_ref().map(|location| format!(" to {location}"));
                format!("{status}{} ({reason}): {message}", target.unwrap_or_default())
            }
        },
        (Outcome::Respond | Outcome::Reject, None) => format!("no response ({reason}): {message}"),
    }
}

/// The outcome for a request that the mesh does not intercept.
pub(crate) fn bypass(reason: &str) -> String {
    format!("not intercepted, so it goes to the Service's own endpoints: {reason}")
}

/// An object's kind and name, such as `HTTPRoute default/web`.
pub(crate) fn object(object: &Object) -> String {
    match &*object.namespace {
        "" => format!("{} {}", object.kind, object.name),
        namespace => format!("{} {namespace}/{}", object.kind, object.name),
    }
}

pub(crate) fn listener_text(listener: &ListenerView) -> String {
    let hostname = listener.hostname.as_deref().unwrap_or("every host");
    let ListenerView { name, protocol, port, .. } = listener;
    format!("{name} of {} ({protocol}, port {port}, {hostname})", object(&listener.owner))
}

pub(crate) fn rule_text(rule: &RuleView) -> String {
    let name = rule.name.as_ref().map_or_default(|name| format!(" {name:?}"));
    format!("rule {}{name}", rule.index)
}

/// The conditions of a match, separated by commas.
pub(crate) fn match_text(matched: &MatchView) -> String {
    let mut parts = Vec::new();
    if let Some(hostname) = &matched.hostname {
        parts.push(format!("host {hostname}"));
    }
    parts.push(format!("path {}", matched.path.text()));
    if let Some(method) = &matched.method {
        parts.push(format!("method {method}"));
    }
    parts.extend(matched.headers.iter().map(|header| format!("header {}", header.text())));
    parts.extend(matched.query_params.iter().map(|query| format!("query parameter {}", query.text())));
    parts.join(", ")
}

/// What a filter does, in one line.
pub(crate) fn filter(filter: &FilterView) -> String {
    match filter {
        FilterView::RequestHeaderModifier(headers) => format!("request headers: {}", headers_text(headers)),
        FilterView::ResponseHeaderModifier(headers) => format!("response headers: {}", headers_text(headers)),
        FilterView::RequestRedirect { location, status } => format!("redirect {status} to {location}"),
        FilterView::UrlRewrite { host, path } => rewrite_text(host.as_ref(), path.as_ref()),
        FilterView::RequestMirror { object: mirror, port, host, share } => {
            let port = port.map_or_default(|port| format!(":{port}"));
            let host = host.as_ref().map_or_default(|host| format!(" as {host}"));
            let rounded_share = (share * 10.0).round() / 10.0;
            format!("mirror {rounded_share}% to {}{port}{host}", object(mirror))
        }
        FilterView::ExternalAuth { object: service, port, path } => {
            let port = port.map_or_default(|port| format!(":{port}"));
            match path {
                Some(path) => format!("external auth: {}{port} must return 200 for {path}", object(service)),
                None => format!("external auth: {}{port} must allow it over gRPC", object(service)),
            }
        }
        FilterView::Cors(cors) => cors_text(cors),
        FilterView::EndpointPicker(picker) => picker_text(picker),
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
        | FilterView::GrpcJsonTranscoder { summary }
        | FilterView::DynamicModule { summary }
        | FilterView::Authorization { summary } => summary.clone(),
        FilterView::Compression { codings, min_length } => {
            format!("compress responses of {min_length} bytes or more with {}", codings.join(", "))
        }
    }
}

fn rewrite_text(host: Option<&Change>, path: Option<&Change>) -> String {
    let mut changes = Vec::new();
    for (part, change) in [("host", host), ("path", path)] {
        if let Some(change) = change {
            changes.push(format!("{part} {} becomes {}", change.before, change.after));
        }
    }
    format!("rewrite: {}", changes.join(", "))
}

fn picker_text(picker: &PickerView) -> String {
    let tls = match picker.tls {
        Some(PickerTls::Plaintext) => " (plaintext)",
        Some(PickerTls::Unverified) => " (TLS, not verified)",
        Some(PickerTls::Verified) => " (TLS)",
        None => "",
    };

    // Completes the sentence below: "if it fails, the proxy chooses" or "if it fails, so does the request".
    let on_failure = if picker.fail_open { "the proxy chooses" } else { "so does the request" };
    let service = object(&picker.object);
    format!(
        "the endpoint picker {service}:{}{tls} chooses the endpoint; if it fails, {on_failure}",
        picker.port
    )
}

fn cors_text(cors: &CorsView) -> String {
    let regexes = cors.allow_origin_regexes.iter().map(|regex| format!("origins that match {regex}"));
    let origins = cors.allow_origins.iter().cloned().chain(regexes).collect::<Vec<_>>().join(", ");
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

/// One phrase for each timeout of the winning rule.
pub(crate) fn timeouts(explanation: &Explanation) -> impl Iterator<Item = String> {
    let mut phrases = Vec::new();
    if let Some(timeouts) = &explanation.timeouts {
        if let Some(time) = &timeouts.request {
            phrases.push(format!("{time} in total"));
        }
        if let Some(time) = &timeouts.backend_request {
            let scope = if timeouts.until_response_head { "for the response headers" } else { "per attempt" };
            phrases.push(format!("{time} {scope}"));
        }
    }
    phrases.into_iter()
}

/// How often a request is retried, and on which conditions.
pub(crate) fn retry(retry: &RetryView) -> String {
    let RetryView { attempts, backoff, .. } = retry;
    if *attempts == 0 {
        return "none".to_owned();
    }

    let codes: Vec<String> = retry.codes.iter().map(u16::to_string).collect();
    let or_statuses = if codes.is_empty() { String::new() } else { format!(" or {}", codes.join(", ")) };
    let resend = retry.resend.as_ref().map_or_default(|resend| format!("; on {resend}"));
    format!(
        "up to {attempts}, on connection failure, refused stream{or_statuses}{resend}; base backoff {backoff}"
    )
}
