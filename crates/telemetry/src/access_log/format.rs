//! Renders text and JSON log formats.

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

/// Counts the bytes that operators have added to one log line, span, response or set of header changes. Beyond
/// [`FormatString::MAX_EXPANSION_BYTES`], values are cut.
#[derive(Debug, Default)]
pub struct ExpansionBudget(Cell<usize>);

impl ExpansionBudget {
    /// Appends an operator's value, cut to `length` and to the budget. Returns false if it has none.
    fn write(
        &self,
        values: &Values<'_>,
        operator: &Operator,
        length: Option<usize>,
        into: &mut String,
    ) -> bool {
        let room =
            FormatString::MAX_EXPANSION_BYTES.saturating_sub(self.0.get()).max(FormatString::MIN_VALUE_BYTES);
        let (start, limit) = (into.len(), length.map_or(room, |length| length.min(room)));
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
        LogFormat::Text(format) => return text(format, values, budget, line, ABSENT, escape_from),
        LogFormat::Json(fields) => {
            let mut value = String::with_capacity(256);
            object(fields, line, |format, line| json(format, values, budget, &mut value, line));
        }
        LogFormat::NestedJson(fields) => {
            nested(fields, values, budget, &mut String::with_capacity(256), line);
        }
    }
    if let Cow::Owned(escaped) = escape::json(line) {
        *line = escaped;
    }
    line.push('\n');
}

fn object<V>(fields: &BTreeMap<Arc<str>, V>, line: &mut String, mut write: impl FnMut(&V, &mut String)) {
    line.push('{');
    for (index, (key, field)) in fields.iter().enumerate() {
        append!(line, if index == 0 { "" } else { "," }, JsonString(&**key), ":");
        write(field, line);
    }
    line.push('}');
}

fn nested(
    fields: &BTreeMap<Arc<str>, JsonField>,
    values: &Values<'_>,
    budget: &ExpansionBudget,
    value: &mut String,
    line: &mut String,
) {
    object(fields, line, |field, line| match field {
        JsonField::Value(format) => json(format, values, budget, value, line),
        JsonField::Object(inner) => nested(inner, values, budget, value, line),
    });
}

/// Renders a format string, with control characters escaped.
pub(crate) fn render(format: &FormatString, values: &Values<'_>, budget: &ExpansionBudget) -> String {
    let mut rendered = String::new();
    text(format, values, budget, &mut rendered, ABSENT, escape_from);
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
    text(format, values, budget, &mut expanded, absent, |_, _| {});
    expanded
}

/// Appends a rendered format. `escape` receives the line and the offset of the value just written.
fn text(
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

/// A format that is a single operator keeps its type; any other is a string. Only JSON escaping applies.
fn json(
    format: &FormatString,
    values: &Values<'_>,
    budget: &ExpansionBudget,
    value: &mut String,
    line: &mut String,
) {
    value.clear();
    if let [Part::Operator { operator, length }] = format.parts() {
        if !budget.write(values, operator, *length, value) {
            line.push_str("null");
        } else if operator.is_number() && length.is_none() {
            line.push_str(value);
        } else {
            append!(line, JsonString(&**value));
        }
    } else {
        text(format, values, budget, value, ABSENT, |_, _| {});
        append!(line, JsonString(&**value));
    }
}
