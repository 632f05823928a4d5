//! Implements `--www`, which redirects `www.HOST` to the site at `HOST`. That takes listeners for the `www` name, a
//! certificate for it, and a route with the redirect.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::aliases;
use super::fields::Fields;
use super::manifest::{GATEWAY_API, HTTP_ROUTE, Manifest, PARENTS, RULES};
use super::scope::{LISTENERS, Scope};
use crate::init::SiteHost;

/// The protocol and the name of each listener that is added. If the site already has listeners for `www`, those are
/// used instead.
const LISTENER_NAMES: [(&str, &str); 2] = [("HTTP", "http-www"), ("HTTPS", "https-www")];

fn www_host(site: &Scope<'_>) -> String {
    format!("www.{}", site.host)
}

/// The route that does nothing but redirect from `www`. `None` if the site has none.
pub(super) fn route(site: &Scope<'_>) -> Option<Manifest> {
    site.routes().find(|route| is_www_redirect(site, route)).cloned()
}

fn is_www_redirect(site: &Scope<'_>, route: &Manifest) -> bool {
    let [rule] = route.value.items(RULES) else { return false };
    let is_only_for_www = *route.value.at("/spec/hostnames") == json!([www_host(site)]);
    let redirects_to_site = rule.text("/filters/0/requestRedirect/hostname") == Some(&site.host);
    is_only_for_www && redirects_to_site && !rule.has("/matches")
}

/// Whether `host` is the site's `www` name, and only redirects to the site.
pub(super) fn redirects(site: &Scope<'_>, host: &str) -> bool {
    host == www_host(site) && route(site).is_some()
}

/// The site's first listener with this protocol and hostname.
fn listener(site: &Scope<'_>, protocol: &str, host: &str) -> Option<Value> {
    let mut listeners = site.listeners().iter();
    listeners
        .find(|listener| {
            listener.text("/protocol") == Some(protocol) && listener.text("/hostname") == Some(host)
        })
        .cloned()
}

/// Adds the listeners for `www.HOST`, and the route that redirects their requests to the site.
pub(super) fn set(site: &mut Scope<'_>) -> Result<(), FatalError> {
    if let Some(bare_host) = site.host.strip_prefix("www.") {
        return Err(FatalError::usage(format!("{} begins with www already", site.host))
            .hint(format!("--www redirects from www.HOST to HOST, so name the site {bare_host}")));
    }
    if route(site).is_some() {
        return Ok(());
    }

    let www: SiteHost = www_host(site).parse().map_err(FatalError::usage)?;
    let Some(https_listener) = listener(site, "HTTPS", &site.host) else {
        return Err(site
            .gateway()
            .obstacle(format!("has no HTTPS listener for {}", site.host))
            .hint("add one to that file first"));
    };

    let mut parents = Vec::new();
    for (protocol, name) in LISTENER_NAMES {
        add_listener(site, protocol, name, &www)?;
        if let Some(listener) = listener(site, protocol, www.as_str()) {
            parents.push(json!({"name": site.id.name, "sectionName": listener.at("/name")}));
        }
    }

    let mut redirect = json!({"scheme": "https", "hostname": site.host, "statusCode": 301});
    if let Some(port) = redirect_port(site, &https_listener) {
        redirect.set("/port", port);
    }

    let name = site.folder.free_name(&[HTTP_ROUTE], &format!("{}-www", site.id.name));
    let mut route = site.id.sibling(HTTP_ROUTE, &name).to_object(GATEWAY_API);
    route.set(PARENTS, parents.into());
    route.set("/spec/hostnames", json!([www.as_str()]));
    route.push(RULES, json!({"filters": [{"type": "RequestRedirect", "requestRedirect": redirect}]}));

    let file = site.gateway().file.clone();
    site.folder.add(&file, &format!("Redirects {www} to {}.", site.host), &route)
}

/// The port to name in the redirect, which is the one that clients use for HTTPS. `None` for the default, 443.
///
/// Clients may not use the port of the listener `https_listener`: a firewall may forward 443 to it. If the site has a redirect
/// from HTTP to HTTPS, that redirect already names the port that clients use, so its port is preferred.
fn redirect_port(site: &Scope<'_>, https_listener: &Value) -> Option<Value> {
    let mut redirects = site.routes().map(|route| route.value.at("/spec/rules/0/filters/0/requestRedirect"));
    let to_https =
        redirects.find(|redirect| redirect.text("/scheme") == Some("https") && !redirect.has("/hostname"));

    let port = to_https.unwrap_or(https_listener).at("/port");
    if port.is_null() || *port == 443 { None } else { Some(port.clone()) }
}

/// Adds a listener for `www` like the site's own listener of this protocol, unless `www` has one already.
fn add_listener(site: &mut Scope<'_>, protocol: &str, name: &str, www: &SiteHost) -> Result<(), FatalError> {
    if listener(site, protocol, www.as_str()).is_some() {
        return Ok(());
    }
    let Some(original) = listener(site, protocol, &site.host) else { return Ok(()) };
    aliases::add_listener_like(site, &original, name, www)
}

/// Removes the redirect from `www`, and the listeners that were added for it.
pub(super) fn unset(site: &mut Scope<'_>) -> Result<(), FatalError> {
    let Some(route) = route(site) else {
        site.note_absent("redirect from www");
        return Ok(());
    };
    site.folder.remove(&route.id)?;
    site.folder.update(&site.id, |gateway| gateway.retain(LISTENERS, |listener| !is_added_listener(listener)))
}

/// Whether a listener has one of the names that `set` gives.
fn is_added_listener(listener: &Value) -> bool {
    LISTENER_NAMES.iter().any(|(_, name)| listener.text("/name") == Some(name))
}
