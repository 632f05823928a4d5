//! Lists our schemas' constraints, for comparison with the CRDs.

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
    /// Its value. For `oneOf` it is `true`, and for `x-kubernetes-validations` the first eight hexadecimal digits
    /// of the SHA-256 of the rule's expression. A property may have several validations and several patterns.
    pub value: Value,
}

/// All constraints of a kind's version, for comparison with its CRD. Empty for built-in kinds and unserved
/// versions.
pub fn constraints(kind: Kind, version: &str) -> Vec<Constraint> {
    let mut listing = Listing::default();
    if let Some(served) = served(kind, version) {
        listing.schema("", &served.schema);
    }
    listing.0
}

#[derive(Default)]
struct Listing(Vec<Constraint>);

impl Listing {
    fn push(&mut self, path: &str, keyword: &'static str, value: impl Into<Value>) {
        self.0.push(Constraint { path: path.to_owned(), keyword, value: value.into() });
    }

    fn push_some(&mut self, path: &str, keyword: &'static str, value: Option<impl Into<Value>>) {
        if let Some(value) = value {
            self.push(path, keyword, value);
        }
    }

    fn schema(&mut self, path: &str, schema: &Schema) {
        for rule in &schema.rules {
            self.push(path, "x-kubernetes-validations", rule.expression_hash);
        }
        if schema.address {
            self.push(path, "oneOf", true);
        }
        self.push_some(path, "minProperties", Some(schema.min_properties).filter(|min| *min > 0));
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
        self.push_some(path, "minItems", Some(list.min_items).filter(|min| *min > 0));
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
        let min = Some(text.limits.min_length).filter(|min| *min > 0);
        self.push_some(path, "minLength", min);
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
        self.push_some(path, "format", integer.int32.then_some("int32"));
    }
}
