//! Boundary-value inputs for comparing our admission with the API server's validation, generated from the CRD
//! schemas: for each structural constraint, a populated object with the constrained field changed. Several values
//! are tried, because only some violate nothing else.
//!
//! A site is the index of a constraint in its CRD version. A populated object is one of the examples in `objects/`,
//! which together set every field.

use portcullis_api::admission::MAX_DIAGNOSTICS_PER_RULE;
use serde_json::{Map, Value, json};

use crate::{
    coverage::{Expectation, TestCase},
    crd::{Limit, Version},
    path::{self, Step},
};

/// How much an object contains besides the field under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Size {
    /// Only required fields and scalars, which is fast to validate. The expectation fails where CEL rules require more.
    Minimal,
    /// A fully populated object.
    Populated,
}

/// How many occurrences of one constraint are tried in populated objects.
const MAX_OCCURRENCES: usize = 3;

/// Objects that just violate and just satisfy each structural constraint. `select` is given the index of the
/// version and that of the constraint (its site).
pub fn test_cases(
    versions: &[Version],
    populated: &[Value],
    size: Size,
    select: impl Fn(usize, usize) -> bool,
) -> Vec<TestCase> {
    let mut test_cases = Vec::new();
    for (number, version) in versions.iter().enumerate() {
        let sites = version
            .sites
            .iter()
            .enumerate()
            .filter(|(_, constraint)| !matches!(constraint.limit, Limit::Rule(_)));
        for (site, constraint) in sites.filter(|(site, _)| select(number, *site)) {
            let objects = populated.iter().filter(|object| object["kind"] == version.kind.as_str());
            let base_objects =
                objects.flat_map(|object| base_objects(object, version, &constraint.path, size));
            for (object, place) in base_objects.take(if size == Size::Minimal { 1 } else { MAX_OCCURRENCES })
            {
                for (expectation, object) in
                    violating_and_satisfying(&object, &place, site, &constraint.limit)
                {
                    test_cases.push(TestCase::new(
                        constraint.to_string(),
                        number,
                        version,
                        object,
                        expectation,
                    ));
                }
            }
        }
    }
    test_cases
}

fn base_objects(object: &Value, version: &Version, path: &str, size: Size) -> Vec<(Value, Vec<Step>)> {
    let places = path::instances(object, path).into_iter().take(MAX_OCCURRENCES);
    match size {
        Size::Populated => places.map(|place| (object.clone(), place)).collect(),
        Size::Minimal => places.map(|place| minimal(object, &version.schema, &place)).collect(),
    }
}

/// Removes all optional lists and objects except those on the path to `place`. Returns the object and the new path.
fn minimal(object: &Value, schema: &Value, place: &[Step]) -> (Value, Vec<Step>) {
    let mut minimal = without_optional(object, schema, Some(place));
    minimal["metadata"] = object["metadata"].clone();
    let first = |step: &Step| match step {
        Step::Index(_) => Step::Index(0),
        field @ Step::Field(_) => field.clone(),
    };
    (minimal, place.iter().map(first).collect())
}

fn without_optional(value: &Value, schema: &Value, place: Option<&[Step]>) -> Value {
    let next_step = place.and_then(<[Step]>::split_first);
    match (value, next_step) {
        _ if place.is_some_and(<[Step]>::is_empty) => value.clone(),
        (Value::Array(list), Some((Step::Index(index), rest))) => {
            json!([without_optional(&list[*index], &schema["items"], Some(rest))])
        }
        (Value::Array(list), _) => {
            list.iter().take(1).map(|entry| without_optional(entry, &schema["items"], None)).collect()
        }
        (Value::Object(fields), next_step) if schema["properties"].is_object() => {
            let required = schema["required"].as_array();
            let is_required =
                |name: &str| required.is_some_and(|names| names.iter().any(|known| known == name));
            let keep = |(name, value): (&String, &Value)| {
                let rest = next_step.filter(|(step, _)| **step == Step::Field(name.clone()));
                let stays = rest.is_some() || is_required(name) || !(value.is_object() || value.is_array());
                let schema = &schema["properties"][name];
                stays.then(|| (name.clone(), without_optional(value, schema, rest.map(|(_, rest)| rest))))
            };
            Value::Object(fields.iter().filter_map(keep).collect())
        }
        _ => value.clone(),
    }
}

fn violating_and_satisfying(
    object: &Value,
    place: &[Step],
    site: usize,
    limit: &Limit,
) -> Vec<(Expectation, Value)> {
    let value = path::get(object, place).unwrap();
    let (bad, mut good) = values(value, limit);
    good.push(value.clone());
    let violated = bad.into_iter().map(|bad| path::with(object, place, bad));
    let lacking = (*limit == Limit::Required).then(|| path::without(object, place));
    let violating =
        violated.chain(lacking).map(|object| (Expectation::Violates { site, besides: Vec::new() }, object));
    let satisfying =
        good.into_iter().map(|good| (Expectation::Satisfies { site }, path::with(object, place, good)));
    violating.chain(satisfying).collect()
}

/// Values that violate a constraint, and values just within it.
fn values(value: &Value, limit: &Limit) -> (Vec<Value>, Vec<Value>) {
    match limit {
        Limit::Type(name) => (of_another_type(name), Vec::new()),
        Limit::Format(name) if name == "int32" => {
            (vec![json!(i64::from(i32::MAX) + 1), json!(i64::from(i32::MIN) - 1)], vec![json!(i32::MAX)])
        }
        Limit::Format(name) if name == "byte" => (vec![json!("YQ"), json!("a b")], vec![json!("YWI=")]),
        Limit::Format(name) if name == "cidr" => {
            let bad = ["192.0.2.1", "192.0.2.0/33", " 192.0.2.0/24"].map(Value::from);
            (bad.to_vec(), ["010.0.0.0/08", "2001:db8::/128"].map(Value::from).to_vec())
        }
        Limit::Format(_) => {
            let bad = ["yesterday", "2026-01-01", "2026-01-01T00:00:60Z"].map(Value::from);
            let good = json!("2026-01-01t00:00:00.123456789+01:00");
            ([bad.to_vec(), vec![json!(true), json!(0)]].concat(), vec![good])
        }
        Limit::Enum(values) => {
            let parsed = values.iter().map(|value| serde_json::from_str(value).unwrap());
            (vec![unlisted_value(value), json!("")], parsed.collect())
        }
        Limit::Pattern => (near_misses(value.as_str().unwrap()), Vec::new()),
        Limit::MinLength(min) => (strings_of_length(value, *min - 1), strings_of_length(value, *min)),
        // Length is checked first, so a string that is too long violates nothing else.
        Limit::MaxLength(max) => {
            (strings_of_length(value, *max + 1).into_iter().take(2).collect(), strings_of_length(value, *max))
        }
        Limit::MinItems(min) => (lists_of_length(value, *min - 1), lists_of_length(value, *min)),
        Limit::MaxItems(max) => (lists_of_length(value, *max + 1), lists_of_length(value, *max)),
        Limit::NotEmpty => (vec![json!({})], Vec::new()),
        Limit::MaxProperties(max) => (vec![map(value, *max + 1)], vec![map(value, *max)]),
        Limit::Minimum(min) => (vec![json!(min - 1)], vec![json!(min)]),
        Limit::Maximum(max) => (vec![json!(max + 1)], vec![json!(max)]),
        Limit::Unique(keys) => (with_duplicate(value, keys), lists_of_length(value, 2)),
        Limit::OneOf => (vec![json!({"value": "gateway.example.com"}), json!({"value": ""})], Vec::new()),
        Limit::Required | Limit::Rule(_) => (Vec::new(), Vec::new()),
    }
}

fn of_another_type(name: &str) -> Vec<Value> {
    let all = [("array", json!([])), ("boolean", json!(true)), ("string", json!("text"))];
    all.into_iter().filter(|(other, _)| !name.contains(other)).map(|(_, value)| value).take(2).collect()
}

fn unlisted_value(value: &Value) -> Value {
    match value {
        Value::String(text) => json!(text.to_uppercase() + "x"),
        _ => json!(300),
    }
}

/// Strings that a pattern may reject, most of them one character away from a valid one.
fn near_misses(text: &str) -> Vec<Value> {
    let changed = [
        format!("{text}!"),
        format!("-{text}"),
        format!("{text}-"),
        format!("{text} \t a"),
        format!("*{text}"),
        format!("{text}%2g"),
        format!("{text}\n"),
        format!("{text}é"),
        text.to_uppercase(),
        text.replace('/', ""),
        text.replace('.', ".."),
        text.replace("://", ":"),
        text.replace("192", "256"),
    ];
    let mut changed: Vec<String> = changed.into_iter().filter(|changed| changed != text).collect();
    if text.ends_with(['s', 'h']) {
        changed.extend(["1.5h", "100000s", "1h1m1s1ms1h"].map(str::to_owned));
    }
    if text.contains("://") {
        changed.extend([format!("{text}:123456"), format!("x{text}")]);
    }
    changed.into_iter().map(Value::from).collect()
}

/// Strings of `length` characters that resemble a valid one.
fn strings_of_length(value: &Value, length: u64) -> Vec<Value> {
    let length = usize::try_from(length).unwrap();
    let text = value.as_str().unwrap();
    let fill = |before: &str, with: &str, after: &str| {
        let missing = length.checked_sub(before.chars().count() + after.chars().count())?;
        Some(format!("{before}{}{after}", with.repeat(missing)))
    };
    let candidates = [
        fill("", "a", ""),
        fill("", "é", ""),
        fill(text, "a", ""),
        fill("", "a", text),
        fill("", "a", "/b"),
        fill("", "a", ".b/c"),
        fill("a://", "a", ""),
        fill("::", "1", ""),
        fill("/", "a", ""),
        fill("0000:0000:0000:0000:0000:ffff:192.168.100.10", "0", ""),
        Some(text.chars().take(length).collect()).filter(|cut: &String| cut.chars().count() == length),
    ];
    candidates.into_iter().flatten().map(Value::from).collect()
}

/// Lists of `length` entries derived from the first entry of a valid list. Each varies different fields, because
/// lists differ in what must be unique.
fn lists_of_length(value: &Value, length: u64) -> Vec<Value> {
    let length = usize::try_from(length).unwrap();
    let Some(first) = value.as_array().and_then(|list| list.first()) else { return Vec::new() };
    let vary: [&[&str]; 6] = [&[], &["name"], &["type"], &["port"], &["name", "port"], &["zone"]];
    // A varied `type` is invalid in every entry, and admission lists only so many errors.
    let is_comparable = |fields: &&&[&str]| length <= MAX_DIAGNOSTICS_PER_RULE || !fields.contains(&"type");
    let mut candidates: Vec<Value> = vary
        .iter()
        .filter(is_comparable)
        .map(|fields| (0..length).map(|number| varied(first, fields, number)).collect())
        .collect();
    let methods = ["GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH", "*"];
    candidates.extend((length <= methods.len()).then(|| json!(methods[..length])));
    candidates
}

fn varied(entry: &Value, fields: &[&str], number: usize) -> Value {
    let vary = |value: &Value| match value {
        Value::String(text) => json!(format!("{text}{number}")),
        Value::Number(first) => json!(first.as_u64().unwrap() + number as u64),
        other => other.clone(),
    };
    match entry {
        Value::Object(object) => {
            let mut object = object.clone();
            for field in fields {
                if let Some(value) = object.get_mut(*field) {
                    *value = vary(value);
                }
            }
            Value::Object(object)
        }
        scalar => vary(scalar),
    }
}

/// Lists whose last entry duplicates the first, entirely or only in its keys.
fn with_duplicate(value: &Value, keys: &[String]) -> Vec<Value> {
    let list = value.as_array().unwrap();
    let appended = |entry: Value| Value::from([list.as_slice(), &[entry]].concat());
    let first = &list[0];
    let mut candidates = vec![appended(first.clone())];
    if let (Value::Object(fields), false) = (first, keys.is_empty()) {
        let other = fields.iter().map(|(name, value)| {
            let same = keys.contains(name) || !value.is_string() || name == "lastTransitionTime";
            (name.clone(), if same { value.clone() } else { json!("False") })
        });
        candidates.push(appended(Value::Object(other.collect())));
    }
    candidates
}

fn map(value: &Value, length: u64) -> Value {
    let one = value.as_object().unwrap().values().next().cloned().unwrap_or_default();
    Value::Object((0..length).map(|number| (format!("key{number}"), one.clone())).collect::<Map<_, _>>())
}
