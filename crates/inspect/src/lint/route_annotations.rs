//! The annotations of routes and policies where they have no effect: misspelt, on another kind, or as labels.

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
    let mut found = Vec::new();
    for (field, entries) in [("annotations", &metadata.annotations), ("labels", &metadata.labels)] {
        for (key, _) in entries.iter().flatten() {
            let path = || FieldPath::of("metadata").field(field).key(key.as_str());
            if is_misplaced_acknowledgement(field, key) {
                let message =
                    format!("{key} does not belong here: the annotation is {ACKNOWLEDGE_ANNOTATION}");
                found.push(Diagnostic::new(&ANNOTATION_WITHOUT_EFFECT, path(), message).about(object.key()));
                continue;
            }

            let nearest = nearest_annotation(key);
            let Some((meant, kinds)) = ANNOTATIONS.into_iter().find(|(name, _)| Some(*name) == nearest)
            else {
                continue;
            };
            // A mistake in these blocks traffic, and resolution says so.
            let is_checked = [REQUIRE_ANNOTATION, ADDRESS_NAMESPACES_ANNOTATION].contains(&meant);
            if kinds.contains(&object.kind()) && (is_checked || (field == "annotations" && key == meant)) {
                continue;
            }
            let kinds: Vec<&str> = kinds.iter().map(|kind| kind.as_str()).collect();
            let message =
                format!("{key} does not belong here: {meant} is an annotation for {}", kinds.join(", "));
            found.push(Diagnostic::new(&ANNOTATION_WITHOUT_EFFECT, path(), message).about(object.key()));
        }
    }
    found
}

/// Objects of every kind may have that annotation.
fn is_misplaced_acknowledgement(field: &str, key: &str) -> bool {
    let is_correct = field == "annotations" && key == ACKNOWLEDGE_ANNOTATION;
    key.starts_with("portcullis.dev/ack") && !is_correct
}

/// The annotation that a key is, or was meant to be.
fn nearest_annotation(key: &str) -> Option<&'static str> {
    // Abbreviations such as `skip-auth`, and the name without its prefix, are too far away to count as typos.
    if key.starts_with("portcullis.dev/skip-") || key == "skip-authentication" {
        return Some(SKIP_AUTHENTICATION_ANNOTATION);
    }
    nearest_within(MAX_TYPOS, key, ANNOTATIONS.into_iter().map(|(name, _)| name))
}
