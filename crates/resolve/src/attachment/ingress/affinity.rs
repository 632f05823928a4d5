//! Cookie affinity and consistent hashing, which keep a client on one endpoint.
//!
//! In ingress-nginx, both are properties of a Service's port: if one Ingress sets them, they apply to every Ingress with
//! that backend. Here they apply only to those Ingresses that also have the same host and namespace.

use std::sync::Arc;
use std::time::Duration;

use portcullis_api::ingress::{Annotation, IngressBackend};
use portcullis_model::{
    ConsistentHash, Directive, Directives, Filter, HashCookie, HashKey, HeaderName, ResponseEdit,
    SessionCarrier, SessionPersistence,
};

use super::backends::seconds;
use super::host_claims::MAX_PATHS;
use super::reader::{AnnotationReader, Setting};
use super::response_rewrites::session_attributes;
use super::variables::is_name_character;

const DEFAULT_COOKIE_NAME: &str = "INGRESSCOOKIE";

/// The cookie of sticky sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Affinity {
    pub(super) name: Arc<str>,
    path: Option<Arc<str>>,
    max_age: Option<Duration>,
}

impl Affinity {
    /// Reads `affinity` and the `session-cookie-` annotations. `None` if the Ingress has no cookie affinity.
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> Option<Affinity> {
        let kind = reader.get(Annotation::Affinity)?;
        if kind.text != "cookie" {
            return reader.ignored(&kind, "it must be cookie");
        }

        let name = reader.get(Annotation::SessionCookieName).and_then(|value| cookie_name(reader, &value));
        let path = match reader.get(Annotation::SessionCookiePath) {
            Some(value) if is_cookie_path(value.text) => Some(value.text.into()),
            Some(value) => reader.ignored(&value, "it is not a path"),
            None => None,
        };
        let max_age = seconds(reader, Annotation::SessionCookieMaxAge);
        let expires = seconds(reader, Annotation::SessionCookieExpires);
        let name = name.unwrap_or_else(|| DEFAULT_COOKIE_NAME.into());
        Some(Affinity { name, path, max_age: max_age.or(expires) })
    }

    /// The filter for a rule with this path.
    pub(super) fn filter(&self, path: &str) -> Filter {
        let carrier = SessionCarrier::Cookie {
            name: Arc::clone(&self.name),
            path: self.cookie_path(path).into(),
            permanent: self.max_age.is_some(),
        };
        Filter::Session(SessionPersistence { carrier, absolute_timeout: self.max_age })
    }

    /// The cookie's `Path`: the configured one, else the rule's path if a cookie can have it, else `/`.
    fn cookie_path<'s>(&'s self, rule_path: &'s str) -> &'s str {
        match &self.path {
            Some(path) => path,
            None if is_cookie_path(rule_path) => rule_path,
            None => "/",
        }
    }
}

/// A path whose Ingress has cookie affinity or a consistent hash. Other paths with the same host, namespace and
/// backend adopt these settings from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StickyPath {
    pub(super) host: Arc<str>,
    namespace: Arc<str>,
    path: Arc<str>,
    pub(super) backend: IngressBackend,
    affinity: Option<Affinity>,
    cookie_attributes: Option<Arc<str>>,
    pub(super) hash: Option<ConsistentHash>,
}

impl StickyPath {
    /// The paths of the reader's Ingress if it has affinity or a consistent hash, and otherwise none.
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> Vec<StickyPath> {
        let affinity = Affinity::read(reader);
        let hash = consistent_hash(reader);
        if affinity.is_none() && hash.is_none() {
            return Vec::new();
        }

        let cookie_attributes = session_attributes(reader);
        let paths = reader.ingress.rules.iter().flat_map(|rule| {
            rule.paths.iter().map(|path| StickyPath {
                host: Arc::clone(&rule.host),
                namespace: Arc::clone(&reader.key.namespace),
                path: Arc::clone(&path.path),
                backend: path.backend.clone(),
                affinity: affinity.clone(),
                cookie_attributes: cookie_attributes.clone(),
                hash: hash.clone(),
            })
        });
        paths.take(MAX_PATHS).collect()
    }

    pub(super) fn is_in_namespace(&self, namespace: &str) -> bool {
        *self.namespace == *namespace
    }

    /// The affinity of this sticky path, if another `path` can share it. For that, `path` must be within the cookie's `Path`.
    /// Otherwise browsers would not send the cookie, so each request for `path` would start a new session, and overwrite
    /// the cookie of the existing one.
    fn affinity_for(&self, path: &str) -> Option<&Affinity> {
        let affinity = self.affinity.as_ref()?;
        let cookie_path = affinity.cookie_path(&self.path).trim_end_matches('/');
        let rest = path.strip_prefix(cookie_path)?;
        let is_within_cookie_path = rest.is_empty() || rest.starts_with('/');
        is_within_cookie_path.then_some(affinity)
    }
}

/// Lets `path` join the sessions of another path, by adding a session filter to its `filters`. The other path is the
/// first of `sticky_paths` that has the same backend, and whose cookie browsers also send for `path`.
pub(super) fn share_session<'s>(
    filters: &mut Vec<Filter>,
    path: &str,
    backend: &IngressBackend,
    sticky_paths: impl Iterator<Item = &'s StickyPath>,
) {
    for sticky in sticky_paths.filter(|sticky| sticky.backend == *backend) {
        let Some(affinity) = sticky.affinity_for(path) else { continue };
        filters.push(affinity.filter(&sticky.path));
        if let Some(attributes) = &sticky.cookie_attributes {
            add_cookie_attributes(filters, &affinity.name, attributes);
        }
        return;
    }
}

/// Makes a rule's `filters` add attributes, such as `; Secure`, to the cookie `name` in responses.
pub(super) fn add_cookie_attributes(filters: &mut Vec<Filter>, name: &Arc<str>, attributes: &Arc<str>) {
    let edit = Directive::Response(ResponseEdit::CookieAttributes(Arc::clone(name), Arc::clone(attributes)));

    // Add the edit to the rule's `Directives` filter, and create that filter only if there is none.
    for filter in &mut *filters {
        if let Filter::Directives(directives) = filter {
            Arc::make_mut(directives).location.push(edit);
            return;
        }
    }
    filters.push(Filter::Directives(Arc::new(Directives { location: vec![edit], ..Directives::default() })));
}

/// The attributes that a rule's `filters` add to a cookie, if any.
pub(super) fn cookie_attributes(filters: &[Filter], cookie: &str) -> Option<Arc<str>> {
    let directives = filters.iter().find_map(|filter| match filter {
        Filter::Directives(directives) => Some(directives),
        _ => None,
    })?;
    directives.location.iter().find_map(|directive| match directive {
        Directive::Response(ResponseEdit::CookieAttributes(name, attributes)) if **name == *cookie => {
            Some(Arc::clone(attributes))
        }
        _ => None,
    })
}

/// The consistent hash that `upstream-hash-by` asks for. `None` if the annotation is absent or not supported.
pub(super) fn consistent_hash(reader: &mut AnnotationReader<'_>) -> Option<ConsistentHash> {
    let value = reader.get(Annotation::UpstreamHashBy)?;
    match hash_key(value.text) {
        Some(key) => Some(ConsistentHash::by(key)),
        None => {
            reader.ignored(&value, "its key must be $remote_addr, or one $http_, $cookie_ or $arg_ variable")
        }
    }
}

/// What to hash for a single nginx variable, such as `$http_x_user`. `None` for any other text.
fn hash_key(text: &str) -> Option<HashKey> {
    let variable = text.strip_prefix('$').filter(|name| name.chars().all(is_name_character))?;
    match variable.split_once('_')? {
        ("remote", "addr") | ("binary", "remote_addr") => Some(HashKey::SourceAddress),
        (_, "") => None,
        ("http", name) => HeaderName::new(&name.replace('_', "-")).map(HashKey::Header),
        ("arg", name) => Some(HashKey::QueryParameter(name.into())),
        ("cookie", name) => {
            Some(HashKey::Cookie(HashCookie { name: name.into(), ttl: None, attributes: Default::default() }))
        }
        _ => None,
    }
}

/// Validates the name of a cookie. The same characters are allowed as in a header name, so `HeaderName` does the check.
/// Its result is not used, because it is in lower case and cookie names are case-sensitive.
pub(super) fn cookie_name(reader: &mut AnnotationReader<'_>, setting: &Setting<'_>) -> Option<Arc<str>> {
    if HeaderName::new(setting.text).is_none() {
        return reader.ignored(setting, "it is not the name of a cookie");
    }
    Some(setting.text.into())
}

/// Whether `text` can be a cookie's `Path`: an absolute path of letters, digits and the other unreserved URL characters.
fn is_cookie_path(text: &str) -> bool {
    text.starts_with('/') && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte))
}
