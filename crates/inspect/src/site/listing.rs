//! The sites of a folder and their settings, as text.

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

/// Each site with a line for each setting, named as its option is.
///
/// # Errors
/// If the folder has an invalid file, or no site.
pub fn list(root: &Path, paint: Paint) -> Result<String, FatalError> {
    let mut folder = Folder::read(root)?;
    let gateways: Vec<Manifest> =
        folder.manifests_of_kind(GATEWAY).filter(|it| !hosts(it).is_empty()).cloned().collect();
    if gateways.is_empty() {
        let add = folder.command("add HOST --to PORT");
        return Err(FatalError::new(format!("the folder {} has no site", root.display()))
            .hint(format!("name another with --dir, or add one: {add}")));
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

/// A site's settings.
pub(super) fn rows(site: &Scope<'_>) -> Vec<Row> {
    [route_rows(site), certificate_rows(site), access_rows(site), header_rows(site), traffic_rows(site)]
        .concat()
}

fn certificate_rows(site: &Scope<'_>) -> Vec<Row> {
    let Some(certificate) = certificate_change::current(site) else { return Vec::new() };
    let mut options = certificate.acme_options();
    let mut rows = Vec::from_iter(options.remove(DNS_PROVIDER).map(|provider| ("acme-dns", provider)));
    if certificate.is_shared() {
        let secret =
            certificate.only_secret().and_then(|reference| reference.text("/name")).unwrap_or_default();
        rows.push((
            "wildcard",
            options.remove(WILDCARD).unwrap_or_else(|| format!("in the Secret {secret}")),
        ));
    }
    rows
}

fn header_rows(site: &Scope<'_>) -> Vec<Row> {
    let modifier = headers::site_modifier(site);
    let set = modifier.items("/set").iter().filter_map(|header| {
        let name = header.text("/name")?;
        Some(format!("{name}: {}", crate::credentials::shown(name, header.text("/value")?)))
    });
    let removed =
        modifier.items("/remove").iter().filter_map(Value::as_str).map(|name| format!("{name} is removed"));
    set.chain(removed).map(|text| ("header", text)).collect()
}

fn login_row(site: &Scope<'_>, login: Login, settings: &Value) -> Row {
    let text = |pointer| settings.text(pointer).unwrap_or_default();
    if login == Login::Oidc {
        return ("oidc", format!("{} as {}", text("/provider/issuer"), text("/clientID")));
    }
    let mut value = backends::addresses(site.folder, &site.id, settings.at("/http/backendRefs/0")).join(",");
    value += &settings.text("/http/pathOverride").map_or_else(
        || format!("{}*", settings.text("/http/path").unwrap_or("/")),
        crate::credentials::shown_url,
    );
    let names: Vec<&str> =
        settings.items("/http/headersToBackend").iter().filter_map(Value::as_str).collect();
    if !names.is_empty() {
        value = format!("{value}, which sets {}", names.join(", "));
    }
    if *settings.at("/failOpen") == true {
        value.push_str(", with failOpen");
    }
    ("forward-auth", value)
}

fn route_rows(site: &Scope<'_>) -> Vec<Row> {
    let mut rows = Vec::new();
    for route in site.serving_routes() {
        for rule in route.value.items(RULES) {
            let backends = rule.items(BACKENDS).iter();
            let mut addresses: Vec<String> =
                backends.flat_map(|backend| backends::addresses(site.folder, &route.id, backend)).collect();
            addresses.extend(
                rule.items(BACKENDS)
                    .first()
                    .and_then(|first| backends::verification(site.folder, &route.id, first)),
            );
            match only_prefix(rule).filter(|_| !addresses.is_empty()) {
                Some(path) if path.is_root() => rows.push(("to", addresses.join(", "))),
                Some(path) => {
                    rows.push(("path", format!("{path}={}", addresses.join(", "))));
                    if applications::strip_filter(site, &path).is_some() {
                        rows.push(("strip-prefix", path.to_string()));
                    }
                }
                None => {}
            }
        }
    }
    if let Some(url) = redirect::url(site) {
        rows.insert(0, ("redirect-to", url));
    }
    rows.extend(aliases::names(site).into_iter().map(|name| ("alias", name)));
    if www::route(site).is_some() {
        rows.push(("www", format!("redirects to {}", site.host)));
    }
    rows
}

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
            rows.extend(login.own_settings(policy).map(|settings| login_row(site, login, settings)));
        }
        if !is_listed_in_full(site, policy) {
            rows.insert(("see also", policy.to_string()));
        }
    }
    rows.into_iter().collect()
}

/// Whether the rows show all that a SecurityPolicy does.
fn is_listed_in_full(site: &Scope<'_>, policy: &Manifest) -> bool {
    if let Some(access) = PathAccess::read(policy) {
        return !has_further_settings(policy, &access);
    }

    let rules = AccessRules::read(policy).filter(|_| policy.has_target(&site.id));
    let is_listed = |field: &str| match field {
        "authorization" => rules.is_some(),
        "jwt" => IdTokenCheck::read(policy) != IdTokenCheck::Off,
        "basicAuth" => passwords::path_of(policy).is_some(),
        _ => Login::ALL.iter().any(|login| login.field() == field && login.own_settings(policy).is_some()),
    };
    policy.settings().next().is_some() && policy.settings().all(is_listed)
}

/// The listeners that the user has added on further ports, with where they lead.
fn port_rows(site: &Scope<'_>) -> Vec<Row> {
    let first_port = |protocol: &str| {
        let first = site.listeners().iter().find(|listener| listener.text("/protocol") == Some(protocol));
        first.map(|listener| listener.at("/port"))
    };

    let mut rows = Vec::new();
    for listener in site.listeners() {
        let protocol = listener.text("/protocol").unwrap_or_default();
        let port = listener.at("/port");
        if ["HTTP", "HTTPS"].contains(&protocol) && first_port(protocol) == Some(port) {
            continue;
        }

        let mut addresses = BTreeSet::new();
        for route in site.routes().filter(|route| site.attaches(route, listener) && fits(route, protocol)) {
            for backend in route.value.items(RULES).iter().flat_map(|rule| rule.items(BACKENDS)) {
                addresses.extend(backends::addresses(site.folder, &route.id, backend));
            }
        }
        let mut value = format!("{port} {protocol}");
        if !addresses.is_empty() {
            value = format!("{value} to {}", joined(&Vec::from_iter(addresses)));
        }
        if !rows.contains(&("port", value.clone())) {
            rows.push(("port", value));
        }
    }
    rows
}

/// Whether a listener of this protocol takes routes of this kind.
fn fits(route: &Manifest, protocol: &str) -> bool {
    match route.id.kind.as_str() {
        "TCPRoute" => ["TCP", "TLS"].contains(&protocol),
        "UDPRoute" => protocol == "UDP",
        "TLSRoute" => protocol == "TLS",
        _ => !["TCP", "UDP", "TLS"].contains(&protocol),
    }
}

fn traffic_rows(site: &Scope<'_>) -> Vec<Row> {
    let mut rows = Vec::new();
    for policy in site.gateway_policies(TRAFFIC_POLICY) {
        let limit = own_rate_limit(&policy);
        if policy.value.has(COMPRESSOR) {
            rows.push(("compress", "on".to_owned()));
        }
        rows.extend(
            limit.map(|it| ("rate-limit", format!("{}/{}", it.requests, it.unit.to_ascii_lowercase()))),
        );
        rows.extend(policy.value.text(TIMEOUT).map(|timeout| ("timeout", timeout.to_owned())));
        let check = policy.value.at(HEALTH_CHECK);
        rows.extend(
            check.text("/http/path").or(check.text("/type")).map(|it| ("health-check", it.to_owned())),
        );
        let is_in_maintenance = maintenance::page_of(&policy).is_some();
        if is_in_maintenance {
            rows.push(("maintenance", "every request gets 503".to_owned()));
        }

        let is_listed = |field| match field {
            "compressor" | "retry" => true,
            "rateLimit" => limit.is_some(),
            "healthCheck" => !check.is_null(),
            "faultInjection" | "responseOverride" => is_in_maintenance,
            _ => false,
        };
        if !policy.settings().all(is_listed) {
            rows.push(("see also", policy.to_string()));
        }
    }
    let upload_limit = annotation_row(site, "upload-limit", MAX_BODY_SIZE_ANNOTATION);
    rows.extend(upload_limit.map(|(option, quantity)| (option, ByteSize::as_option(quantity))));
    rows.extend(annotation_row(site, "error-pages", ERROR_PAGES_ANNOTATION));
    rows.extend(site.route_policies(TRAFFIC_POLICY).iter().map(|policy| ("see also", policy.to_string())));
    rows
}

/// Where a later edit has taken requests out of a listed protection, or has left a copied rule behind.
fn warning_rows(site: &Scope<'_>, served: &Served) -> Vec<Row> {
    let mut requirements = Requirement::allow_lists(site);
    requirements.extend(Requirement::users(site));
    let passwords: BTreeMap<_, _> = passwords::policies(site).into_iter().collect();
    requirements.extend(passwords.into_iter().map(|(path, policy)| Requirement::password(path, &policy)));
    for login in Login::ALL {
        requirements
            .extend(login.current(site).ok().flatten().map(|settings| Requirement::login(login, &settings)));
    }
    let traffic_policies = site.gateway_policies(TRAFFIC_POLICY);
    requirements.extend(traffic_policies.iter().filter_map(own_rate_limit).map(Requirement::rate_limit));
    let mut warnings = path_rules::differing_copies(site, &PathSettings::read(site));
    for requirement in requirements {
        if let Some(Gap { url, route }) = served.gap(site, &requirement) {
            warnings.push(format!("{} does not cover {url}, which {route} serves", requirement.name));
        }
    }
    let mut gaps = trusted_proxies::gaps(site.folder, served.configuration.model()).into_iter();
    warnings.extend(
        gaps.find(|(listener, _)| *listener.id.gateway.name == site.id.name).map(|(_, sentence)| sentence),
    );
    warnings.extend(served.gateway_warnings(site));
    warnings.extend(served.bypasses_of(site));
    warnings.into_iter().map(|warning| ("warning", warning)).collect()
}

/// One value if all routes have it, or else each route's.
fn annotation_row(site: &Scope<'_>, option: &'static str, name: &str) -> Option<Row> {
    let routes: Vec<Manifest> = site.serving_routes().into_iter().filter(Manifest::serves).collect();
    let value = |route: &Manifest| route.value.text(&annotation(name)).map(str::to_owned);
    let first = routes.iter().find_map(value)?;
    if routes.iter().all(|route| value(route).as_ref() == Some(&first)) {
        return Some((option, first));
    }
    let each =
        routes.iter().map(|it| format!("{} on {}", value(it).as_deref().unwrap_or("none"), it.id.name));
    Some((option, each.collect::<Vec<_>>().join(", ")))
}
