//! Reads the annotations of an HTTPRoute or GRPCRoute. They hold the settings for which neither the Gateway API nor Envoy
//! Gateway has a field.

use portcullis_api::FieldPath;
use portcullis_api::http_route::{
    ERROR_PAGES_ANNOTATION, KEEP_ACCEPT_ENCODING_ANNOTATION, MAX_BODY_SIZE_ANNOTATION,
};
use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::quantity::parse_bytes;
use portcullis_model::{BodyLimit, RuleExtras};

use crate::base::causes::{Cause, INVALID_ERROR_PAGES, INVALID_FLAG_ANNOTATION, INVALID_MAX_BODY_SIZE};
use crate::base::finding::Finding;

/// How much of an invalid value a message quotes, in characters.
const MAX_QUOTED_CHARS: usize = 40;

/// What the annotations set for all rules of the route.
#[derive(Default)]
pub(crate) struct RouteAnnotations {
    pub(super) body_limit: Option<BodyLimit>,
    pub(super) error_pages: bool,
    pub(super) extras: RuleExtras,
    /// The problems of the annotations. An error among them makes every rule invalid.
    pub(super) findings: Vec<Finding>,
}

impl RouteAnnotations {
    pub(super) fn read(metadata: &ObjectMeta) -> RouteAnnotations {
        let mut annotations = RouteAnnotations::default();
        if let Some(size) = annotation_value(metadata, MAX_BODY_SIZE_ANNOTATION) {
            match parse_bytes(size) {
                Some(limit @ 1..) => annotations.body_limit = Some(BodyLimit { limit }),
                _ => annotations.report(
                    &INVALID_MAX_BODY_SIZE,
                    MAX_BODY_SIZE_ANNOTATION,
                    size,
                    "a size such as 10Mi",
                ),
            }
        }

        annotations.error_pages =
            annotations.read_flag(metadata, ERROR_PAGES_ANNOTATION, &INVALID_ERROR_PAGES);
        annotations.extras.keeps_accept_encoding =
            annotations.read_flag(metadata, KEEP_ACCEPT_ENCODING_ANNOTATION, &INVALID_FLAG_ANNOTATION);
        annotations
    }

    /// Whether the annotation `name` is `true`. A value other than `true` or `false` is reported with `cause`.
    fn read_flag(&mut self, metadata: &ObjectMeta, name: &'static str, cause: &'static Cause) -> bool {
        match annotation_value(metadata, name) {
            None | Some("false") => false,
            Some("true") => true,
            Some(other) => {
                self.report(cause, name, other, "true or false");
                false
            }
        }
    }

    pub(super) fn errors(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.is_error())
    }

    fn report(&mut self, cause: &'static Cause, name: &'static str, value: &str, expected: &str) {
        let path = FieldPath::of("metadata").field("annotations").key(name);
        let quoted: String = value.chars().take(MAX_QUOTED_CHARS).collect();
        self.findings.push(Finding::new(
            cause,
            path,
            format!("{name} is {quoted:?}, and should be {expected}"),
        ));
    }
}

/// The value of an annotation, without the white space around it.
fn annotation_value<'m>(metadata: &'m ObjectMeta, name: &str) -> Option<&'m str> {
    Some(metadata.annotations.as_ref()?.get(name)?.trim())
}
