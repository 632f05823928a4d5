//! Structural validation: types, required fields and limits.

use std::{collections::HashMap, net::IpAddr};

use k8s_openapi::jiff::Timestamp;
use serde_json::{Map, Value};

use super::{
    ValidationContext,
    corrections::correction,
    each_child,
    rules::{
        DUPLICATE, NOT_SUPPORTED, OUT_OF_RANGE, PATTERN, REQUIRED, TOO_FEW, TOO_LONG, TOO_MANY, TOO_SHORT,
        WRONG_TYPE,
    },
};
use crate::{
    cel::node::Node,
    diagnostic::Diagnostic,
    field_path::Step,
    patterns::{BASE64, DATE_TIME, FIELD_VALUE, HEADER_VALUE, Pattern},
    schema::{Field, Integer, List, Schema, Shape, Text, TextFormat, Unique, integer, type_of},
    spelling::nearest,
    text::InvalidText,
};

/// Validates a value and its descendants, except for CEL rules.
pub(super) fn validate(schema: &Schema, value: &Value, ctx: &mut ValidationContext) {
    match (&schema.shape, value) {
        (Shape::Object(fields), Value::Object(values)) => validate_required(fields, values, ctx),
        (Shape::List(list), Value::Array(items)) => validate_list(list, items, ctx),
        (Shape::Text(text), Value::String(value)) => validate_text(text, value, ctx),
        (Shape::Integer(limits), Value::Number(_)) => match integer(value) {
            Some(number) => validate_integer(limits, number, ctx),
            None => report_wrong_type("an integer", value, ctx),
        },
        (Shape::IntOrText(patterns), Value::String(text)) => validate_patterns(patterns, text, ctx),
        (Shape::IntOrText(_), Value::Number(_)) if integer(value).is_some() => {}
        (Shape::Map { .. }, Value::Object(_))
        | (Shape::Number, Value::Number(_))
        | (Shape::Boolean, Value::Bool(_))
        | (Shape::Anything | Shape::Metadata, _) => {}
        (Shape::Object(_) | Shape::Map { .. }, _) => report_wrong_type("an object", value, ctx),
        (Shape::List(_), _) => report_wrong_type("a list", value, ctx),
        (Shape::Text(_), _) => report_wrong_type("a string", value, ctx),
        (Shape::Integer(_), _) => report_wrong_type("an integer", value, ctx),
        (Shape::Number, _) => report_wrong_type("a number", value, ctx),
        (Shape::Boolean, _) => report_wrong_type("true or false", value, ctx),
        (Shape::IntOrText(_), _) => report_wrong_type("an integer or a string", value, ctx),
    }

    if let Some(fields) = value.as_object() {
        validate_max_entries(schema.max_properties, fields.len(), ctx);
        if fields.len() < schema.min_properties {
            ctx.report(&TOO_FEW, "must not be empty");
        }
    }
    if schema.address {
        validate_address(value, ctx);
    }
    each_child(schema, value, ctx, validate);
}

fn validate_required(fields: &[Field], values: &Map<String, Value>, ctx: &mut ValidationContext) {
    for field in fields {
        if field.required && !values.contains_key(field.name) {
            let path = ctx.path.field(field.name);
            let message = format!("{} is required", field.name);
            ctx.push(Diagnostic::new(&REQUIRED, path, message));
        }
    }
}

/// Reports a wrong type, with a hint if YAML parsed the scalar as another type.
fn report_wrong_type(expected_type: &str, value: &Value, ctx: &mut ValidationContext) {
    let message = format!("must be {expected_type}, not {}", type_of(value));
    let diagnostic = Diagnostic::new(&WRONG_TYPE, ctx.path.clone(), message);
    ctx.push(match spelling_hint(expected_type, value) {
        Some(hint) => diagnostic.with_hint(hint),
        None => diagnostic,
    });
}

/// A hint on how to write a value that YAML parsed as a type other than the expected one.
pub(super) fn spelling_hint(expected_type: &str, value: &Value) -> Option<String> {
    match (expected_type, value) {
        ("a string", Value::Number(_) | Value::Bool(_)) => Some(format!("write it in quotes: \"{value}\"")),
        ("an integer", Value::String(text)) if text.parse::<i64>().is_ok() => {
            Some(format!("write it without quotes: {text}"))
        }
        ("true or false", Value::String(text)) if matches!(text.as_str(), "true" | "false") => {
            Some(format!("write it without quotes: {text}"))
        }
        ("a list", Value::Object(_) | Value::String(_)) => {
            Some("begin each entry with \"- \", also if there is only one".to_owned())
        }
        _ => None,
    }
}

fn validate_max_entries(max: Option<usize>, count: usize, ctx: &mut ValidationContext) {
    if let Some(max) = max
        && count > max
    {
        ctx.report(&TOO_MANY, format!("must have at most {max} entries, not {count}"));
    }
}

fn validate_list(list: &List, items: &[Value], ctx: &mut ValidationContext) {
    validate_max_entries(list.max_items, items.len(), ctx);
    if items.len() < list.min_items {
        let message = match list.min_items {
            1 => "must not be empty".to_owned(),
            min => format!("must have at least {min} entries, not {}", items.len()),
        };
        ctx.report(&TOO_FEW, message);
    }

    let identities: Vec<Option<String>> = match list.unique {
        Unique::Nothing => return,
        Unique::Values => items.iter().map(|item| Some(item.to_string())).collect(),
        // Like the API server, skip the duplicate check if any item is not an object.
        Unique::By(_) if items.iter().any(|item| !item.is_object() && !item.is_null()) => return,
        Unique::By(keys) => items.iter().map(|item| identity(item, keys)).collect(),
    };
    report_duplicates(list.unique, &identities, ctx);
}

/// The key of a list entry: the values of its key fields, or `None` if it has none of them.
fn identity(item: &Value, keys: &[&str]) -> Option<String> {
    let values: Vec<_> = keys.iter().filter_map(|key| item.get(key)).map(Value::to_string).collect();
    (!values.is_empty()).then(|| values.join(" and "))
}

/// Reports the second of several equal entries, as the API server does.
fn report_duplicates(unique: Unique, identities: &[Option<String>], ctx: &mut ValidationContext) {
    let mut seen: HashMap<&str, u32> = HashMap::new();
    for (index, identity) in identities.iter().enumerate() {
        let Some(identity) = identity else { continue };
        let occurrences = seen.entry(identity).or_default();
        *occurrences += 1;
        if *occurrences != 2 {
            continue;
        }
        let message = match unique {
            Unique::By(keys) => format!("{} {identity} occurs twice", keys.join(" and ")),
            Unique::Values | Unique::Nothing => format!("{identity} occurs twice"),
        };
        ctx.within(Step::Index(index), |ctx| ctx.report(&DUPLICATE, message));
    }
}

fn validate_text(text: &Text, value: &str, ctx: &mut ValidationContext) {
    match text.limits.check(value) {
        Ok(()) => {}
        Err(InvalidText::TooShort { min: 1 }) => ctx.report(&TOO_SHORT, "must not be empty"),
        Err(error @ InvalidText::TooShort { .. }) => ctx.report(&TOO_SHORT, error.to_string()),
        Err(error @ InvalidText::TooLong { .. }) => ctx.report(&TOO_LONG, error.to_string()),
        // A header value may be a credential, so the message does not show it.
        Err(error @ InvalidText::Pattern { pattern })
            if [HEADER_VALUE.source, FIELD_VALUE.source].contains(&pattern) =>
        {
            ctx.report(&PATTERN, error.to_string());
        }
        Err(error @ InvalidText::Pattern { .. }) => {
            let diagnostic = Diagnostic::new(&PATTERN, ctx.path.clone(), format!("{value:?} {error}"));
            ctx.push(match correction(&text.limits, value) {
                Some(hint) => diagnostic.with_hint(hint),
                None => diagnostic,
            });
        }
    }

    if let Some(values) = &text.values
        && !values.contains(&value)
    {
        let message = format!("must be {}, not {value:?}", one_of(values));
        let diagnostic = Diagnostic::new(&NOT_SUPPORTED, ctx.path.clone(), message);
        ctx.push(match nearest(value, values.iter().copied()) {
            Some(intended) => diagnostic.with_hint(format!("did you mean {intended}?")),
            None => diagnostic,
        });
    }

    match text.format {
        Some(TextFormat::DateTime) if !is_time(value) => {
            ctx.report(&WRONG_TYPE, "must be a time such as 2026-01-02T03:04:05Z");
        }
        Some(TextFormat::Byte) if !BASE64.matches(value) => {
            ctx.report(&WRONG_TYPE, "must be bytes in Base64");
        }
        Some(TextFormat::Cidr) if !is_cidr(value) => {
            ctx.report(&WRONG_TYPE, "must be a CIDR such as 192.0.2.0/24 or 2001:db8::/32");
        }
        _ => {}
    }
}

fn validate_patterns(patterns: &[&'static Pattern], value: &str, ctx: &mut ValidationContext) {
    if let Some(broken) = patterns.iter().find(|pattern| !pattern.matches(value)) {
        ctx.report(&PATTERN, format!("{value:?} must be {}", broken.description));
    }
}

fn is_time(text: &str) -> bool {
    DATE_TIME.matches(text) && text.parse::<Timestamp>().is_ok()
}

/// Formats values as `A, B or C`.
fn one_of<T: ToString>(values: &[T]) -> String {
    let mut texts: Vec<String> = values.iter().map(ToString::to_string).collect();
    let last = texts.pop().unwrap_or_default();
    if texts.is_empty() { last } else { format!("{} or {last}", texts.join(", ")) }
}

fn validate_integer(limits: &Integer, number: i64, ctx: &mut ValidationContext) {
    if let Some(values) = &limits.values {
        if !values.contains(&number) {
            ctx.report(&NOT_SUPPORTED, format!("must be {}, not {number}", one_of(values)));
        }
        return;
    }

    let (lowest, highest) =
        if limits.int32 { (i64::from(i32::MIN), i64::from(i32::MAX)) } else { (i64::MIN, i64::MAX) };
    let min = limits.min.unwrap_or(lowest);
    let max = limits.max.unwrap_or(highest);
    if number < min {
        ctx.report(&OUT_OF_RANGE, format!("must be at least {min}, not {number}"));
    }
    if number > max {
        ctx.report(&OUT_OF_RANGE, format!("must be at most {max}, not {number}"));
    }
}

/// An address of type IPAddress must have an IP address as its value.
fn validate_address(value: &Value, ctx: &mut ValidationContext) {
    let address = Node::new(value);
    if address.text_of("type") != "IPAddress" {
        return;
    }
    if let Some(value) = value.get("value").and_then(Value::as_str)
        && !is_ip_address(value)
    {
        // To an API server this is a type error, after which it skips the CEL rules.
        ctx.block_cel = true;
        ctx.within(Step::Field("value".into()), |ctx| {
            ctx.report(&PATTERN, format!("{value:?} is not an IP address"));
        });
    }
}

/// Whether the API server accepts a string as an IP address. It tolerates leading zeros in an IPv4 address, even
/// one embedded in an IPv6 address.
fn is_ip_address(text: &str) -> bool {
    let (ipv6_part, ipv4_part) = text.split_at(text.rfind(':').map_or(0, |colon| colon + 1));
    if !ipv4_part.contains('.') {
        return text.parse::<IpAddr>().is_ok();
    }

    let numbers: Vec<&str> = ipv4_part.split('.').map(without_leading_zeros).collect();
    format!("{ipv6_part}{}", numbers.join(".")).parse::<IpAddr>().is_ok()
}

fn without_leading_zeros(number: &str) -> &str {
    match number.trim_start_matches('0') {
        "" if !number.is_empty() => "0",
        trimmed => trimmed,
    }
}

/// Whether the API server accepts a string as a CIDR. It tolerates leading zeros in the prefix length too.
fn is_cidr(text: &str) -> bool {
    let Some((address, length)) = text.split_once('/') else { return false };
    let max_length = if address.contains(':') { 128 } else { 32 };
    let is_number = length.bytes().all(|byte| byte.is_ascii_digit());
    is_ip_address(address) && is_number && length.parse::<u8>().is_ok_and(|length| length <= max_length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ip_address_may_have_leading_zeros() {
        for good in ["192.0.2.1", "010.0.00.1", "::1", "::ffff:01.2.3.4", "2001:db8::"] {
            assert!(is_ip_address(good), "{good}");
        }
        for bad in ["", "1.2.3", "1..2.3", "256.0.0.1", "::1%lo", "x.test", ":", "0x1.0.0.1"] {
            assert!(!is_ip_address(bad), "{bad}");
        }
    }

    #[test]
    fn a_cidr_has_a_prefix_length_that_fits_its_address() {
        for good in ["192.0.2.1/32", "010.0.0.0/08", "::/0", "2001:db8::/128"] {
            assert!(is_cidr(good), "{good}");
        }
        for bad in ["192.0.2.1", "192.0.2.0/", "192.0.2.0/33", "192.0.2.0/+8", "::/129", " 10.0.0.0/8"] {
            assert!(!is_cidr(bad), "{bad}");
        }
    }

    #[test]
    fn timestamps_follow_rfc_3339() {
        assert!(is_time("2026-01-02T03:04:05Z") && is_time("2026-01-02t03:04:05.5+01:00"));
        for bad in ["2026-01-02", "2026-01-02 03:04:05Z", "2026-13-02T03:04:05Z", "now"] {
            assert!(!is_time(bad), "{bad}");
        }
    }
}
