//! A CEL condition on a request that has not been forwarded yet, as in an authorization rule.
//!
//! It is kept in two forms, one for each proxy (engine): a syntax tree for Envoy, and a compiled condition for
//! Portcullis's own native proxy.

use std::fmt;

use crate::compiler::{self, Phase};
use crate::{Condition, ConditionError, SyntaxNode};

/// A CEL expression that is true or false for a request. Two conditions are equal if their source texts are.
pub struct RequestCondition {
    source: Box<str>,
    syntax: SyntaxNode,
    compiled: Result<Condition, ConditionError>,
}

impl RequestCondition {
    /// Parses and compiles an expression.
    ///
    /// An attribute that the native proxy lacks is not an error here, since Envoy may have it. Only
    /// [`compiled`](Self::compiled) reports it.
    ///
    /// # Errors
    /// If it is invalid, exceeds a limit, or uses a function that neither engine has.
    pub fn new(source: &str) -> Result<RequestCondition, ConditionError> {
        compiler::parse(source, |tree| {
            // The `0` is the depth of the root.
            let syntax = SyntaxNode::new(&tree, 0)?;
            Ok(RequestCondition {
                source: source.into(),
                syntax,
                compiled: compiler::compile(tree, Phase::Request),
            })
        })
    }

    /// The regular expressions that [`new`](Self::new) would compile. The list is empty if the expression does not
    /// parse.
    #[must_use]
    pub fn patterns(source: &str) -> Vec<String> {
        compiler::parse(source, |tree| {
            Ok(compiler::patterns(&tree, 0).into_iter().map(str::to_owned).collect())
        })
        .unwrap_or_default()
    }

    /// The expression as written.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.source
    }

    /// The form for Envoy.
    #[must_use]
    pub fn syntax(&self) -> &SyntaxNode {
        &self.syntax
    }

    /// The form for the native proxy.
    ///
    /// # Errors
    /// If only Envoy has one of its attributes or functions.
    pub fn compiled(&self) -> Result<&Condition, &ConditionError> {
        self.compiled.as_ref()
    }

    /// Whether the condition's value may depend on the request's path.
    #[must_use]
    pub fn reads_path(&self) -> bool {
        self.syntax.reads_path()
    }

    /// Whether the condition's value may depend on the client's address or port.
    #[must_use]
    pub fn reads_source(&self) -> bool {
        self.syntax.reads_variable("source")
    }
}

impl PartialEq for RequestCondition {
    fn eq(&self, other: &RequestCondition) -> bool {
        self.source == other.source
    }
}

impl Eq for RequestCondition {}

impl fmt::Debug for RequestCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.source, f)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{Attribute, AttributeValue};

    #[test]
    fn every_way_to_read_the_path_is_recognized() {
        for (source, expected) in [
            ("request.path.startsWith('/a')", true),
            ("'/a' in [request['url_path']]", true),
            ("request.headers[':PATH'] == '/a'", true),
            ("request.headers[':pa' + 'th'] == '/a'", true),
            ("request['pa' + 'th'] == '/a'", true),
            ("request.path in request.headers", true),
            ("'a' in request.headers && request.headers['a'] == request.query", false),
            ("has(request.headers.path) || request.method == 'path'", false),
        ] {
            assert_eq!(RequestCondition::new(source).unwrap().reads_path(), expected, "{source}");
        }
    }

    #[test]
    fn metadata_is_read_by_namespace_and_a_missing_key_is_an_error() {
        let value_of = |attribute: &Attribute| {
            let is_set = *attribute == Attribute::Metadata("n".into());
            is_set.then(|| AttributeValue::Json(json!({"user": {"age": 30, "roles": ["a"]}})))
        };
        for (source, expected) in [
            ("'a' in metadata.filter_metadata['n'].user['roles']", Some(true)),
            ("metadata.filter_metadata.n.user.age > 40", Some(false)),
            ("has(metadata.filter_metadata.n.user.name)", Some(false)),
            ("'other' in metadata.filter_metadata", Some(false)),
            ("metadata.filter_metadata.n.user.name == 'a'", None),
            ("metadata.filter_metadata.other.user == 'a'", None),
            ("metadata.filter_metadata.n.user.age.years == 1", None),
            ("metadata.filter_metadata.n.user", None),
        ] {
            let condition = RequestCondition::new(source).unwrap();
            assert_eq!(condition.compiled().unwrap().evaluate(value_of), expected, "{source}");
        }
    }

    #[test]
    fn the_patterns_of_an_expression_share_one_limit() {
        let error = |pattern: &str, count| {
            let source = vec![format!("request.path.matches('{pattern}')"); count].join(" || ");
            RequestCondition::new(&source).unwrap().compiled().err().cloned()
        };
        assert_eq!(error("[a-z]{4000}", 1), None);
        assert_eq!(error("[a-z]{4000}", 20), Some(ConditionError::Pattern("[a-z]{4000}".to_owned())));
        assert_eq!(error("^/api/v[0-9]+/[a-z0-9-]{1,63}$", 20), None);
    }

    #[test]
    fn an_attribute_that_the_native_proxy_lacks_is_left_to_envoy() {
        for (source, name) in
            [("response.code == 200", "response.code"), ("xds.node.id == 'a'", "xds.node.id")]
        {
            let condition = RequestCondition::new(source).unwrap();
            assert_eq!(condition.compiled().unwrap_err(), &ConditionError::Attribute(name.to_owned()));
        }
        assert_eq!(
            RequestCondition::new("[1].all(x, x > 0)"),
            Err(ConditionError::Function("all".to_owned()))
        );
    }
}
