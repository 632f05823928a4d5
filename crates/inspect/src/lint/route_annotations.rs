//! Warns of Portcullis annotations that have no effect: because they are misspelt, are on the wrong kind of object, or
//! are written as labels. Kubernetes accepts any annotation, so nothing else would point out such a mistake.

use portcullis_api::gateway::{ADDRESS_NAMESPACES_ANNOTATION, REQUIRE_ANNOTATION, REQUIRE_EXCEPT_ANNOTATION};
use portcullis_api::http_route::{
    ERROR_PAGES_ANNOTATION, KEEP_ACCEPT_ENCODING_ANNOTATION, MAX_BODY_SIZE_ANNOTATION,
};
use portcullis_api::security_policy::{FORWARD_AUTH_ANNOTATION, SKIP_AUTHENTICATION_ANNOTATION};
use portcullis_api::spelling::nearest_within;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object};
use portcullis_controller_core::acknowledgements::ANNOTATION as ACKNOWLEDGE_ANNOTATION;
use portcullis_store::Store;

use super::rules::ANNOTATION_WITHOUT_EFFECT;

/// Each annotation, with the kinds that read it.
const ANNOTATIONS: [(&str, &[Kind]); 8] = [
    (FORWARD_AUTH_ANNOTATION, &[Kind::SecurityPolicy]),
    (ERROR_PAGES_ANNOTATION, HTTP_ROUTES),
    (KEEP_ACCEPT_ENCODING_ANNOTATION, HTTP_ROUTES),
    (MAX_BODY_SIZE_ANNOTATION, HTTP_ROUTES),
    (
        REQUIRE_ANNOTATION,
        &[
            Kind::HttpRoute,
            Kind::GrpcRoute,
            Kind::TlsRoute,
            Kind::TcpRoute,
            Kind::UdpRoute,
            Kind::Ingress,
            Kind::Gateway,
            Kind::ListenerSet,
        ],
    ),
    (REQUIRE_EXCEPT_ANNOTATION, &[Kind::Gateway, Kind::ListenerSet]),
    (ADDRESS_NAMESPACES_ANNOTATION, &[Kind::GatewayClass, Kind::Gateway, Kind::ListenerSet]),
    (SKIP_AUTHENTICATION_ANNOTATION, &[Kind::SecurityPolicy]),
];
const HTTP_ROUTES: &[Kind] = &[Kind::HttpRoute, Kind::GrpcRoute];
/// The edit distance up to which a key counts as a misspelling.
const MAX_TYPOS: usize = 3;

pub(super) fn lint(store: &Store) -> Vec<Diagnostic> {
    store.objects().flat_map(lint_object).collect()
}

fn lint_object(object: &Object) -> Vec<Diagnostic> {
    let metadata = object.metadata();
    let mut warnings = Vec::new();
    for (field, entries) in [("annotations", &metadata.annotations), ("labels", &metadata.labels)] {
        let Some(entries) = entries else { continue };
        for key in entries.keys() {
            if let Some(message) = why_without_effect(object.kind(), field, key) {
                let path = FieldPath::of("metadata").field(field).key(key.as_str());
                warnings.push(Diagnostic::new(&ANNOTATION_WITHOUT_EFFECT, path, message).about(object.key()));
            }
        }
    }
    warnings
}

/// Says why a key has no effect in this `field` of an object's metadata. `None` if it is correct, or is not meant for
/// Portcullis.
fn why_without_effect(kind: Kind, field: &str, key: &str) -> Option<String> {
    let is_annotation = field == "annotations";

    // Objects of every kind may acknowledge warnings.
    let is_correct_acknowledgement = is_annotation && key == ACKNOWLEDGE_ANNOTATION;
    if key.starts_with("portcullis.dev/ack") && !is_correct_acknowledgement {
        return Some(format!("{key} does not belong here: the annotation is {ACKNOWLEDGE_ANNOTATION}"));
    }

    let nearest = nearest_annotation(key)?;
    let (meant, kinds) = ANNOTATIONS.into_iter().find(|(name, _)| *name == nearest)?;
    let is_written_correctly = is_annotation && key == meant;
    // These two annotations are security restrictions. If one is misspelt on a kind that reads it, the controller
    // blocks the traffic and reports an error, so a warning here would be a duplicate.
    let is_checked_by_resolution = [REQUIRE_ANNOTATION, ADDRESS_NAMESPACES_ANNOTATION].contains(&meant);
    if kinds.contains(&kind) && (is_written_correctly || is_checked_by_resolution) {
        return None;
    }

    let kind_names: Vec<&str> = kinds.iter().map(|kind| kind.as_str()).collect();
    Some(format!("{key} does not belong here: {meant} is an annotation for {}", kind_names.join(", ")))
}

/// The annotation that a key is, or was meant to be.
fn nearest_annotation(key: &str) -> Option<&'static str> {
    // Special cases: an abbreviation such as `skip-auth`, or the name without its prefix, differs by more than
    // `MAX_TYPOS`.
    if key.starts_with("portcullis.dev/skip-") || key == "skip-authentication" {
        return Some(SKIP_AUTHENTICATION_ANNOTATION);
    }
    nearest_within(MAX_TYPOS, key, ANNOTATIONS.into_iter().map(|(name, _)| name))
}
