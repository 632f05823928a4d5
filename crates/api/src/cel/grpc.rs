//! CRD validation rules for the methods that GRPCRoutes match.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{CelRule, node::Node};
use crate::{
    diagnostic::{Rule, Severity},
    patterns::{GRPC_METHOD, GRPC_SERVICE, Pattern},
};

pub(crate) static METHOD_MATCH: Rule = Rule {
    code: "PC0226",
    severity: Severity::Error,
    summary: "a gRPC method match that can never match",
    hint: "name the service (package.Service), the method, or both, without slashes",
};

// `type` has a default, so it is present by now. The test for it only mirrors the CRD's expression.
static SERVICE_OR_METHOD: CelRule = CelRule {
    rule: &METHOD_MATCH,
    message: "service or method must be given",
    expression_hash: "6cb81017",
    holds: |method_match| {
        !method_match.has("type") || method_match.has("service") || method_match.has("method")
    },
};

/// Whether a field of an exact method match is absent or fits the pattern. True for other types of match.
fn is_exact_field_valid(method_match: Node<'_>, field: &str, pattern: &Pattern) -> bool {
    let is_exact = matches!(method_match.text_of("type"), "" | "Exact");
    let value = method_match.get(field);
    !is_exact || value.is_none_or(|value| pattern.matches(value.text()))
}

static VALID_SERVICE: CelRule = CelRule {
    rule: &METHOD_MATCH,
    message: "service must be names of letters, digits and _, separated by dots",
    expression_hash: "fb8615af",
    holds: |method_match| is_exact_field_valid(method_match, "service", &GRPC_SERVICE),
};

static VALID_METHOD: CelRule = CelRule {
    rule: &METHOD_MATCH,
    message: "method must be a name of letters, digits and _",
    expression_hash: "7797fc31",
    holds: |method_match| is_exact_field_valid(method_match, "method", &GRPC_METHOD),
};

/// The rules of a method match.
pub(crate) static GRPC_METHOD_MATCH: &[&CelRule] = &[&SERVICE_OR_METHOD, &VALID_SERVICE, &VALID_METHOD];
