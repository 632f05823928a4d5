//! JSON Patch (RFC 6902) as Envoy Gateway extends it: a JSONPath (RFC 9535) may select the targets, and `add` creates
//! missing parents.

use std::sync::LazyLock;

use regex::Regex;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use serde_json_path::JsonPath;

/// One operation.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PatchOperation {
    /// `add`, `remove`, `replace`, `move`, `copy` or `test`.
    pub op: String,
    /// The target as a JSON Pointer, relative to the matches of `json_path` if that is set.
    pub path: Option<String>,
    /// The targets as a JSONPath.
    pub json_path: Option<String>,
    /// The source, for `move` and `copy`.
    pub from: Option<String>,
    /// The value, for `add`, `replace` and `test`.
    pub value: Option<Value>,
}

/// Why an operation does not apply.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OperationError {
    #[error("{0}: {1}")]
    JsonPath(String, serde_json_path::ParseError),
    #[error("{0} matches nothing")]
    NoMatch(String),
    #[error(transparent)]
    Incomplete(#[from] serde_json::Error),
    #[error(transparent)]
    Failed(json_patch::PatchErrorKind),
}

impl PatchOperation {
    /// The value, if this operation is an `add` without a target, and so adds a whole document.
    pub(crate) fn added_document(&self) -> Option<&Value> {
        let has_path = self.path.as_ref().is_some_and(|path| !path.is_empty());
        let has_json_path = self.json_path.as_ref().is_some_and(|path| !path.is_empty());
        if self.op != "add" || has_path || has_json_path {
            return None;
        }
        self.value.as_ref()
    }

    /// Applies this operation to each of its targets. After an error, the document may be partly changed.
    pub(crate) fn apply(&self, document: &mut Value) -> Result<(), OperationError> {
        for target in self.targets(document)? {
            if self.op == "add" {
                add_parents(document, &target);
            } else if self.op == "replace" {
                add_missing_field(document, &target);
            }

            let operation = serde_json::from_value(self.standard_operation(&target))?;
            json_patch::patch(document, &[operation]).map_err(|error| OperationError::Failed(error.kind))?;
        }
        Ok(())
    }

    /// This operation as plain JSON Patch, for one target.
    fn standard_operation(&self, target: &str) -> Value {
        let mut fields = Map::new();
        fields.insert("op".to_owned(), json!(self.op));
        fields.insert("path".to_owned(), json!(target));
        if let Some(from) = &self.from {
            fields.insert("from".to_owned(), json!(from));
        }
        if let Some(value) = &self.value {
            fields.insert("value".to_owned(), value.clone());
        }
        Value::Object(fields)
    }

    /// The targets as JSON Pointers. They are in reverse order, so that removing an item from a list does not shift the indexes
    /// of the targets that are still to be processed.
    fn targets(&self, document: &Value) -> Result<Vec<String>, OperationError> {
        let relative_pointer = self.path.as_deref().unwrap_or_default();
        let Some(expression) = self.json_path.as_ref().filter(|expression| !expression.is_empty()) else {
            return Ok(vec![relative_pointer.to_owned()]);
        };

        let path = JsonPath::parse(&standard_json_path(expression))
            .map_err(|error| OperationError::JsonPath(expression.clone(), error))?;
        let matches = path.query_located(document);

        // Without a leading slash, `path` is not a JSON Pointer that could be appended as it is.
        let separator =
            if relative_pointer.is_empty() || relative_pointer.starts_with('/') { "" } else { "/" };
        let mut pointers: Vec<String> = matches
            .locations()
            .map(|location| format!("{}{separator}{relative_pointer}", location.to_json_pointer()))
            .collect();
        if pointers.is_empty() {
            return Err(OperationError::NoMatch(expression.clone()));
        }
        pointers.reverse();
        Ok(pointers)
    }
}

/// Rewrites a JSONPath to conform to the RFC. Envoy Gateway's library also accepts a path without the leading `$`, and the
/// operator `@.field =~ 'regex'`.
fn standard_json_path(expression: &str) -> String {
    static REGEX_OPERATOR: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r#"(@[\w.]*)\s*=~\s*('[^']*'|"[^"]*")"#).ok());

    let root = match expression.bytes().next() {
        Some(b'$') => "",
        Some(b'.' | b'[') => "$",
        _ => "$.",
    };
    let rewritten =
        REGEX_OPERATOR.as_ref().map(|operator| operator.replace_all(expression, "search($1, $2)"));
    format!("{root}{}", rewritten.as_deref().unwrap_or(expression))
}

/// Creates the field that a `replace` operation targets, if its message lacks that field.
///
/// `replace` fails on a missing field. But patches are written for Envoy Gateway, which sets some fields that we leave at
/// their default, and protobuf JSON omits those. A misspelt name is still caught, when the message is encoded.
fn add_missing_field(document: &mut Value, pointer: &str) {
    if let Some((parent, name)) = pointer.rsplit_once('/')
        && let Some(Value::Object(fields)) = document.pointer_mut(parent)
    {
        fields.entry(unescape(name)).or_insert(Value::Null);
    }
}

/// Decodes one token of a JSON Pointer (RFC 6901 §4).
fn unescape(token: &str) -> String {
    token.replace("~1", "/").replace("~0", "~")
}

/// Creates the missing members on the way to a pointer's target. They may be missing only because protobuf JSON omits empty
/// lists and messages. A member becomes a list if the next token is an index, and otherwise an object.
fn add_parents(document: &mut Value, pointer: &str) {
    let tokens: Vec<&str> = pointer.split('/').skip(1).collect();
    let mut parent = document;
    for (token, next_token) in tokens.iter().zip(tokens.iter().skip(1)) {
        let is_list = *next_token == "-" || next_token.parse::<usize>().is_ok();
        let empty = if is_list { json!([]) } else { json!({}) };
        let Some(child) = child_or_insert(parent, token, empty) else { return };
        parent = child;
    }
}

/// The member of `parent` that a pointer's token names. It is created as `empty` if an object lacks it, or if it would
/// be the next item of a list. `None` if there can be no such member.
fn child_or_insert<'v>(parent: &'v mut Value, token: &str, empty: Value) -> Option<&'v mut Value> {
    match parent {
        Value::Object(fields) => Some(fields.entry(unescape(token)).or_insert(empty)),
        Value::Array(items) => {
            let index: usize = token.parse().ok()?;
            if index == items.len() {
                items.push(empty);
            }
            items.get_mut(index)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn patched(operation: Value) -> Result<Value, String> {
        let mut document = json!({"routes": [{"name": "a/0"}, {"name": "b/0"}]});
        let operation: PatchOperation = serde_json::from_value(operation).unwrap();
        operation.apply(&mut document).map(|()| document).map_err(|error| error.to_string())
    }

    #[test]
    fn add_creates_missing_parents() {
        let added = patched(json!({"op": "add", "path": "/routes/1/a~1b/list/0/x", "value": 1})).unwrap();
        assert_eq!(added["routes"][1], json!({"name": "b/0", "a/b": {"list": [{"x": 1}]}}));
        let beyond_the_end = patched(json!({"op": "add", "path": "/routes/3/x", "value": 1}));
        assert_eq!(beyond_the_end, Err("path is invalid".to_owned()));
    }

    #[test]
    fn json_paths_are_read_in_envoy_gateways_dialect() {
        for expression in [
            "$.routes[1]",
            "routes[?(@.name=='b/0')]",
            "..routes[?match(@.name, 'b/.*')]",
            "..routes[?(@.name =~ '^b')]",
        ] {
            let added = patched(json!({"op": "add", "jsonPath": expression, "path": "x", "value": 1}));
            assert_eq!(
                added,
                Ok(json!({"routes": [{"name": "a/0"}, {"name": "b/0", "x": 1}]})),
                "{expression}"
            );
        }
        let nothing = patched(json!({"op": "remove", "jsonPath": "..other"}));
        assert_eq!(nothing, Err("..other matches nothing".to_owned()));
    }
}
