//! Forward authentication: `auth-url` and the annotations that go with it.
//!
//! For each request, the proxy first sends a *check request* to the authentication service at that URL. The service's
//! response decides whether the request may go on to the backend.

use std::sync::Arc;

use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_model::{
    Filter, ForwardAuth, HeaderName, HostPattern, ProxyHeaders, Template, X_FORWARDED_METHOD, X_FORWARDED_URI,
};

use super::forwarding;
use super::headers::{self, header_name, read_template, request_header, within_limit};
use super::reader::{AnnotationReader, Setting};
use super::snippets::{self, Snippet};
use super::variables::is_name_character;
use crate::base::engine::Capability;
use crate::references::backends::ServiceCluster;

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// What ingress-nginx tells the authentication service about the request.
const CHECK_HEADERS: [(&str, &str); 10] = [
    ("x-original-url", "$scheme://$http_host$request_uri"),
    ("x-original-uri", "$request_uri"),
    ("x-original-method", "$request_method"),
    ("x-auth-request-redirect", "$request_uri"),
    ("x-sent-from", "nginx-ingress-controller"),
    ("x-real-ip", "$remote_addr"),
    ("x-forwarded-for", "$remote_addr"),
    // Authentication services choose their access rules by this header. So it must be the host by which we routed the
    // request, and never a value from the client, even with `use-forwarded-headers`.
    ("x-forwarded-host", "$http_host"),
    // An empty value removes the header. Services written for Traefik trust these two, so the client must not supply them.
    (X_FORWARDED_METHOD, ""),
    (X_FORWARDED_URI, ""),
];

/// The forward authentication filter for one host, which the URL may name as `$host`. `snippet` supplies the variables
/// to set from the service's response. `None` if there is neither an `auth-url` nor a `global-auth-url` that applies, or
/// after reporting an error.
pub(super) fn filter(
    reader: &mut AnnotationReader<'_>,
    host: &HostPattern,
    snippet: &Snippet,
) -> Option<Filter> {
    // An Ingress without an `auth-url` of its own uses the ConfigMap's `global-auth-url`, unless it has opted out.
    let is_global =
        reader.is_on(Annotation::EnableGlobalAuth, true) && !reader.ingress.has(Annotation::AuthUrl);
    let mut auth_reader = AuthReader { reader, is_global };
    let url = auth_reader.get(Annotation::AuthUrl)?;

    // Read all annotations before returning on any error. Annotations that were never read are reported as unused, so
    // an early return would cause false warnings.
    let method = auth_reader.method();
    let headers = auth_reader.headers();
    let response_headers = auth_reader.response_headers();
    let sign_in = auth_reader.sign_in();

    let Some((scheme, rest)) = url.text.split_once("://") else {
        return reader.invalid(&url, "must be an http or https URL");
    };
    let (authority, target) = split_target(rest);
    let authority = substitute_host(authority, host);
    if !authority.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte)) {
        return reader
            .invalid(&url, "its host must be a name or an address, or $host in a rule with one host");
    }

    let service =
        ServiceCluster::from_url(&mut reader.validator, &url.path, &format!("{scheme}://{authority}"))?;
    if scheme.eq_ignore_ascii_case("https") && is_in_cluster(&authority) {
        let problem = "unlike ingress-nginx, the proxy verifies its certificate, which the system's CAs are unlikely to \
                       have signed: requests then get 500";
        reader.validator.partly_ignored(&url.path, problem);
    }

    let auth = ForwardAuth {
        cluster: service.cluster,
        authority: authority.into(),
        method: method?.into(),
        target: read_template(reader, &url, &target)?,
        headers: headers?,
        response_headers: response_headers?,
        variables: snippet.auth_variables.clone(),
        sign_in,
    };
    if !reader.validator.view.engine().has(Capability::AllNginxVariables) && !has_only_envoy_variables(&auth)
    {
        return reader.invalid(&url, "Envoy lacks a variable in the auth- annotations");
    }
    Some(Filter::ForwardAuth(Arc::new(auth)))
}

/// Replaces a leading `$host` or `$http_host` in an authority by the rule's host, if that is a single name.
fn substitute_host(authority: &str, host: &HostPattern) -> String {
    let after_variable = authority.strip_prefix("$host").or_else(|| authority.strip_prefix("$http_host"));
    // If a name character follows, this is a longer variable, such as `$hostname`.
    if let Some(port) = after_variable
        && !port.starts_with(is_name_character)
        && let HostPattern::Exact(name) = host
    {
        return format!("{}{port}", name.as_str());
    }
    authority.to_owned()
}

/// Whether the host of an authority has the form `NAME.NAMESPACE.svc…`. That is the DNS name of a Service, for which no
/// public CA issues certificates.
fn is_in_cluster(authority: &str) -> bool {
    let host = authority.split_once(':').map_or(authority, |(host, _)| host);
    host.split('.').nth(2) == Some("svc")
}

/// Splits a URL without its scheme into the authority and the request target. The target gets a leading `/` if it has
/// none, unless it starts with `$request_uri`, whose value begins with a slash.
fn split_target(url: &str) -> (&str, String) {
    let starts = [url.find(['/', '?']), url.find("$request_uri")];
    let target_start = starts.into_iter().flatten().min();
    let (authority, target) = target_start.and_then(|index| url.split_at_checked(index)).unwrap_or((url, ""));
    let slash = if target.starts_with(['/', '$']) { "" } else { "/" };
    (authority, format!("{slash}{target}"))
}

/// Whether Envoy has a value for every variable in the filter's templates.
fn has_only_envoy_variables(ForwardAuth { target, headers, sign_in, .. }: &ForwardAuth) -> bool {
    headers.0.iter().all(|(_, value)| value.is_basic())
        && target.is_basic()
        && sign_in.as_ref().is_none_or(Template::is_basic)
}

/// Reads either the annotations, or the ConfigMap's keys that start with `global-`.
struct AuthReader<'r, 'a> {
    reader: &'r mut AnnotationReader<'a>,
    is_global: bool,
}

impl<'a> AuthReader<'_, 'a> {
    fn get(&mut self, annotation: Annotation) -> Option<Setting<'a>> {
        if self.is_global {
            self.reader.config(ConfigKey::from_name(&format!("global-{annotation}"))?)
        } else {
            self.reader.get(annotation)
        }
    }

    /// The method of the check request. `None` after reporting an error.
    fn method(&mut self) -> Option<&'a str> {
        let Some(value) = self.get(Annotation::AuthMethod) else { return Some("GET") };
        if METHODS.contains(&value.text) {
            Some(value.text)
        } else {
            self.reader.invalid(&value, "it is not a method")
        }
    }

    /// The headers of the check request: the defaults, overridden by three annotations in turn. `None` after reporting an
    /// error.
    fn headers(&mut self) -> Option<ProxyHeaders> {
        let mut headers = headers::fixed(&CHECK_HEADERS);

        // The listener maintains the list in `X-Forwarded-For`. Do not overwrite it with the client's address alone.
        if forwarding::keeps_address_list(self.reader) {
            headers.0.retain(|(name, _)| name.as_str() != "x-forwarded-for");
        }

        for annotation in
            [Annotation::AuthRequestRedirect, Annotation::AuthProxySetHeaders, Annotation::AuthSnippet]
        {
            let Some(value) = self.get(annotation) else { continue };
            let entries = match annotation {
                Annotation::AuthRequestRedirect => {
                    vec![("x-auth-request-redirect".to_owned(), value.text.to_owned())]
                }
                Annotation::AuthProxySetHeaders => headers::entries(self.reader, &value)?,
                _ => snippets::auth_headers(self.reader, &value, self.is_global)?,
            };
            for (name, text) in entries {
                let (name, text) = request_header(self.reader, &value, &name, &text)?;
                headers.set(name, text);
                within_limit(self.reader, &value, headers.0.len())?;
            }
        }
        Some(headers)
    }

    /// The headers of the service's response that are copied to the backend's request. `None` after reporting an error.
    fn response_headers(&mut self) -> Option<Vec<HeaderName>> {
        let Some(value) = self.get(Annotation::AuthResponseHeaders) else { return Some(Vec::new()) };
        within_limit(self.reader, &value, value.items().count())?;
        value.items().map(|name| header_name(self.reader, &value, name)).collect()
    }

    /// The URL of the sign-in page. A parameter that leads back to the request is added, unless the URL already has it.
    fn sign_in(&mut self) -> Option<Template> {
        let value = self.get(Annotation::AuthSignin)?;
        let parameter = self.get(Annotation::AuthSigninRedirectParam).map_or("rd", |value| value.text);
        let query = value.text.split_once('?').map(|(_, query)| query);
        if query.is_some_and(|query| has_parameter(query, parameter)) {
            return read_template(self.reader, &value, value.text);
        }

        let separator = if query.is_some() { '&' } else { '?' };
        let url = format!("{}{separator}{parameter}=$scheme://$http_host$escaped_request_uri", value.text);
        read_template(self.reader, &value, &url)
    }
}

fn has_parameter(query: &str, name: &str) -> bool {
    query.split('&').any(|pair| pair.split('=').next() == Some(name))
}
