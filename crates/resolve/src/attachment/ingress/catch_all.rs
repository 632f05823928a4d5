//! Path expressions that name no path of their own, such as `/(.*)`.
//!
//! nginx prefers the longest text, so such an expression would take a whole host from the namespace that owns it.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::ingress::{IngressPath, PathType};
use portcullis_api::{Kind, Object, ObjectKey};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, ClassBytesRange, Hir, HirKind, Literal};

use super::hosts::{Host, claim_of};
use super::reader::AnnotationReader;
use crate::base::memo::Query;
use crate::base::view::View;

/// Whether an expression can match with nothing but slashes, wildcards and character classes.
pub(super) fn is_catch_all(expression: &str) -> bool {
    let parsed = ParserBuilder::new().unicode(false).utf8(false).build().parse(expression);
    !parsed.is_ok_and(|hir| requires_text(&hir))
}

/// The parser limits the depth of the recursion.
fn requires_text(hir: &Hir) -> bool {
    match hir.kind() {
        HirKind::Literal(Literal(bytes)) => bytes.iter().any(|byte| *byte != b'/'),
        // After `(?i)`, a letter is a class of two.
        HirKind::Class(Class::Bytes(class)) => class.iter().map(ClassBytesRange::len).sum::<usize>() <= 2,
        HirKind::Concat(parts) => parts.iter().any(requires_text),
        HirKind::Alternation(parts) => parts.iter().all(requires_text),
        HirKind::Repetition(repetition) => repetition.min > 0 && requires_text(&repetition.sub),
        HirKind::Capture(capture) => requires_text(&capture.sub),
        HirKind::Class(Class::Unicode(_)) | HirKind::Look(_) | HirKind::Empty => false,
    }
}

/// Whether a path may precede one of another Ingress or of a route in its namespace. Its protection may then be all
/// that guards their backend.
pub(super) fn precedes_sibling(reader: &AnnotationReader<'_>, host: &Host, path: &str) -> bool {
    let (view, key, gateway) = (reader.validator.view, reader.key, reader.class.gateway.clone());
    let (namespace, is_regex) = (Arc::clone(&key.namespace), host.shared.is_regex);
    let shortest = view.get(&ShortestPaths { gateway, namespace, host: Arc::clone(&host.name), is_regex });
    shortest.iter().any(|(length, sibling)| sibling != key && *length <= path.len())
        || view.get(&RouteHostnames { namespace: Arc::clone(&key.namespace) }).contains(&*host.name)
}

/// Query: the hostnames of a namespace's HTTPRoutes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RouteHostnames {
    namespace: Arc<str>,
}

impl Query for RouteHostnames {
    type Value = BTreeSet<String>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let keys = view.in_namespace(Kind::HttpRoute, &self.namespace);
        let hostnames = keys.iter().filter_map(|key| view.object(key)).flat_map(Object::route_hostnames);
        hostnames.map(|hostname| hostname.as_str().to_owned()).collect()
    }
}

/// Query: the two Ingresses of a namespace that have the shortest paths on a host, with those lengths.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ShortestPaths {
    gateway: ObjectKey,
    namespace: Arc<str>,
    host: Arc<str>,
    /// Whether the host is in regex mode.
    is_regex: bool,
}

impl Query for ShortestPaths {
    type Value = Vec<(usize, ObjectKey)>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let shortest = |key: ObjectKey| {
            let claim = claim_of(view, &key)
                .filter(|claim| claim.gateway == self.gateway && claim.canary.is_none())?;
            let ingress = view.ingress(&key)?;
            // An exact path precedes every expression.
            let can_lose =
                |one: &&IngressPath| one.path_type != PathType::Exact || self.is_regex || claim.is_regex;
            let paths = ingress.paths_of(&self.host).map(|(_, one)| one).filter(can_lose);
            let paths = paths.map(|one| one.path.trim_end_matches('/').len());
            Some((paths.chain(ingress.default_backend.as_ref().map(|_| 0)).min()?, key))
        };
        let keys = view.ingresses_of(&self.host).into_iter().filter(|key| key.namespace == self.namespace);
        let mut all: Vec<_> = keys.filter_map(shortest).collect();
        all.sort();
        all.into_iter().take(2).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expression_is_a_catch_all_unless_every_match_has_literal_text() {
        let catch_all = ["/.*", "/?(.*)", "/[a-z].*", "/[^/]+/.*", r"/\w+", "/(api)?(.*)", "/api|/"];
        let named = ["/api(/|$)(.*)", "/(api|v1)/.*", r"/.*\.php", "/[^/]+/edit", "/(?i)api"];
        assert_eq!(catch_all.map(is_catch_all), [true; 7]);
        assert_eq!(named.map(is_catch_all), [false; 5]);
    }
}
