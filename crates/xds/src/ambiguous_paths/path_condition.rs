//! Encodes the path conditions of rate limits and authorization rules for route metadata, where `check.lua` reads it.
//!
//! That script rejects paths such as `//login`, which avoid a limit on `/login` although a backend may read them as
//! that path. A limit may cover only some of a rule's paths, so the script needs to know which.

use envoy_types::pb::google::protobuf::value::Kind;
use envoy_types::pb::google::protobuf::{ListValue, Value};
use portcullis_model::{AuthorizationRule, AuthorizationRules, Invertible, PathMatch, Pattern};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::literal::Extractor;

use crate::routes::matching::{normalized_path, normalized_prefix};

/// Encodes a path condition as the list `[kind, text, invert]`.
///
/// Lua has no regular expressions. So the text of a `regex` condition is only the prefix that all its matches start
/// with, and the script assumes that any path with that prefix may match.
pub(super) fn encode(paths: Invertible<&PathMatch>) -> Kind {
    let (kind, text) = match paths.condition {
        PathMatch::Exact(path) => ("exact", normalized_path(path).into_owned()),
        PathMatch::Prefix(path) => ("prefix", normalized_prefix(path)),
        PathMatch::Regex(pattern) => ("regex", literal_prefix(pattern).unwrap_or_default()),
        // The script cannot evaluate a match on a gRPC call, so any path may match.
        PathMatch::Call(_) => ("regex", String::new()),
    };
    condition(kind, text, paths.invert)
}

/// Encodes, as a list, the conditions for the paths that authorization rules are stricter for: the paths that a Deny rule
/// matches, or that an Allow rule does not match. `None` if the rules treat all paths alike.
pub(super) fn restricted_paths(authorization: &AuthorizationRules) -> Option<Kind> {
    let paths = authorization.rules.iter().filter_map(AuthorizationRule::restricted_paths);
    let mut conditions: Vec<Kind> = paths.map(encode).collect();

    // The script cannot evaluate a CEL expression that reads the path. So the expression is encoded as a regular
    // expression with an empty prefix, which any path may match.
    if authorization.has_path_expression() {
        conditions.push(condition("regex", String::new(), false));
    }

    if conditions.is_empty() { None } else { Some(list(conditions)) }
}

fn condition(kind: &str, text: String, invert: bool) -> Kind {
    list([Kind::StringValue(kind.to_owned()), Kind::StringValue(text), Kind::BoolValue(invert)])
}

fn list(items: impl IntoIterator<Item = Kind>) -> Kind {
    Kind::ListValue(ListValue { values: items.into_iter().map(|kind| Value { kind: Some(kind) }).collect() })
}

/// The text that every path that matches `pattern` starts with. `None` if that cannot be determined.
fn literal_prefix(pattern: &Pattern) -> Option<String> {
    let syntax = ParserBuilder::new().unicode(false).utf8(false).build().parse(pattern.as_str()).ok()?;
    let literals = Extractor::new().extract(&syntax);
    let prefix = literals.longest_common_prefix()?;

    // An authorization rule's regular expression may also cover the query. The script compares only the path, so the
    // prefix is cut at the `?`.
    let path = prefix.split(|byte| *byte == b'?').next()?;
    String::from_utf8(path.to_vec()).ok()
}
