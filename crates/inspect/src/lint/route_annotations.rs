//! The annotations of routes where they have no effect: misspelt, on another kind, or as labels.

use portcullis_api::http_route::{
    ERROR_PAGES_ANNOTATION, KEEP_ACCEPT_ENCODING_ANNOTATION, MAX_BODY_SIZE_ANNOTATION,
};
use portcullis_api::spelling::nearest_within;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object};
use portcullis_store::Store;

use super::rules::ANNOTATION_WITHOUT_EFFECT;

const ANNOTATIONS: [&str; 3] =
    [ERROR_PAGES_ANNOTATION, KEEP_ACCEPT_ENCODING_ANNOTATION, MAX_BODY_SIZE_ANNOTATION];
/// The edit distance up to which a key counts as a misspelling.
const MAX_TYPOS: usize = 3;

pub(super) fn lint(store: &Store) -> Vec<Diagnostic> {
    store.objects().flat_map(lint_object).collect()
}

fn lint_object(object: &Object) -> Vec<Diagnostic> {
    let metadata = object.metadata();
    let is_route = matches!(object.kind(), Kind::HttpRoute | Kind::GrpcRoute);
    let mut found = Vec::new();
    for (field, entries) in [("annotations", &metadata.annotations), ("labels", &metadata.labels)] {
        for (key, _) in entries.iter().flatten() {
            let Some(meant) = nearest_within(MAX_TYPOS, key, ANNOTATIONS.into_iter()) else { continue };
            if is_route && field == "annotations" && key == meant {
                continue;
            }
            let path = FieldPath::of("metadata").field(field).key(key.as_str());
            let message =
                format!("{key} has no effect here: {meant} is an annotation of an HTTPRoute or GRPCRoute");
            found.push(Diagnostic::new(&ANNOTATION_WITHOUT_EFFECT, path, message).about(object.key()));
        }
    }
    found
}
