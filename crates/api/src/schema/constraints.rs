//! Lists our schemas' constraints. The schemas are written by hand, so tests compare this list with the real CRDs.

use serde_json::Value;

use super::{Field, Integer, List, Schema, Shape, Text, TextFormat, Unique, served};
use crate::kind::Kind;

/// One constraint of our schema on a property, in CRD terms.
#[derive(Clone, Debug, PartialEq)]
pub struct Constraint {
    /// The property: fields joined by dots, `[]` for the items of a list, `{}` for the values of a
    /// map, such as `spec.listeners[].tls.options{}`.
    pub path: String,
    /// The CRD's keyword: `type`, `required` (of the property itself), `default`, `enum`,
    /// `pattern`, `format`, `minLength`, `maxLength`, `minItems`, `maxItems`, `minProperties`, `maxProperties`,
    /// `minimum`, `maximum`, `oneOf`, `x-kubernetes-int-or-string`, `x-kubernetes-list-type`,
    /// `x-kubernetes-list-map-keys`, `x-kubernetes-preserve-unknown-fields` or `x-kubernetes-validations`.
    pub keyword: &'static str,
    /// The keyword's value. For `oneOf` it is `true`. For `x-kubernetes-validations` it is the first eight hexadecimal
    /// digits of the SHA-256 of the rule's expression. A property may have several validations and several patterns.
    pub value: Value,
}

/// All constraints of a kind's version, for comparison with its CRD. Empty for built-in kinds and unserved
/// versions.
pub fn constraints(kind: Kind, version: &str) -> Vec<Constraint> {
    let mut collector = ConstraintCollector::default();
    if let Some(served) = served(kind, version) {
        collector.schema("", &served.schema);
    }
    collector.0
}

/// Collects constraints while it walks a schema. Each method adds those of one part, which is at `path`.
#[derive(Default)]
struct ConstraintCollector(Vec<Constraint>);

impl ConstraintCollector {
    fn push(&mut self, path: &str, keyword: &'static str, value: impl Into<Value>) {
        self.0.push(Constraint { path: path.to_owned(), keyword, value: value.into() });
    }

    fn push_some(&mut self, path: &str, keyword: &'static str, value: Option<impl Into<Value>>) {
        if let Some(value) = value {
            self.push(path, keyword, value);
        }
    }

    /// Adds a lower limit on a count, unless it is 0, which CRDs leave out.
    fn push_minimum(&mut self, path: &str, keyword: &'static str, min: usize) {
        if min > 0 {
            self.push(path, keyword, min);
        }
    }

    fn schema(&mut self, path: &str, schema: &Schema) {
        for rule in &schema.rules {
            self.push(path, "x-kubernetes-validations", rule.expression_hash);
        }
        if schema.address {
            self.push(path, "oneOf", true);
        }
        self.push_minimum(path, "minProperties", schema.min_properties);
        self.push_some(path, "maxProperties", schema.max_properties);

        match &schema.shape {
            Shape::Object(fields) => {
                self.push(path, "type", "object");
                for field in fields {
                    self.field(path, field);
                }
            }
            Shape::Map { values } => {
                self.push(path, "type", "object");
                self.schema(&format!("{path}{{}}"), values);
            }
            Shape::List(list) => self.list(path, list),
            Shape::Text(text) => self.text(path, text),
            Shape::Integer(integer) => self.integer(path, integer),
            Shape::Number => self.push(path, "type", "number"),
            Shape::Boolean => self.push(path, "type", "boolean"),
            Shape::IntOrText(patterns) => {
                self.push(path, "x-kubernetes-int-or-string", true);
                for pattern in patterns {
                    self.push(path, "pattern", pattern.source);
                }
            }
            Shape::Anything => self.push(path, "x-kubernetes-preserve-unknown-fields", true),
            Shape::Metadata => self.push(path, "type", "object"),
        }
    }

    fn field(&mut self, parent: &str, field: &Field) {
        let dot = if parent.is_empty() { "" } else { "." };
        let path = format!("{parent}{dot}{}", field.name);
        if field.required {
            self.push(&path, "required", true);
        }
        self.push_some(&path, "default", field.default.clone());
        self.schema(&path, &field.schema);
    }

    fn list(&mut self, path: &str, list: &List) {
        self.push(path, "type", "array");
        self.push_minimum(path, "minItems", list.min_items);
        self.push_some(path, "maxItems", list.max_items);
        match list.unique {
            Unique::Nothing => {}
            Unique::Values => self.push(path, "x-kubernetes-list-type", "set"),
            Unique::By(keys) => {
                self.push(path, "x-kubernetes-list-type", "map");
                self.push(path, "x-kubernetes-list-map-keys", keys.to_vec());
            }
        }
        self.schema(&format!("{path}[]"), &list.items);
    }

    fn text(&mut self, path: &str, text: &Text) {
        self.push(path, "type", "string");
        self.push_minimum(path, "minLength", text.limits.min_length);
        self.push_some(path, "maxLength", text.limits.max_length);
        self.push_some(path, "pattern", text.limits.pattern.map(|pattern| pattern.source));
        self.push_some(path, "enum", text.values.clone());
        self.push_some(path, "format", text.format.map(TextFormat::as_str));
    }

    fn integer(&mut self, path: &str, integer: &Integer) {
        self.push(path, "type", "integer");
        self.push_some(path, "minimum", integer.min);
        self.push_some(path, "maximum", integer.max);
        self.push_some(path, "enum", integer.values.clone());
        if integer.int32 {
            self.push(path, "format", "int32");
        }
    }
}
