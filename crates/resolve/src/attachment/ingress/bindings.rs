//! The variables whose values are known before any request, such as `$namespace` and `$server_port`.
//!
//! One that is the same for the whole Ingress becomes text at once. Any other is a placeholder until its rule is built.

use std::sync::Arc;

use portcullis_api::ingress::{BackendPort, Ingress, IngressBackend};
use portcullis_model::{
    Directive, ErrorPage, Filter, ProxyHeaders, ResponseEdit, Template, TemplatePart, ValueTest,
};

use super::hosts::Host;
use super::reader::AnnotationReader;
use crate::attachment::routes::HostRoute;

/// No variable of a snippet starts with it.
const PLACEHOLDER_PREFIX: char = '@';

/// What a variable stands for, if it is one of these.
pub(super) fn part(reader: &AnnotationReader<'_>, name: &str) -> Option<TemplatePart> {
    let text = |text: &str| Some(TemplatePart::Text(text.into()));
    let placeholder = || Some(TemplatePart::Variable(format!("{PLACEHOLDER_PREFIX}{name}").into()));
    match name {
        // No placeholder is ever bound in a key.
        "server_port" | "https" if reader.uses.is_in_limit_key => None,
        "server_port" | "https" => placeholder(),
        "upstream_cache_status" => text(""),
        "server_name" => match &*reader.ingress.hosts() {
            [host] if !host.is_empty() && !host.starts_with('*') => text(host),
            _ => None,
        },
        // ingress-nginx sets the others in the location of a path.
        _ if reader.uses.is_in_server || reader.uses.is_in_limit_key => None,
        "namespace" => text(&reader.key.namespace),
        "ingress_name" => text(&reader.key.name),
        _ => {
            let mut values = backends(reader.ingress).map(|one| of_backend(&reader.key.namespace, one, name));
            let first = values.next()??;
            if values.all(|other| other.as_ref() == Some(&first)) { text(&first) } else { placeholder() }
        }
    }
}

fn backends(ingress: &Ingress) -> impl Iterator<Item = &IngressBackend> {
    let paths = ingress.rules.iter().flat_map(|rule| &rule.paths);
    paths.map(|path| &path.backend).chain(&ingress.default_backend)
}

fn of_backend(namespace: &str, backend: &IngressBackend, name: &str) -> Option<String> {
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

/// Whether Envoy can write a template as a request header, once its placeholders are text.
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
    let value = |name: &str| of_backend(namespace, backend, name);
    let binder = Binder(&value);
    for filter in filters {
        binder.filter(filter);
    }
}

/// Replaces those that depend on the listener, in the routes for these hosts.
pub(super) fn bind_listeners(
    reader: &AnnotationReader<'_>,
    hosts: &[Host],
    mut routes: Vec<HostRoute>,
) -> Vec<HostRoute> {
    // A server snippet may be that of another Ingress.
    let has_server_snippet = hosts.iter().any(|host| host.shared.protections.server.is_some());
    if reader.uses.has_placeholders || has_server_snippet {
        routes.iter_mut().for_each(bind_listener);
    }
    routes
}

/// ingress-nginx listens on 80 and 443, whatever the ports of its Service are.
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
            binder.filter(filter);
        }
    }
}

/// Gives the values of some placeholders, by name.
struct Binder<'v>(&'v dyn Fn(&str) -> Option<String>);

impl Binder<'_> {
    /// A filter without such a placeholder stays shared with other rules.
    fn filter(&self, filter: &mut Filter) {
        let mut bound = filter.clone();
        match &mut bound {
            Filter::ProxyHeaders(headers) => self.headers(Arc::make_mut(headers)),
            Filter::Directives(directives) => {
                let directives = Arc::make_mut(directives);
                self.block(&mut directives.server);
                self.block(&mut directives.location);
                for (_, replacement) in directives.body.iter_mut().flat_map(|body| &mut body.replacements) {
                    self.template(replacement);
                }
            }
            Filter::ForwardAuth(auth) => {
                let auth = Arc::make_mut(auth);
                self.headers(&mut auth.headers);
                self.template(&mut auth.target);
                if let Some(url) = &mut auth.sign_in {
                    self.template(url);
                }
            }
            Filter::ErrorPages(pages) => {
                for (_, page) in &mut Arc::make_mut(pages).pages {
                    if let ErrorPage::Directives(block) = page {
                        self.block(block);
                    }
                }
            }
            _ => return,
        }
        if bound != *filter {
            *filter = bound;
        }
    }

    fn headers(&self, headers: &mut ProxyHeaders) {
        for (_, value) in &mut headers.0 {
            self.template(value);
        }
    }

    fn block(&self, block: &mut [Directive]) {
        for directive in block {
            match directive {
                Directive::If { value, test, block, .. } => {
                    self.template(value);
                    if let ValueTest::Equals(other) = test {
                        self.template(other);
                    }
                    self.block(block);
                }
                Directive::Set(_, value)
                | Directive::RequestHeader(_, value)
                | Directive::Rewrite { target: value, .. }
                | Directive::Return(_, value)
                | Directive::Response(ResponseEdit::Set(_, value) | ResponseEdit::Add(_, value)) => {
                    self.template(value);
                }
                Directive::Response(_) | Directive::GeoIp(_) => {}
            }
        }
    }

    fn template(&self, template: &mut Template) {
        template.0.retain_mut(|part| {
            let Some(text) = placeholder_name(part).and_then(self.0) else { return true };
            *part = TemplatePart::Text(text.as_str().into());
            !text.is_empty()
        });
    }
}
