//! Replaces the nginx variables whose values are known before any request, such as `$namespace` and `$server_port`, by
//! their values, so that the proxy need not know them.
//!
//! A variable that has one value for the whole Ingress is replaced as soon as it is parsed. If the value depends on the
//! backend or the listener, the variable stays in its template as a *placeholder*. When a rule is built, the placeholder
//! is *bound*: replaced by its value for that rule's backend or listener.

use std::sync::Arc;

use portcullis_api::ingress::{BackendPort, Ingress, IngressBackend};
use portcullis_model::{
    Directive, ErrorPage, Filter, ProxyHeaders, ResponseEdit, Template, TemplatePart, ValueTest,
};

use super::hosts::Host;
use super::reader::AnnotationReader;
use crate::attachment::routes::HostRoute;

/// Marks a template's variable as a placeholder. No variable of a snippet starts with this character.
const PLACEHOLDER_PREFIX: char = '@';

/// The text or placeholder that the variable `name` stands for. `None` if its value is not known before the request.
pub(super) fn part(reader: &AnnotationReader<'_>, name: &str) -> Option<TemplatePart> {
    let text = |text: &str| Some(TemplatePart::Text(text.into()));
    let placeholder = || Some(TemplatePart::Variable(format!("{PLACEHOLDER_PREFIX}{name}").into()));
    match name {
        // Placeholders are never bound in the key of a rate limit (see `Binder::bind_filter`), so it cannot hold any.
        "server_port" | "https" if reader.uses.is_in_limit_key => None,
        "server_port" | "https" => placeholder(),
        // We have no response cache, and nginx leaves this variable empty when it uses none.
        "upstream_cache_status" => text(""),
        // Known only if the Ingress has a single host, without a wildcard.
        "server_name" => match &*reader.ingress.hosts() {
            [host] if !host.is_empty() && !host.starts_with('*') => text(host),
            _ => None,
        },
        // ingress-nginx sets the remaining variables in the `location` block of each path. So they are not available in a
        // server snippet, or in the key of a rate limit.
        _ if reader.uses.is_in_server || reader.uses.is_in_limit_key => None,
        "namespace" => text(&reader.key.namespace),
        "ingress_name" => text(&reader.key.name),
        _ => {
            // A variable about the backend needs a placeholder only if it differs between the Ingress's backends.
            let mut values = backends(reader.ingress)
                .map(|backend| backend_variable(&reader.key.namespace, backend, name));
            let first = values.next().flatten()?;
            if values.all(|other| other.as_ref() == Some(&first)) { text(&first) } else { placeholder() }
        }
    }
}

fn backends(ingress: &Ingress) -> impl Iterator<Item = &IngressBackend> {
    let paths = ingress.rules.iter().flat_map(|rule| &rule.paths);
    paths.map(|path| &path.backend).chain(&ingress.default_backend)
}

/// The value of the variable `name` for a backend. `None` if the variable does not describe a backend, or the backend is
/// not a Service.
fn backend_variable(namespace: &str, backend: &IngressBackend, name: &str) -> Option<String> {
    let IngressBackend::Service(service, port) = backend else { return None };
    let port = match port {
        BackendPort::Number(number) => number.to_string(),
        BackendPort::Name(name) => name.to_string(),
    };
    match name {
        "service_name" => Some(service.to_string()),
        "service_port" => Some(port),
        "proxy_upstream_name" | "proxy_host" => Some(format!("{namespace}-{service}-{port}")),
        _ => None,
    }
}

/// The name of the variable, if a part is a placeholder.
pub(super) fn placeholder_name(part: &TemplatePart) -> Option<&str> {
    let TemplatePart::Variable(name) = part else { return None };
    name.strip_prefix(PLACEHOLDER_PREFIX)
}

/// Whether a template can be written in Envoy's format for header values. Placeholders are left out of the check,
/// because they are replaced by text before the template reaches the proxy.
pub(super) fn has_format(template: &Template) -> bool {
    let parts = template.0.iter().filter(|part| placeholder_name(part).is_none());
    Template(parts.cloned().collect()).to_format().is_some()
}

/// Replaces the placeholders that depend on a path's backend.
pub(super) fn bind_backend<'f>(
    filters: impl Iterator<Item = &'f mut Filter>,
    namespace: &str,
    backend: &IngressBackend,
) {
    let value = |name: &str| backend_variable(namespace, backend, name);
    let binder = Binder(&value);
    for filter in filters {
        binder.bind_filter(filter);
    }
}

/// Replaces the placeholders that depend on the listener, in the routes for these hosts.
pub(super) fn bind_listeners(
    reader: &AnnotationReader<'_>,
    hosts: &[Host],
    mut routes: Vec<HostRoute>,
) -> Vec<HostRoute> {
    // Binding visits every rule, so it is skipped if there can be no placeholder. The reader knows only about its own
    // Ingress's placeholders. A host's server snippet may come from another Ingress, and so may hold further ones.
    let has_server_snippet = hosts.iter().any(|host| host.shared.protections.server.is_some());
    if reader.uses.has_placeholders || has_server_snippet {
        routes.iter_mut().for_each(bind_listener);
    }
    routes
}

/// Binds `$server_port` and `$https` in a route. ingress-nginx listens on 80 and 443, whatever the ports of its Service
/// are.
fn bind_listener(route: &mut HostRoute) {
    let port = if route.is_tls { "443" } else { "80" };
    let https = if route.is_tls { "on" } else { "" };
    let value = |name: &str| match name {
        "server_port" => Some(port.to_owned()),
        "https" => Some(https.to_owned()),
        _ => None,
    };

    let binder = Binder(&value);
    for rule in &mut Arc::make_mut(&mut route.route).rules {
        for filter in &mut Arc::make_mut(rule).filters {
            binder.bind_filter(filter);
        }
    }
}

/// Replaces placeholders by text. The wrapped function gives a placeholder's value by name, or `None` to leave the
/// placeholder for a later binder.
struct Binder<'v>(&'v dyn Fn(&str) -> Option<String>);

impl Binder<'_> {
    /// Binds all templates of a filter. It works on a copy, and keeps the original if nothing changed, so that the original
    /// can go on sharing its memory with other rules.
    fn bind_filter(&self, filter: &mut Filter) {
        let mut bound = filter.clone();
        match &mut bound {
            Filter::ProxyHeaders(headers) => self.bind_headers(Arc::make_mut(headers)),
            Filter::Directives(directives) => {
                let directives = Arc::make_mut(directives);
                self.bind_block(&mut directives.server);
                self.bind_block(&mut directives.location);
                if let Some(body) = &mut directives.body {
                    for (_, replacement) in &mut body.replacements {
                        self.bind_template(replacement);
                    }
                }
            }
            Filter::ForwardAuth(auth) => {
                let auth = Arc::make_mut(auth);
                self.bind_headers(&mut auth.headers);
                self.bind_template(&mut auth.target);
                if let Some(url) = &mut auth.sign_in {
                    self.bind_template(url);
                }
            }
            Filter::ErrorPages(pages) => {
                for (_, page) in &mut Arc::make_mut(pages).pages {
                    if let ErrorPage::Directives(block) = page {
                        self.bind_block(block);
                    }
                }
            }
            _ => return,
        }

        if bound != *filter {
            *filter = bound;
        }
    }

    fn bind_headers(&self, headers: &mut ProxyHeaders) {
        for (_, value) in &mut headers.0 {
            self.bind_template(value);
        }
    }

    fn bind_block(&self, block: &mut [Directive]) {
        for directive in block {
            match directive {
                Directive::If { value, test, block, .. } => {
                    self.bind_template(value);
                    if let ValueTest::Equals(other) = test {
                        self.bind_template(other);
                    }
                    self.bind_block(block);
                }
                Directive::Set(_, value)
                | Directive::RequestHeader(_, value)
                | Directive::Rewrite { target: value, .. }
                | Directive::Return(_, value)
                | Directive::Response(ResponseEdit::Set(_, value) | ResponseEdit::Add(_, value)) => {
                    self.bind_template(value);
                }
                Directive::Response(_) | Directive::GeoIp(_) => {}
            }
        }
    }

    /// Replaces the placeholders of a template. One whose value is empty is removed.
    fn bind_template(&self, template: &mut Template) {
        let Binder(value_of) = self;
        template.0.retain_mut(|part| {
            let Some(text) = placeholder_name(part).and_then(value_of) else { return true };
            *part = TemplatePart::Text(text.as_str().into());
            !text.is_empty()
        });
    }
}
