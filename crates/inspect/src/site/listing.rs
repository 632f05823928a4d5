//! Describes the sites of a folder and their settings, for `portcullis site list`. A *site* is a Gateway with its routes
//! and policies.
//!
//! Each setting is one *row* of the output, named after the option of `portcullis site` that sets it. The rows are read
//! back from the manifests, which users may also edit by hand. If a policy does something that no option describes, a
//! "see also" row points to that policy.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;

use portcullis_api::http_route::{ERROR_PAGES_ANNOTATION, MAX_BODY_SIZE_ANNOTATION};
use portcullis_controller_core::FatalError;
use portcullis_telemetry::escape;
use serde_json::Value;

use super::access_rules::{AccessRules, joined};
use super::fields::{Fields, annotation};
use super::folder::Folder;
use super::listener_certificate::{DNS_PROVIDER, WILDCARD};
use super::logins::{IdTokenCheck, Login};
use super::manifest::{GATEWAY, Manifest, RULES, SECURITY_POLICY, TRAFFIC_POLICY};
use super::path_policies::has_further_settings;
use super::path_settings::{PathAccess, PathSettings};
use super::requirement::Requirement;
use super::rules::{BACKENDS, only_prefix};
use super::scope::{Scope, hosts};
use super::settings::ByteSize;
use super::traffic::{COMPRESSOR, HEALTH_CHECK, TIMEOUT, own_rate_limit};
use super::verification::{Gap, Served};
use super::{
    access, aliases, applications, backends, certificate_change, headers, maintenance, passwords, path_rules,
    redirect, trusted_proxies, users, www,
};
use crate::render::Paint;

/// The name of an option, and its value.
pub(super) type Row = (&'static str, String);

/// Lists the sites of the folder `root`, with a line for each setting, under the name of its option.
///
/// # Errors
/// If the folder has an invalid file, or no site.
pub fn list(root: &Path, paint: Paint) -> Result<String, FatalError> {
    let mut folder = Folder::read(root)?;
    let gateways: Vec<Manifest> =
        folder.manifests_of_kind(GATEWAY).filter(|gateway| !hosts(gateway).is_empty()).cloned().collect();
    if gateways.is_empty() {
        let add_command = folder.command("add HOST --to PORT");
        return Err(FatalError::new(format!("the folder {} has no site", root.display()))
            .hint(format!("name another with --dir, or add one: {add_command}")));
    }

    let served = Served::resolve(&folder);
    let mut text = String::new();
    if let Some(networks) = trusted_proxies::describe(&folder) {
        let _ = writeln!(text, "{}  {}", paint.strong("trusted-proxies"), escape::line(&networks));
    }

    for gateway in gateways {
        let site = Scope::new(&mut folder, gateway);
        let file = site.gateway().file.display().to_string();
        let names = hosts(site.gateway()).join(", ");
        let _ = writeln!(text, "{}  {}", paint.strong(names), paint.faint(escape::line(&file)));
        for (option, value) in [rows(&site), port_rows(&site), warning_rows(&site, &served)].concat() {
            let _ = writeln!(text, "  {option:<12}  {}", escape::line(&value));
        }
    }
    Ok(text)
}

/// The rows of a site's settings, without `port_rows` and `warning_rows`.
pub(super) fn rows(site: &Scope<'_>) -> Vec<Row> {
    [route_rows(site), certificate_rows(site), access_rows(site), header_rows(site), traffic_rows(site)]
        .concat()
}

/// The rows for DNS-01 and for a shared wildcard certificate.
fn certificate_rows(site: &Scope<'_>) -> Vec<Row> {
    let Some(certificate) = certificate_change::current(site) else { return Vec::new() };
    let mut options = certificate.acme_options();

    let mut rows = Vec::new();
    if let Some(provider) = options.remove(DNS_PROVIDER) {
        rows.push(("acme-dns", provider));
    }
    if let Some(wildcard) = options.remove(WILDCARD) {
        rows.push(("wildcard", wildcard));
    } else if certificate.is_shared() {
        let secret =
            certificate.only_secret().and_then(|reference| reference.text("/name")).unwrap_or_default();
        rows.push(("wildcard", format!("in the Secret {secret}")));
    }
    rows
}

/// A row for each response header that is set or removed. Values that may be credentials are hidden.
fn header_rows(site: &Scope<'_>) -> Vec<Row> {
    let modifier = headers::site_modifier(site);
    let mut rows = Vec::new();
    for header in modifier.items("/set") {
        if let (Some(name), Some(value)) = (header.text("/name"), header.text("/value")) {
            rows.push(("header", format!("{name}: {}", crate::credentials::shown(name, value))));
        }
    }
    for name in modifier.items("/remove").iter().filter_map(Value::as_str) {
        rows.push(("header", format!("{name} is removed")));
    }
    rows
}

/// The row for single sign-on or forward authentication with these `settings`.
fn login_row(site: &Scope<'_>, login: Login, settings: &Value) -> Row {
    let text = |pointer| settings.text(pointer).unwrap_or_default();
    if login == Login::Oidc {
        return ("oidc", format!("{} as {}", text("/provider/issuer"), text("/clientID")));
    }

    // Rebuild the URL of the authorization service, as `--forward-auth` takes it. A final `*` means that the request's
    // path is appended.
    let mut value = backends::addresses(site.folder, &site.id, settings.at("/http/backendRefs/0")).join(",");
    value += &match settings.text("/http/pathOverride") {
        Some(target) => crate::credentials::shown_url(target),
        None => format!("{}*", settings.text("/http/path").unwrap_or("/")),
    };
    let identity_headers: Vec<&str> =
        settings.items("/http/headersToBackend").iter().filter_map(Value::as_str).collect();
    if !identity_headers.is_empty() {
        value = format!("{value}, which sets {}", identity_headers.join(", "));
    }
    if *settings.at("/failOpen") == true {
        value.push_str(", with failOpen");
    }
    ("forward-auth", value)
}

/// The rows that say where requests go: the redirect, the applications, and the site's other hostnames.
fn route_rows(site: &Scope<'_>) -> Vec<Row> {
    let mut rows = Vec::new();
    if let Some(url) = redirect::url(site) {
        rows.push(("redirect-to", url));
    }

    for route in site.serving_routes() {
        for rule in route.value.items(RULES) {
            let Some(path) = only_prefix(rule) else { continue };
            let Some(application) = describe_backends(site, &route, rule) else { continue };
            if path.is_root() {
                rows.push(("to", application));
                continue;
            }

            rows.push(("path", format!("{path}={application}")));
            if applications::strip_filter(site, &path).is_some() {
                rows.push(("strip-prefix", path.to_string()));
            }
        }
    }
    rows.extend(aliases::names(site).into_iter().map(|name| ("alias", name)));
    if www::route(site).is_some() {
        rows.push(("www", format!("redirects to {}", site.host)));
    }
    rows
}

/// The addresses of a rule's backends, and how the first one's certificate is verified. `None` if neither is known.
fn describe_backends(site: &Scope<'_>, route: &Manifest, rule: &Value) -> Option<String> {
    let references = rule.items(BACKENDS);
    let mut parts = Vec::new();
    for reference in references {
        parts.extend(backends::addresses(site.folder, &route.id, reference));
    }
    if let Some(first) = references.first()
        && let Some(verification) = backends::verification(site.folder, &route.id, first)
    {
        parts.push(verification);
    }

    if parts.is_empty() { None } else { Some(parts.join(", ")) }
}

/// The rows that say who gets in: passwords, allow lists and logins. They are sorted, and none is repeated.
fn access_rows(site: &Scope<'_>) -> Vec<Row> {
    let mut rows = BTreeSet::new();
    for (path, policy) in passwords::policies(site) {
        let names = users::names(site.folder, &passwords::users_secret(&policy));
        rows.insert(("password", format!("{path} for {}", names.join(", "))));
    }

    let rules = access::own_rules(site);
    for (option, value) in [
        ("allow", joined(&rules.networks)),
        ("oidc-allow", joined(&rules.users)),
        ("no-login-from", joined(&access::no_login_networks(site))),
    ] {
        if !value.is_empty() {
            rows.insert((option, value));
        }
    }

    let paths = PathSettings::read(site);
    for (path, networks) in &paths.allow_lists {
        rows.insert(("allow", format!("{path}={}", joined(networks))));
    }
    rows.extend(paths.no_login.iter().map(|path| ("no-login", path.to_string())));

    for policy in site.gateway_policies(SECURITY_POLICY).iter().chain(&site.route_policies(SECURITY_POLICY)) {
        for login in Login::ALL {
            if let Some(settings) = login.own_settings(policy) {
                rows.insert(login_row(site, login, settings));
            }
        }
        if !is_listed_in_full(site, policy) {
            rows.insert(("see also", policy.to_string()));
        }
    }
    rows.into_iter().collect()
}

/// Whether the rows show all that a SecurityPolicy does. If not, the policy gets a "see also" row.
fn is_listed_in_full(site: &Scope<'_>, policy: &Manifest) -> bool {
    // The policy of a single path.
    if let Some(access) = PathAccess::read(policy) {
        return !has_further_settings(policy, &access);
    }

    let has_own_rules = policy.has_target(&site.id) && AccessRules::read(policy).is_some();
    let is_listed = |field: &str| match field {
        "authorization" => has_own_rules,
        "jwt" => IdTokenCheck::read(policy) != IdTokenCheck::Off,
        "basicAuth" => passwords::path_of(policy).is_some(),
        _ => Login::ALL.iter().any(|login| login.field() == field && login.own_settings(policy).is_some()),
    };

    // A policy without any settings shows in no other row, so it gets a "see also" row too.
    policy.settings().next().is_some() && policy.settings().all(is_listed)
}

/// A row for each port other than the site's first HTTP port and its first HTTPS port, with the addresses that its routes
/// lead to. The listeners of such ports were added by hand.
fn port_rows(site: &Scope<'_>) -> Vec<Row> {
    let first_port = |protocol: &str| {
        let first = site.listeners().iter().find(|listener| listener.text("/protocol") == Some(protocol));
        first.map(|listener| listener.at("/port"))
    };

    let mut rows = Vec::new();
    for listener in site.listeners() {
        let protocol = listener.text("/protocol").unwrap_or_default();
        let port = listener.at("/port");

        // These are the ports that the site was generated with.
        if ["HTTP", "HTTPS"].contains(&protocol) && first_port(protocol) == Some(port) {
            continue;
        }

        let mut addresses = BTreeSet::new();
        for route in site
            .routes()
            .filter(|route| site.attaches(route, listener) && protocol_accepts_route(route, protocol))
        {
            for backend in route.value.items(RULES).iter().flat_map(|rule| rule.items(BACKENDS)) {
                addresses.extend(backends::addresses(site.folder, &route.id, backend));
            }
        }
        let mut value = format!("{port} {protocol}");
        if !addresses.is_empty() {
            value = format!("{value} to {}", joined(&Vec::from_iter(addresses)));
        }
        let row = ("port", value);
        if !rows.contains(&row) {
            rows.push(row);
        }
    }
    rows
}

/// Whether a listener of this protocol takes routes of this kind.
fn protocol_accepts_route(route: &Manifest, protocol: &str) -> bool {
    match route.id.kind.as_str() {
        "TCPRoute" => ["TCP", "TLS"].contains(&protocol),
        "UDPRoute" => protocol == "UDP",
        "TLSRoute" => protocol == "TLS",
        _ => !["TCP", "UDP", "TLS"].contains(&protocol),
    }
}

/// The rows for compression, limits, timeouts, health checks, maintenance and error pages.
fn traffic_rows(site: &Scope<'_>) -> Vec<Row> {
    let mut rows = Vec::new();
    for policy in site.gateway_policies(TRAFFIC_POLICY) {
        rows.extend(traffic_policy_rows(&policy));
    }

    if let Some((option, quantity)) = annotation_row(site, "upload-limit", MAX_BODY_SIZE_ANNOTATION) {
        rows.push((option, ByteSize::as_option(quantity)));
    }
    if let Some(row) = annotation_row(site, "error-pages", ERROR_PAGES_ANNOTATION) {
        rows.push(row);
    }

    // No option writes a BackendTrafficPolicy for a route, so each of these was written by hand.
    rows.extend(site.route_policies(TRAFFIC_POLICY).iter().map(|policy| ("see also", policy.to_string())));
    rows
}

/// The rows for one BackendTrafficPolicy of the site's Gateway.
fn traffic_policy_rows(policy: &Manifest) -> Vec<Row> {
    let rate_limit = own_rate_limit(policy);
    let health_check = policy.value.at(HEALTH_CHECK);
    let is_in_maintenance = maintenance::page_of(policy).is_some();

    let mut rows = Vec::new();
    if policy.value.has(COMPRESSOR) {
        rows.push(("compress", "on".to_owned()));
    }
    if let Some(limit) = rate_limit {
        rows.push(("rate-limit", format!("{}/{}", limit.requests, limit.unit.to_ascii_lowercase())));
    }
    if let Some(timeout) = policy.value.text(TIMEOUT) {
        rows.push(("timeout", timeout.to_owned()));
    }
    if let Some(path_or_type) = health_check.text("/http/path").or(health_check.text("/type")) {
        rows.push(("health-check", path_or_type.to_owned()));
    }
    if is_in_maintenance {
        rows.push(("maintenance", "every request gets 503".to_owned()));
    }

    let is_listed_in_full = policy.settings().all(|field| match field {
        "compressor" | "retry" => true,
        "rateLimit" => rate_limit.is_some(),
        "healthCheck" => !health_check.is_null(),
        "faultInjection" | "responseOverride" => is_in_maintenance,
        _ => false,
    });
    if !is_listed_in_full {
        rows.push(("see also", policy.to_string()));
    }
    rows
}

/// The allow lists, passwords, logins and rate limits that the rows show for a site, in a form that can be checked
/// against what is actually served.
fn listed_protections(site: &Scope<'_>) -> Vec<Requirement> {
    let mut requirements = Requirement::allow_lists(site);
    requirements.extend(Requirement::users(site));

    let passwords: BTreeMap<_, _> = passwords::policies(site).into_iter().collect();
    requirements.extend(passwords.into_iter().map(|(path, policy)| Requirement::password(path, &policy)));

    for login in Login::ALL {
        if let Ok(Some(settings)) = login.current(site) {
            requirements.push(Requirement::login(login, &settings));
        }
    }

    let traffic_policies = site.gateway_policies(TRAFFIC_POLICY);
    requirements.extend(traffic_policies.iter().filter_map(own_rate_limit).map(Requirement::rate_limit));
    requirements
}

/// The site's warnings. They mostly point out edits by hand that make the other rows misleading.
fn warning_rows(site: &Scope<'_>, served: &Served) -> Vec<Row> {
    // A path's password or allow list is enforced on generated copies of route rules. Warn if a copy no longer matches
    // its original.
    let mut warnings = path_rules::differing_copies(site, &PathSettings::read(site));

    // Warn if some requests escape a protection that the rows show.
    for requirement in listed_protections(site) {
        if let Some(Gap { url, route }) = served.gap(site, &requirement) {
            warnings.push(format!("{} does not cover {url}, which {route} serves", requirement.name));
        }
    }

    let mut proxy_gaps = trusted_proxies::gaps(site.folder, served.configuration.model()).into_iter();
    if let Some((_, warning)) = proxy_gaps.find(|(listener, _)| *listener.id.gateway.name == site.id.name) {
        warnings.push(warning);
    }
    warnings.extend(served.gateway_warnings(site));
    warnings.extend(served.bypasses_of(site));
    warnings.into_iter().map(|warning| ("warning", warning)).collect()
}

/// The row for the annotation `name` of the site's routes. It shows a single value if all routes agree, and otherwise the
/// value of each route.
///
/// `None` if no route has the annotation.
fn annotation_row(site: &Scope<'_>, option: &'static str, name: &str) -> Option<Row> {
    let routes: Vec<Manifest> = site.serving_routes().into_iter().filter(Manifest::serves).collect();
    let value = |route: &Manifest| route.value.text(&annotation(name)).map(str::to_owned);
    let first_value = routes.iter().find_map(value)?;
    if routes.iter().all(|route| value(route).as_ref() == Some(&first_value)) {
        return Some((option, first_value));
    }

    let per_route = routes
        .iter()
        .map(|route| format!("{} on {}", value(route).as_deref().unwrap_or("none"), route.id.name));
    Some((option, per_route.collect::<Vec<_>>().join(", ")))
}
