//! The redirect from `www.HOST`: its listeners, its certificate and its route.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::aliases;
use super::fields::Fields;
use super::manifest::{GATEWAY_API, HTTP_ROUTE, Manifest, PARENTS, RULES};
use super::scope::{LISTENERS, Scope};
use crate::init::SiteHost;

/// The listeners that are added, by their protocols. A host that the site has already keeps its own.
const LISTENER_NAMES: [(&str, &str); 2] = [("HTTP", "http-www"), ("HTTPS", "https-www")];

fn www_host(site: &Scope<'_>) -> String {
    format!("www.{}", site.host)
}

/// The route that does nothing but redirect from `www`.
pub(super) fn route(site: &Scope<'_>) -> Option<Manifest> {
    let is_redirect = |route: &&Manifest| {
        let [rule] = route.value.items(RULES) else { return false };
        *route.value.at("/spec/hostnames") == json!([www_host(site)])
            && rule.text("/filters/0/requestRedirect/hostname") == Some(&site.host)
            && !rule.has("/matches")
    };
    site.routes().find(is_redirect).cloned()
}

/// Whether this host of the site only redirects to the first one.
pub(super) fn redirects(site: &Scope<'_>, host: &str) -> bool {
    host == www_host(site) && route(site).is_some()
}

fn listener(site: &Scope<'_>, protocol: &str, host: &str) -> Option<Value> {
    let is_wanted =
        |it: &&Value| it.text("/protocol") == Some(protocol) && it.text("/hostname") == Some(host);
    site.listeners().iter().find(is_wanted).cloned()
}

pub(super) fn set(site: &mut Scope<'_>) -> Result<(), FatalError> {
    if let Some(bare) = site.host.strip_prefix("www.") {
        return Err(FatalError::usage(format!("{} begins with www already", site.host))
            .hint(format!("--www redirects from www.HOST to HOST, so name the site {bare}")));
    }
    if route(site).is_some() {
        return Ok(());
    }
    let www: SiteHost = www_host(site).parse().map_err(FatalError::usage)?;
    let Some(https) = listener(site, "HTTPS", &site.host) else {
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
    if let Some(port) = redirect_port(site, &https) {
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

/// The port that clients use for HTTPS, unless it is 443. The redirect from HTTP knows if that is forwarded.
fn redirect_port(site: &Scope<'_>, https: &Value) -> Option<Value> {
    let redirects = site.routes().map(|route| route.value.at("/spec/rules/0/filters/0/requestRedirect"));
    let mut to_https = redirects.filter(|it| it.text("/scheme") == Some("https") && !it.has("/hostname"));
    let port = to_https.next().unwrap_or(https).at("/port");
    (!port.is_null() && *port != 443).then(|| port.clone())
}

/// Adds a listener like the site's own, unless there is one for `www`.
fn add_listener(site: &mut Scope<'_>, protocol: &str, name: &str, www: &SiteHost) -> Result<(), FatalError> {
    if listener(site, protocol, www.as_str()).is_some() {
        return Ok(());
    }
    let Some(original) = listener(site, protocol, &site.host) else { return Ok(()) };
    aliases::add_listener_like(site, &original, name, www)
}

pub(super) fn unset(site: &mut Scope<'_>) -> Result<(), FatalError> {
    let Some(route) = route(site) else {
        site.note_absent("redirect from www");
        return Ok(());
    };
    site.folder.remove(&route.id)?;
    let is_added =
        |listener: &Value| LISTENER_NAMES.iter().any(|(_, name)| listener.text("/name") == Some(name));
    site.folder.update(&site.id, |gateway| gateway.retain(LISTENERS, |listener| !is_added(listener)))
}
