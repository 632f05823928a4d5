//! Renders log formats, as text or JSON. A format consists of literal text and of Envoy's `%OPERATOR%`s, which stand for
//! values of the request.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_model::{FormatString, JsonField, LogFormat, Operator, Part};

use super::line::{JsonString, append};
use super::values::Values;
use crate::escape;

/// The placeholder for a missing value.
pub(crate) const ABSENT: &str = "-";

/// Limits how much text operators may add to one log line, span, response or set of header changes. A format may repeat a
/// large header many times, so its expansion would otherwise be unbounded.
///
/// The budget counts the bytes added so far. Beyond [`FormatString::MAX_EXPANSION_BYTES`], each further value is cut to
/// `FormatString::MIN_VALUE_BYTES`.
#[derive(Debug, Default)]
pub struct ExpansionBudget(Cell<usize>);

impl ExpansionBudget {
    /// Appends an operator's value, cut to `length` and to the budget. Returns false if the operator has no value.
    fn write(
        &self,
        values: &Values<'_>,
        operator: &Operator,
        length: Option<usize>,
        into: &mut String,
    ) -> bool {
        // Even when the budget is used up, each value may still have a few bytes, so that short values such as a status survive.
        let remaining = FormatString::MAX_EXPANSION_BYTES.saturating_sub(self.0.get());
        let room = remaining.max(FormatString::MIN_VALUE_BYTES);
        let limit = length.map_or(room, |length| length.min(room));

        let start = into.len();
        let has_value = values.write_up_to(operator, limit, into);
        if into.len() - start > limit {
            into.truncate(into.floor_char_boundary(start + limit));
        }

        self.0.set(self.0.get() + into.len() - start);
        has_value
    }
}

/// Writes a log line, including its line break, into an empty buffer.
pub(super) fn line(format: &LogFormat, values: &Values<'_>, line: &mut String) {
    let budget = &ExpansionBudget::default();
    match format {
        LogFormat::Text(format) => {
            // A text format ends with its own line break, which must not be escaped. So only its values are escaped, one by one.
            append_text(format, values, budget, line, ABSENT, escape_from);
            return;
        }
        LogFormat::Json(fields) => {
            let mut scratch = String::with_capacity(256);
            append_object(fields, line, |format, line| {
                append_json_value(format, values, budget, &mut scratch, line);
            });
        }
        LogFormat::NestedJson(fields) => {
            let mut scratch = String::with_capacity(256);
            append_nested_object(fields, values, budget, &mut scratch, line);
        }
    }

    if let Cow::Owned(escaped) = escape::json(line) {
        *line = escaped;
    }
    line.push('\n');
}

/// Appends a JSON object with the keys of `fields`. `append_value` appends the value of each key.
fn append_object<V>(
    fields: &BTreeMap<Arc<str>, V>,
    line: &mut String,
    mut append_value: impl FnMut(&V, &mut String),
) {
    line.push('{');
    for (index, (key, field)) in fields.iter().enumerate() {
        let separator = if index == 0 { "" } else { "," };
        append!(line, separator, JsonString(&**key), ":");
        append_value(field, line);
    }
    line.push('}');
}

/// Appends a JSON object whose fields may be objects themselves. `scratch` is a buffer that all values reuse.
fn append_nested_object(
    fields: &BTreeMap<Arc<str>, JsonField>,
    values: &Values<'_>,
    budget: &ExpansionBudget,
    scratch: &mut String,
    line: &mut String,
) {
    append_object(fields, line, |field, line| match field {
        JsonField::Value(format) => append_json_value(format, values, budget, scratch, line),
        JsonField::Object(inner) => append_nested_object(inner, values, budget, scratch, line),
    });
}

/// Renders a format string, with control characters escaped.
pub(crate) fn render(format: &FormatString, values: &Values<'_>, budget: &ExpansionBudget) -> String {
    let mut rendered = String::new();
    append_text(format, values, budget, &mut rendered, ABSENT, escape_from);
    rendered
}

/// Renders a format string without escaping, and with `absent` for a missing value.
pub(crate) fn expand(
    format: &FormatString,
    values: &Values<'_>,
    budget: &ExpansionBudget,
    absent: &str,
) -> String {
    let mut expanded = String::new();
    append_text(format, values, budget, &mut expanded, absent, leave_unescaped);
    expanded
}

/// Appends a rendered format, with `absent` for a missing value. After each value, `escape` is called with the line and the
/// offset at which that value starts, so that it can escape the value in place.
fn append_text(
    format: &FormatString,
    values: &Values<'_>,
    budget: &ExpansionBudget,
    line: &mut String,
    absent: &str,
    escape: impl Fn(&mut String, usize),
) {
    for part in format.parts() {
        match part {
            Part::Literal(literal) => line.push_str(literal),
            Part::Operator { operator, length } => {
                let start = line.len();
                if budget.write(values, operator, *length, line) {
                    escape(line, start);
                } else {
                    line.push_str(absent);
                }
            }
        }
    }
}

/// Escapes the control characters in what was written since `start`.
fn escape_from(line: &mut String, start: usize) {
    if let Some(Cow::Owned(escaped)) = line.get(start..).map(escape::line) {
        line.replace_range(start.., &escaped);
    }
}

/// The counterpart of `escape_from` for values that need no escaping.
#[inline]
fn leave_unescaped(_line: &mut String, _start: usize) {}

/// Appends a rendered format as a JSON value. Only JSON escaping applies. `scratch` is a buffer that all values reuse.
///
/// A format that is a single operator keeps the operator's type, so it may be a number or `null`. Any other format is a
/// string.
fn append_json_value(
    format: &FormatString,
    values: &Values<'_>,
    budget: &ExpansionBudget,
    scratch: &mut String,
    line: &mut String,
) {
    scratch.clear();
    if let [Part::Operator { operator, length }] = format.parts() {
        let has_value = budget.write(values, operator, *length, scratch);
        if !has_value {
            line.push_str("null");
        } else if operator.is_number() && length.is_none() {
            // Only an uncut number is written bare. With a `length`, it may have been cut, and becomes a string.
            line.push_str(scratch);
        } else {
            append!(line, JsonString(&**scratch));
        }
    } else {
        append_text(format, values, budget, scratch, ABSENT, leave_unescaped);
        append!(line, JsonString(&**scratch));
    }
}
