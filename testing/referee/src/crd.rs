//! Lists every constraint in the CRDs that can reject an object.
//!
//! A constraint on one field is also called a site. The referee runs the API server's own validation code.

use std::fmt;

use serde_json::Value;

use crate::{Cause, Referee};

/// One served version of a kind.
#[derive(Debug)]
pub struct Version {
    /// The kind, such as `HTTPRoute`.
    pub kind: String,
    /// The `apiVersion` of its objects.
    pub api_version: String,
    /// The schema of the whole object.
    pub schema: Value,
    /// All constraints that apply when an object is created.
    pub sites: Vec<Constraint>,
}

/// One constraint on one field.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Constraint {
    /// The field, as a schema path such as `spec.listeners[].name`.
    pub path: String,
    /// The constraint.
    pub limit: Limit,
}

/// A schema constraint on a value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Limit {
    /// The field is required.
    Required,
    /// The JSON type.
    Type(String),
    /// The format. The API server checks those of integers, timestamps and addresses.
    Format(String),
    /// The allowed values.
    Enum(Vec<String>),
    /// A regular expression.
    Pattern,
    /// The minimum number of characters.
    MinLength(u64),
    /// The maximum number of characters.
    MaxLength(u64),
    /// The minimum number of list entries.
    MinItems(u64),
    /// The maximum number of list entries.
    MaxItems(u64),
    /// An object or map must not be empty.
    NotEmpty,
    /// The maximum number of map keys.
    MaxProperties(u64),
    /// The minimum value.
    Minimum(i64),
    /// The maximum value.
    Maximum(i64),
    /// List entries are unique, as a whole or in these keys.
    Unique(Vec<String>),
    /// The value matches exactly one of several schemas.
    OneOf,
    /// A CEL rule, identified by its message.
    Rule(String),
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {:?}", self.path, self.limit)
    }
}

/// Every served version of the referee's CRDs, or of the [`selected_kind`].
pub fn versions(referee: &Referee) -> Vec<Version> {
    let crds = referee.read(referee.crds());
    let mut versions: Vec<Version> = crds.iter().flat_map(|crd| versions_of(&crd.object["spec"])).collect();
    if let Some(kind) = selected_kind() {
        versions.retain(|version| version.kind == kind);
        assert!(!versions.is_empty(), "no CRD defines {kind}");
    }
    versions
}

/// The kind to which `PORTCULLIS_KIND` limits the comparison, for a quick run while its types are being changed.
pub fn selected_kind() -> Option<String> {
    std::env::var("PORTCULLIS_KIND").ok()
}

fn versions_of(spec: &Value) -> Vec<Version> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let served = spec["versions"].as_array().unwrap().iter().filter(|version| version["served"] == true);
    served
        .map(|version| {
            let schema = version["schema"]["openAPIV3Schema"].clone();
            Version {
                kind: text(&spec["names"]["kind"]),
                api_version: format!("{}/{}", text(&spec["group"]), text(&version["name"])),
                sites: sites_of(&schema),
                schema,
            }
        })
        .collect()
}

impl Version {
    /// The index of the constraint that `cause` reports.
    pub fn site_of(&self, cause: &Cause) -> Option<usize> {
        let path = self.schema_path(&cause.path)?;
        // A duplicate is reported at the second entry, not at the list.
        let path = if cause.kind == "FieldValueDuplicate" { path.strip_suffix("[]")? } else { &path };
        self.sites.iter().position(|site| site.path == path && site.limit.is_reported_by(cause))
    }

    /// Converts a field path to a schema path, in which `{}` stands for a map key.
    pub fn schema_path(&self, path: &str) -> Option<String> {
        let (mut schema, mut rest, mut found) = (&self.schema, path, String::new());
        while !rest.is_empty() {
            if let Some(values) = schema.get("additionalProperties").filter(|values| values.is_object()) {
                found.push_str("{}");
                if values["type"] != "object" {
                    return Some(found); // the rest is the key, even if it contains dots
                }
                let key = rest.strip_prefix(['.', '[']).unwrap_or(rest);
                rest = &key[key.find(['.', '[', ']']).unwrap_or(key.len())..];
                rest = rest.strip_prefix(']').unwrap_or(rest);
                schema = values;
                continue;
            }
            if let Some(after) = rest.strip_prefix('[') {
                (_, rest) = after.split_once(']')?;
                schema = schema.get("items")?;
                found.push_str("[]");
            } else {
                let field = rest.strip_prefix('.').unwrap_or(rest);
                let end = field.find(['.', '[']).unwrap_or(field.len());
                let (name, after) = field.split_at(end);
                schema = schema.get("properties")?.get(name)?;
                if !found.is_empty() {
                    found.push('.');
                }
                found.push_str(name);
                rest = after;
            }
        }
        Some(found)
    }
}

/// Every property below `spec` and `status` with its schema, as schema paths, innermost first.
pub fn properties(schema: &Value) -> Vec<(String, &Value)> {
    let mut found = Vec::new();
    for part in ["spec", "status"] {
        if let Some(schema) = schema["properties"].get(part) {
            collect(part.to_owned(), schema, &mut found);
        }
    }
    found
}

fn sites_of(schema: &Value) -> Vec<Constraint> {
    let required = |path: String| Constraint { path, limit: Limit::Required };
    let mut sites: Vec<Constraint> = required_in(schema).map(|name| required(name.to_owned())).collect();
    let forbidden = forbidden(schema);
    for (path, schema) in properties(schema) {
        if forbidden.iter().any(|never| is_at_or_below(&path, never)) {
            continue;
        }
        sites.extend(limits_of(schema).into_iter().map(|limit| Constraint { path: path.clone(), limit }));
        sites.extend(required_in(schema).map(|name| required(format!("{path}.{name}"))));
    }
    sites
}

fn is_at_or_below(path: &str, other: &str) -> bool {
    path.strip_prefix(other).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[', '{']))
}

/// Rules that reject a property in other words than `!has(self.name)`, each with that property's relative path.
const FORBIDDING_RULES: [(&str, &str); 6] = [
    ("self.all(r, !has(r.cost) || !has(r.cost.response))", "[].cost.response"),
    ("self.all(r, !has(r.limit.fromMetadata))", "[].limit.fromMetadata"),
    ("!has(self.remove) || size(self.remove) == 0", ".remove"),
    ("self.type == 'ReplaceFullPath'", ".replacePrefixMatch"),
    ("!has(self.backendSettings) || !has(self.backendSettings.http1)", ".backendSettings.http1"),
    ("!has(self.backendSettings) || !has(self.backendSettings.http3)", ".backendSettings.http3"),
];

/// The properties that a rule always rejects. No constraint below them can be satisfied.
fn forbidden(schema: &Value) -> Vec<String> {
    let mut found = Vec::new();
    for (path, schema) in properties(schema) {
        for rule in rules_of(schema).filter_map(|rule| rule["rule"].as_str()) {
            let indirect = FORBIDDING_RULES.iter().find(|(known, _)| *known == rule);
            found.extend(indirect.map(|(_, below)| format!("{path}{below}")));
            let name = rule.strip_prefix("!has(self.").and_then(|rest| rest.strip_suffix(')'));
            let is_name = |name: &&str| name.chars().all(char::is_alphanumeric);
            found.extend(name.filter(is_name).map(|name| format!("{path}.{name}")));
        }
    }
    found
}

fn collect<'a>(path: String, schema: &'a Value, found: &mut Vec<(String, &'a Value)>) {
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        collect(format!("{path}.{name}"), field, found);
    }
    for (step, inner) in [("[]", "items"), ("{}", "additionalProperties")] {
        if let Some(inner) = schema.get(inner).filter(|inner| inner.is_object()) {
            collect(format!("{path}{step}"), inner, found);
        }
    }
    found.push((path, schema));
}

/// The required fields, except those with a default, which are never missing.
fn required_in(schema: &Value) -> impl Iterator<Item = &str> {
    let names = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
    names.filter(|name| schema["properties"][name].get("default").is_none())
}

fn limits_of(schema: &Value) -> Vec<Limit> {
    let size = |name: &str| schema[name].as_u64().filter(|size| *size > 0);
    let number = |name: &str| schema[name].as_i64();
    let mut limits: Vec<Limit> = type_of(schema).map(Limit::Type).into_iter().collect();
    let listed =
        |values: &Value| Limit::Enum(values.as_array().unwrap().iter().map(Value::to_string).collect());
    limits.extend(keyword_values(schema, "enum").first().map(|values| listed(values)));
    limits.extend(keyword_values(schema, "pattern").first().map(|_| Limit::Pattern));
    limits.extend(size("minLength").map(Limit::MinLength));
    limits.extend(size("maxLength").map(Limit::MaxLength));
    limits.extend(size("minItems").map(Limit::MinItems));
    limits.extend(size("maxItems").map(Limit::MaxItems));
    limits.extend(size("minProperties").map(|_| Limit::NotEmpty));
    limits.extend(size("maxProperties").map(Limit::MaxProperties));
    limits.extend(number("minimum").map(Limit::Minimum));
    limits.extend(number("maximum").map(Limit::Maximum));
    limits.extend(format_of(schema).map(|format| Limit::Format(format.to_owned())));
    limits.extend(unique_in(schema).map(Limit::Unique));
    limits.extend(schema["oneOf"].is_array().then_some(Limit::OneOf));
    // A violation names only the message, so neighbouring rules that share one count as one.
    let mut messages: Vec<&str> = rules_of(schema).map(|rule| rule["message"].as_str().unwrap()).collect();
    messages.dedup();
    limits.extend(messages.into_iter().map(|message| Limit::Rule(message.to_owned())));
    limits
}

/// The type, if the API server reports it as such. For timestamps, bytes and CIDRs it only reports the format.
fn type_of(schema: &Value) -> Option<String> {
    let is_reported_as_format = matches!(schema["format"].as_str(), Some("date-time" | "byte" | "cidr"));
    let name = schema["type"].as_str().filter(|_| !is_reported_as_format);
    let either = || (schema["x-kubernetes-int-or-string"] == true).then_some(INT_OR_STRING);
    name.or_else(either).map(str::to_owned)
}

/// The API server's name for the int-or-string type.
const INT_OR_STRING: &str = "integer,string";

/// The distinct values of a keyword in a schema and its `allOf`.
pub fn keyword_values<'a>(schema: &'a Value, keyword: &str) -> Vec<&'a Value> {
    let all_of = schema["allOf"].as_array().into_iter().flatten();
    let mut values: Vec<&Value> = Vec::new();
    for value in std::iter::once(schema).chain(all_of).filter_map(|schema| schema.get(keyword)) {
        if !values.contains(&value) {
            values.push(value);
        }
    }
    values
}

/// The format, if it rejects more than the other constraints do. A number beyond int32 also exceeds any maximum,
/// and the API server does not treat one beyond int64 as an integer.
fn format_of(schema: &Value) -> Option<&str> {
    let format = schema["format"].as_str()?;
    (format != "int64" && schema.get("maximum").is_none()).then_some(format)
}

fn unique_in(schema: &Value) -> Option<Vec<String>> {
    let keys = schema["x-kubernetes-list-map-keys"].as_array().into_iter().flatten();
    match schema["x-kubernetes-list-type"].as_str()? {
        "set" => Some(Vec::new()),
        "map" => Some(keys.map(|key| key.as_str().unwrap().to_owned()).collect()),
        _ => None,
    }
}

/// The CEL rules that apply to a new object, which excludes transition rules (`oldSelf`).
pub fn rules_of(schema: &Value) -> impl Iterator<Item = &Value> {
    let rules = schema["x-kubernetes-validations"].as_array().into_iter().flatten();
    rules.filter(|rule| !rule["rule"].as_str().unwrap().contains("oldSelf"))
}

impl Limit {
    /// Whether a cause at the right path reports this constraint.
    fn is_reported_by(&self, cause: &Cause) -> bool {
        let mentions = |text: &str| cause.kind == "FieldValueInvalid" && cause.message.contains(text);
        let is = |kind: &str| cause.kind == kind;
        let of_type = |name: &str| {
            is("FieldValueTypeInvalid") && cause.message.contains(&format!("must be of type {name}:"))
        };
        match self {
            Self::Required => is("FieldValueRequired"),
            Self::Type(name) => of_type(name),
            Self::Format(name) => of_type(name) || mentions(&format!("with format {name}")),
            Self::Enum(_) => is("FieldValueNotSupported"),
            Self::Pattern => mentions("in body should match"),
            Self::MinLength(_) => mentions("chars long"),
            Self::MaxLength(_) => is("FieldValueTooLong"),
            Self::MinItems(_) | Self::NotEmpty => mentions("should have at least"),
            Self::MaxItems(_) | Self::MaxProperties(_) => is("FieldValueTooMany"),
            Self::Minimum(_) => mentions("greater than or equal"),
            Self::Maximum(_) => mentions("less than or equal"),
            Self::Unique(_) => is("FieldValueDuplicate"),
            Self::OneOf => mentions("one and only one schema"),
            Self::Rule(message) => {
                // An API server puts the value before the message.
                let text = cause.message.split(" evaluating rule: ").last().unwrap_or_default();
                let after_value =
                    || text.strip_suffix(message.as_str()).is_some_and(|rest| rest.ends_with(": "));
                is("FieldValueInvalid") && (text == message || after_value())
            }
        }
    }
}
