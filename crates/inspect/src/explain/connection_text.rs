//! Renders the output of `portcullis explain` for a TCP or TLS connection, or a UDP datagram, as text.

use super::text::{Page, endpoint_note, write_tls_rows};
use crate::effective_policies::PolicyView;
use crate::render::Paint;
use crate::trace::Outcome;
use crate::trace::l4::{BackendView, Explanation, TlsMode};
use crate::trace::words::{bypass, object};

/// Renders an explanation as lines of text.
pub(super) fn text(explanation: &Explanation, paint: Paint) -> String {
    let mut page = Page::new(paint);
    let connection = &explanation.connection;
    page.title(&format!("{}://{}:{}", connection.scheme, connection.host, connection.port));

    let message = explanation.message.as_deref().unwrap_or_default();
    let summary = match (explanation.outcome, explanation.reason) {
        (Outcome::Forward, _) => paint.good(forwarding_summary(explanation)),
        (Outcome::Bypass, _) => paint.warning(bypass(message)),
        (_, Some(reason)) => paint.error(format!("not forwarded ({reason}): {message}")),
        (_, None) => paint.warning(message.to_owned()),
    };
    page.painted_row("result", &summary);

    if let Some(handshake) = &explanation.tls {
        write_tls_rows(handshake, &mut page);
    }
    match &explanation.mesh {
        Some(mesh) => page.list("mesh", mesh.lines()),
        None => page.listener(
            explanation.listener.as_ref(),
            explanation.gateway.as_ref(),
            &explanation.rival_listeners,
        ),
    }

    if let Some(route) = &explanation.route {
        page.row("route", &object(route));
    }
    page.list("policies", explanation.policies.iter().flat_map(PolicyView::lines));
    if let Some(summary) = &explanation.authorization {
        page.row("clients", summary);
    }
    page.list("backends", explanation.backends.iter().flat_map(backend_lines));

    let losers = explanation.losers.iter().map(|loser| format!("{}: {}", object(&loser.route), loser.detail));
    page.list("not chosen", losers);
    page.list("not served", explanation.not_served.iter().map(ToString::to_string));
    page.text
}

fn forwarding_summary(explanation: &Explanation) -> String {
    match (explanation.connection.scheme, explanation.tls_mode) {
        ("udp", _) => "forwarded to an endpoint, as are this client's later datagrams".to_owned(),
        (_, Some(TlsMode::Terminate)) => {
            "TLS is terminated, and the stream forwarded to an endpoint".to_owned()
        }
        _ => "forwarded unchanged to an endpoint".to_owned(),
    }
}

/// A line for the backend, one for each endpoint, and one for why it fails, if it does.
fn backend_lines(backend: &BackendView) -> Vec<String> {
    let port = backend.port.map_or_default(|port| format!(":{port}"));

    // The share is a percentage. Round it to one decimal place.
    let percent = (backend.share * 10.0).round() / 10.0;
    let share = if backend.fallback { "fallback".to_owned() } else { format!("{percent}%") };
    let mut lines = vec![format!("{share} {}{port}", object(&backend.object))];

    for endpoint in &backend.endpoints {
        lines.push(format!("  {} {}{}", endpoint.address, endpoint.state, endpoint_note(endpoint)));
    }
    if let (Some(reason), Some(message)) = (backend.reason, &backend.message) {
        lines.push(format!("  not forwarded ({reason}): {message}"));
    } else if let Some(message) = &backend.message {
        lines.push(format!("  {message}"));
    }
    lines
}
