//! The table on the dashboard's first page, with one row for each *host*: its health, traffic, protections, certificate
//! and backends.
//!
//! A host is usually a hostname. It can also be "any host" of a Gateway, or a TCP or UDP port. A *protection* is a
//! setting that restricts requests, such as authentication or a rate limit.

use std::cmp::Reverse;

use askama::Template;
use askama::filters::HtmlSafe;
use portcullis_inspect::overview::hosts::{
    HostCertificate, HostFault, HostName, HostProtection, HostSummary, LocalResponse, ProtectionExtent,
    SharedWith,
};
use portcullis_inspect::overview::{BackendShare, Health, Overview};
use portcullis_model::Origin;

use super::PageContext;
use super::route::backend_health;
use crate::components::{HealthBadge, NameLink, is_http_route, readiness};
use crate::figures::percentage;
use crate::format::{counter, relative_time};
use crate::limits::{CELL_ITEMS, PAGE_HOSTS};
use crate::paging::{Excerpt, Pager, paginate};
use crate::parameters::link;
use crate::recent::RouteCounts;

#[derive(Template)]
#[template(path = "components/hosts.html")]
pub(super) struct HostTable<'a> {
    search: &'a str,
    has_traffic: bool,
    rows: Vec<HostRow<'a>>,
    pager: Pager,
}

impl HtmlSafe for HostTable<'_> {}

struct HostRow<'a> {
    name: NameLink,
    /// The protocols and ports.
    listeners: Excerpt<String>,
    /// The host's Gateway. It is shown only for a host without a name, which nothing else would identify.
    gateway: Option<NameLink>,
    badge: HealthBadge,
    /// What is wrong with the host, with a link to the problem.
    fault: Option<NameLink>,
    traffic: HostTraffic,
    /// Each category of protection. If it covers only part of the host, it comes with words such as `except /api`.
    /// `None` if the host has nothing to protect.
    protections: Option<Vec<(&'a str, Option<String>)>>,
    certificate: CertificateCell,
    /// The responses that the gateway gives itself instead of forwarding, such as redirects.
    responses: Excerpt<String>,
    backends: Excerpt<BackendLine>,
}

/// The traffic cell of a host.
enum HostTraffic {
    /// A note on why there are no figures.
    Note(&'static str),
    Lines(Vec<TrafficLine>),
}

/// A number of requests, and the percentages of them that got a 4xx response (`rejections`) or failed (`errors`).
struct TrafficLine {
    requests: String,
    rejections: Option<String>,
    errors: Option<String>,
    /// If these requests may have been for other hosts too, those hosts in words. `None` if they are all this host's.
    shared_with: Option<String>,
}

struct CertificateCell {
    text: NameLink,
    /// The CSS class.
    class: &'static str,
}

struct BackendLine {
    badge: HealthBadge,
    name: NameLink,
    detail: Option<String>,
}

impl<'a> HostTable<'a> {
    /// The table with the current page of the `hosts` that match the search.
    pub(super) fn new(context: &PageContext<'a>, mut hosts: Vec<HostSummary<'a>>) -> HostTable<'a> {
        let search = context.parameters.search();
        hosts.retain(|host| search.matches(|| search_texts(context.overview, host)));
        let (hosts, pager) = paginate(hosts, PAGE_HOSTS, context.parameters);
        HostTable {
            search: context.parameters.get("q"),
            has_traffic: context.traffic.is_some(),
            rows: hosts.iter().map(|host| row(context, host)).collect(),
            pager,
        }
    }
}

/// The value by which a URL's parameter `host` names a host.
pub(super) fn host_id(name: &HostName) -> String {
    match name {
        HostName::Name(name) => name.clone(),
        HostName::Any(gateway) => format!("* of {gateway}"),
        HostName::Port { gateway, transport, port } => format!("{transport} port {port} of {gateway}"),
    }
}

/// The name under which a host is shown.
fn host_text(overview: &Overview, name: &HostName) -> String {
    match name {
        HostName::Name(name) => name.clone(),
        HostName::Any(_) => "any host".to_owned(),
        HostName::Port { transport, port, .. } => {
            let port = overview.client_port(*port).unwrap_or(*port);
            format!("{} port {port}", transport.to_string().to_uppercase())
        }
    }
}

/// The texts in which a search looks for a host: its name, health, backends and protections.
fn search_texts(overview: &Overview, host: &HostSummary<'_>) -> Vec<String> {
    let mut texts = vec![host_text(overview, host.name), HealthBadge::icon(host.health()).name.to_owned()];
    for share in host.backends() {
        texts.push(share.backend.to_string());
        texts.extend(host.address(&share.backend).map(str::to_owned));
    }
    let protections = host.protections().unwrap_or_default();
    texts.extend(protections.iter().map(|protection| protection.category.to_string()));
    texts
}

fn row<'a>(context: &PageContext<'a>, host: &HostSummary<'a>) -> HostRow<'a> {
    let overview = context.overview;
    let href = link("/ui/routes", [("host", host_id(host.name).as_str())]);
    let gateway = match host.name {
        HostName::Name(_) => None,
        HostName::Any(gateway) | HostName::Port { gateway, .. } => Some(NameLink::gateway(gateway)),
    };

    let mut backends = host.backends();
    backends.sort_by_key(|share| Reverse(backend_health(overview, share)));
    let responses = responses(host, !backends.is_empty());

    HostRow {
        name: NameLink { text: host_text(overview, host.name), href: Some(href) },
        listeners: Excerpt::new(listeners(overview, host).into_iter(), CELL_ITEMS),
        gateway,
        badge: HealthBadge::labelled(host.health()),
        fault: host.fault.as_ref().map(fault_link),
        traffic: traffic(context, host),
        protections: host.protections().map(|protections| protections.iter().map(protection).collect()),
        certificate: certificate(overview, host),
        responses: Excerpt::new(responses.into_iter(), CELL_ITEMS),
        backends: Excerpt::new(backends.into_iter().map(|share| backend(overview, host, share)), CELL_ITEMS),
    }
}

/// The protocol and port of each listener of a host, such as `HTTPS :443`. Empty for a host that is named by its port.
fn listeners(overview: &Overview, host: &HostSummary<'_>) -> Vec<String> {
    if matches!(host.name, HostName::Port { .. }) {
        return Vec::new();
    }
    let mut ports: Vec<(u16, &str)> =
        host.listeners().iter().map(|listener| (listener.port, listener.protocol.as_str())).collect();
    ports.sort_unstable();
    ports.dedup();

    let text = |(port, protocol): (u16, &str)| {
        // HTTP/3 is an extension protocol, whose name has the form `domain/name`. Show only the name.
        let protocol = protocol.rsplit('/').next().unwrap_or(protocol).to_uppercase();
        format!("{protocol} :{}", overview.client_port(port).unwrap_or(port))
    };
    ports.into_iter().map(text).collect()
}

/// The summary of a host's fault, which links to its problem if it has one.
fn fault_link(fault: &HostFault<'_>) -> NameLink {
    let href = fault.problem.map(|problem| {
        let object = problem.object.as_ref().map_or_default(ToString::to_string);
        link("/ui/problems", [("q", format!("{} {object}", problem.code).trim_end())])
    });
    NameLink { text: fault.summary.to_owned(), href }
}

/// The traffic of a host within the charts' period.
///
/// The proxies count requests by route and backend, not by host. If a route serves several hosts, its requests cannot
/// be divided among them. So such requests get a separate line, which says that they are shared.
fn traffic(context: &PageContext<'_>, host: &HostSummary<'_>) -> HostTraffic {
    let all_routes = host.routes();
    let routes: Vec<&Origin> = all_routes.iter().copied().filter(|route| is_http_route(route)).collect();
    if all_routes.is_empty() || context.period.is_empty() {
        return HostTraffic::Note("–");
    }
    if routes.is_empty() || !context.has_route_traffic() {
        return HostTraffic::Note("not counted");
    }

    let mut exclusive = RouteCounts::default();
    let mut shared = RouteCounts::default();
    let mut sharing_hosts = SharedWith::Nobody;
    for route in routes {
        for (backend, counts) in context.period.route(route) {
            match host.shared_with(route, backend.as_ref()) {
                // The route does not send this host's requests to this backend.
                None => {}
                Some(SharedWith::Nobody) => exclusive.add(counts),
                Some(hosts) => {
                    shared.add(counts);
                    sharing_hosts = sharing_hosts.union(hosts);
                }
            }
        }
    }

    let mut lines = Vec::new();
    if exclusive.requests > 0 {
        lines.push(TrafficLine::new(exclusive, None));
    }
    if shared.requests > 0 {
        let other_hosts = match sharing_hosts {
            SharedWith::One(name @ HostName::Name(_)) => host_text(context.overview, name),
            SharedWith::Nobody | SharedWith::One(_) | SharedWith::Several => "other hosts".to_owned(),
        };
        lines.push(TrafficLine::new(shared, Some(other_hosts)));
    }
    if !lines.is_empty() {
        return HostTraffic::Lines(lines);
    }

    // No requests were counted. But some may have been missed, if the limit on metric series was reached or a proxy
    // could not be read.
    let has_overflow = context.traffic.as_ref().is_some_and(|traffic| traffic.has_overflow);
    let has_unread_proxies =
        context.overview.traffic_coverage().is_some_and(|coverage| !coverage.unread.is_empty());
    HostTraffic::Note(if has_overflow || has_unread_proxies { "none counted" } else { "no requests" })
}

impl TrafficLine {
    fn new(
        RouteCounts { requests, rejections, errors }: RouteCounts,
        shared_with: Option<String>,
    ) -> TrafficLine {
        TrafficLine {
            requests: format!("{} request{}", counter(requests), if requests == 1 { "" } else { "s" }),
            rejections: (rejections > 0).then(|| percentage(rejections, requests)),
            errors: (errors > 0).then(|| percentage(errors, requests)),
            shared_with,
        }
    }
}

/// The category of a protection, and in words the part of the host that it covers. The words are `None` if it covers
/// the whole host.
fn protection(protection: &HostProtection) -> (&'static str, Option<String>) {
    let extent = match &protection.extent {
        ProtectionExtent::Whole => None,
        ProtectionExtent::Except(paths) => Some(format!("except {}", paths.join(", "))),
        ProtectionExtent::Only(paths) => Some(format!("only {}", paths.join(", "))),
        ProtectionExtent::Part => Some("in part".to_owned()),
    };
    (protection.category.as_str(), extent)
}

/// The cell that says when a host's certificate expires, or why it has none.
fn certificate(overview: &Overview, host: &HostSummary<'_>) -> CertificateCell {
    let cell = |text: &str, object: Option<&Origin>, class| {
        let href = object.map(|object| link("/ui/certificates", [("q", object.to_string().as_str())]));
        CertificateCell { text: NameLink { text: text.to_owned(), href }, class }
    };
    let is_served =
        !host.listeners().is_empty() && host.listeners().iter().all(|listener| listener.is_served);

    match host.certificate() {
        // "no TLS" would be misleading for a host that is not served at all, or for a TCP or UDP port.
        HostCertificate::Plaintext if !is_served || matches!(host.name, HostName::Port { .. }) => {
            cell("–", None, "muted")
        }
        HostCertificate::Plaintext => cell("no TLS", None, "muted"),
        HostCertificate::Passthrough => cell("TLS passthrough", None, "muted"),
        HostCertificate::Missing => cell("missing", None, "failing"),
        HostCertificate::OtherName(object) => cell("for another name", Some(object), "degraded"),
        HostCertificate::Served { object, not_after, health } => {
            let remaining = not_after.as_second().saturating_sub(overview.taken_at.as_second());
            let verb = if remaining > 0 { "expires" } else { "expired" };
            let class = if *health == Health::Healthy { "" } else { HealthBadge::icon(*health).name };
            cell(&format!("{verb} {}", relative_time(remaining)), Some(object), class)
        }
    }
}

/// The responses that the gateway itself gives for a host, in words. To keep the table short, a host with backends shows
/// only aborts, and a redirect to HTTPS is shown only if it is the host's only response.
fn responses(host: &HostSummary<'_>, has_backends: bool) -> Vec<String> {
    let mut responses = host.local_responses();
    if has_backends {
        // The backends already say where requests go. Only an abort (fault injection) is shown too, since the backends
        // then get nothing.
        responses.retain(|response| matches!(response, LocalResponse::Abort(_)));
    } else if responses.len() > 1 {
        // Nearly every host redirects to HTTPS, so that is shown only if the host does nothing else.
        responses.remove(&LocalResponse::RedirectToHttps);
    } else if responses.is_empty() {
        let is_served = host.listeners().iter().any(|listener| listener.is_served);
        return vec![if is_served { "no routes" } else { "not served" }.to_owned()];
    }

    let text = |response: &LocalResponse| match response {
        LocalResponse::Abort(status) | LocalResponse::Status(status) => format!("responds with {status}"),
        LocalResponse::RedirectToHost(host) => format!("redirects to {host}"),
        LocalResponse::Redirect => "redirects".to_owned(),
        LocalResponse::RedirectToHttps => "redirects to HTTPS".to_owned(),
    };
    responses.into_iter().map(text).collect()
}

/// The line for one backend of a host. It shows the backend's address if the host's summary has one. Otherwise it shows
/// the backend's name, and how many of its endpoints are ready.
fn backend(overview: &Overview, host: &HostSummary<'_>, share: &BackendShare) -> BackendLine {
    let mut name = NameLink::backend(overview, &share.backend);
    let mut detail = None;
    if let Some(address) = host.address(&share.backend) {
        address.clone_into(&mut name.text);
    } else {
        detail = overview.backend(&share.backend).map(readiness);
    }
    BackendLine { badge: HealthBadge::icon(backend_health(overview, share)), name, detail }
}
