//! Substitutes Flux's `${VAR}` and `${VAR:=default}` in an object before its *admission*, the validation against its
//! schema.
//!
//! A repository often lacks the values of some variables. Such a variable gets a *stand-in*, a made-up value, so that
//! the rest of the object can still be checked. We do not know which kind of value the field needs. So if admission
//! rejects a stand-in, another form is tried: a name, a number, an address and so on.

use std::collections::BTreeMap;

use portcullis_api::field_path::Step;
use portcullis_api::{AdmissionResult, Diagnostic, FieldPath, ObjectKey, admit};
use serde_json::Value;

use super::{Deployment, UnknownFields, is_known_kind, not_checked, note};
use crate::kustomize::in_namespace;

/// The forms of stand-ins, in the order in which they are tried. `NAME` and `NUMBER` are replaced with a name and a
/// number that are derived from the variable, so that different variables get different values.
const STAND_INS: [&str; 8] =
    ["NAME", "NUMBER", "192.0.2.NUMBER", "192.0.2.NUMBER/32", "https://NAME", "/NAME", "NUMBERs", "true"];
/// A variable with a longer value is treated as unknown, so that substitution cannot blow up a small file.
const MAX_VALUE_BYTES: usize = 256;

/// A string field of an object that has variables.
struct Template {
    path: FieldPath,
    text: String,
    /// How many values the field has rejected, which is also the index of the stand-in to try next.
    attempts: usize,
}

impl Deployment {
    /// Admits an object as this deployment would apply it, with its namespace and variables.
    ///
    /// The fields whose variables have no known value are added to `unknown`. `namespace` is used if neither the object
    /// nor the deployment names one.
    pub(crate) fn admit(
        &self,
        object: Value,
        namespace: Option<&str>,
        unknown: &mut UnknownFields,
    ) -> AdmissionResult {
        let mut object = self.in_namespace(object, namespace);
        let mut templates = Vec::new();
        let kind = object.get("kind").and_then(Value::as_str);

        // Only objects that we validate need substitution. XListenerSet is the former name of ListenerSet.
        if kind.is_some_and(|kind| is_known_kind(kind) || kind == "XListenerSet") {
            find_templates(&object, &FieldPath::ROOT, &mut templates);
        }

        // Admit the object. As long as admission rejects a field with a variable, give that field its next value and
        // admit the object again, until all forms have been tried.
        let mut admitted = self.fill_and_admit(&mut object, &templates);
        for _ in 0..=STAND_INS.len() {
            if !advance_rejected(&mut templates, &admitted.diagnostics) {
                break;
            }
            admitted = self.fill_and_admit(&mut object, &templates);
        }

        if admitted.object.is_some()
            && let Some(key) = admitted.key.clone()
        {
            self.report_unknown(key, &templates, &mut admitted.diagnostics, unknown);
        }
        admitted
    }

    /// Adds to `unknown` the fields of the object `key` that have a variable without a value.
    ///
    /// The user gets a note about the first such field, except in objects of the core API group, such as Secrets and
    /// Services.
    fn report_unknown(
        &self,
        key: ObjectKey,
        templates: &[Template],
        diagnostics: &mut Vec<Diagnostic>,
        unknown: &mut UnknownFields,
    ) {
        let mut fields = Vec::new();
        for template in templates {
            let (_, Some(name)) = template.render(&self.variables) else { continue };
            if fields.is_empty() && !key.kind.group().is_empty() {
                let note =
                    note(template.path.clone(), format!("the value of ${{{name}}} is not in these files"));
                let may_protect = false;
                diagnostics.push(not_checked(note.about(key.clone()), may_protect));
            }
            fields.push(template.path.clone());
        }
        unknown.entry(key).or_default().extend(fields);
    }

    /// Puts an object into the namespace that this deployment gives it. `fallback_namespace` is used if neither the
    /// object nor the deployment names one.
    fn in_namespace(&self, mut object: Value, fallback_namespace: Option<&str>) -> Value {
        // `self.namespace` overrides the object's own. Remove that, since the call below only fills in a missing
        // namespace.
        if self.namespace.is_some()
            && let Some(Value::Object(metadata)) = object.get_mut("metadata")
        {
            metadata.remove("namespace");
        }

        let namespace = self.namespace.as_deref().or(self.default_namespace.as_deref());
        // A namespace that is a template itself is not known.
        let rendered_namespace = namespace.filter(|name| !name.contains("{{"));
        in_namespace(object, rendered_namespace.or(fallback_namespace))
    }

    /// Writes the current value of each template into `object`, and admits the result.
    fn fill_and_admit(&self, object: &mut Value, templates: &[Template]) -> AdmissionResult {
        for template in templates {
            let Some(field) = field_mut(object, &template.path) else { continue };
            let (text, _) = template.render(&self.variables);
            *field = if template.attempts == 0 {
                Value::String(text)
            } else {
                // The field may need a number or a boolean. Flux substitutes in the text before it is parsed, so
                // `${PORT}` can become one.
                serde_json::from_str(&text).unwrap_or(Value::String(text))
            };
        }
        admit(object.clone())
    }
}

/// Moves each template that may have caused one of the errors in `diagnostics` on to its next value. Returns whether
/// any template was moved on.
fn advance_rejected(templates: &mut [Template], diagnostics: &[Diagnostic]) -> bool {
    let mut has_advanced = false;
    for template in templates {
        if diagnostics.iter().any(|diagnostic| template.may_cause(diagnostic)) {
            template.attempts += 1;
            has_advanced = true;
        }
    }
    has_advanced
}

/// The field of `object` at `path`.
fn field_mut<'v>(object: &'v mut Value, path: &FieldPath) -> Option<&'v mut Value> {
    let mut value = object;
    for step in path.steps() {
        value = match step {
            Step::Field(name) | Step::Key(name) => value.get_mut(&**name)?,
            Step::Index(index) => value.get_mut(index)?,
        };
    }
    Some(value)
}

impl Template {
    /// Whether `diagnostic` is an error about this field. If the field is the `value` of an entry such as
    /// `{type, value}`, an error about the whole entry counts too.
    fn may_cause(&self, diagnostic: &Diagnostic) -> bool {
        diagnostic.is_error() && (diagnostic.path == self.path || diagnostic.path.field("value") == self.path)
    }

    /// The text with its variables replaced, and the name of the first variable whose value is not known.
    ///
    /// A variable with only a default counts as not known, since a cluster may override the default.
    fn render(&self, values: &BTreeMap<String, String>) -> (String, Option<&str>) {
        self.substitute(&self.text, values)
    }

    /// Does the work of `render` for `source`, which is the template's text or, in a recursive call, the default of one
    /// of its variables.
    fn substitute<'t>(
        &self,
        source: &'t str,
        values: &BTreeMap<String, String>,
    ) -> (String, Option<&'t str>) {
        let mut text = String::new();
        let mut first_unknown = None;
        let mut rest = source;
        while let Some((before, after_opening)) = rest.split_once("${")
            && let Some((expression, after)) = split_expression(after_opening)
        {
            let modifier = expression.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
            let name = expression.strip_suffix(modifier).unwrap_or_default();
            let default = [":=", ":-", "=", "-"].iter().find_map(|operator| modifier.strip_prefix(operator));

            // Other modifiers, such as `${VAR^^}`, transform the value. That is not implemented, so such a variable
            // counts as unknown.
            let is_supported = modifier.is_empty() || default.is_some();
            let value = values.get(name).filter(|value| is_supported && value.len() <= MAX_VALUE_BYTES);
            if value.is_none() && first_unknown.is_none() {
                first_unknown = Some(name);
            }

            text.push_str(before);
            match (value, default) {
                (Some(value), _) => text.push_str(value),
                // The default is tried twice: first as a string, then parsed as a number or boolean. After that,
                // stand-ins are used.
                (None, Some(default)) if self.attempts < 2 => {
                    let (default_text, _) = self.substitute(default, values);
                    text.push_str(&default_text);
                }
                (None, _) => text.push_str(&self.stand_in(name)),
            }
            rest = after;
        }
        (text + rest, first_unknown)
    }

    /// The stand-in for `variable` in the current attempt. Once all forms are rejected, the first is used again.
    fn stand_in(&self, variable: &str) -> String {
        // Hash the name to a number from 1 to 251. That fits the last byte of an IPv4 address, and differs for most
        // variables.
        let number = variable.bytes().fold(0, |hash, byte| (hash * 31 + usize::from(byte)) % 251) + 1;
        let form = STAND_INS.get(self.attempts).unwrap_or(&"NAME").replace("NUMBER", &number.to_string());
        form.replace("NAME", variable.to_ascii_lowercase().replace('_', "-").trim_matches('-'))
    }
}

/// Splits the text after `${` at the brace that closes the expression, skipping nested pairs.
///
/// If the expression does not close within `MAX_VALUE_BYTES`, the text is split at its first closing brace.
fn split_expression(text: &str) -> Option<(&str, &str)> {
    let mut depth = 0_usize;
    for (index, byte) in text.bytes().enumerate().take(MAX_VALUE_BYTES) {
        match byte {
            b'{' => depth += 1,
            b'}' if depth == 0 => return text.get(..index).zip(text.get(index + 1..)),
            b'}' => depth -= 1,
            _ => {}
        }
    }
    text.split_once('}')
}

/// Adds to `templates` each string with a variable in `value`, which is at `path`. Annotations are left out.
fn find_templates(value: &Value, path: &FieldPath, templates: &mut Vec<Template>) {
    match value {
        Value::String(text) if text.contains("${") => {
            templates.push(Template { path: path.clone(), text: text.clone(), attempts: 0 });
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                find_templates(item, &path.index(index), templates);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields.iter().filter(|(name, _)| *name != "annotations") {
                find_templates(field, &path.field(name), templates);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_gets_its_value_or_else_its_default_or_else_a_stand_in() {
        let values = [("APP".to_owned(), "shop".to_owned())].into();
        for (text, expected, unknown) in [
            ("${APP}-${APP:=other}", "shop-shop", None),
            ("${APP}.${MY_DOMAIN}", "shop.my-domain", Some("MY_DOMAIN")),
            ("${A:-x}${B:=y}", "xy", Some("A")),
            ("${APP/./-}-tls", "app-tls", Some("APP")),
            ("${HOST:=${APP}}.test", "shop.test", Some("HOST")),
            ("${A:-${APP}-${B:-${APP}}}.test", "shop-shop.test", Some("A")),
            ("é${", "é${", None),
        ] {
            let template = Template { path: FieldPath::ROOT, text: text.to_owned(), attempts: 0 };
            assert_eq!(template.render(&values), (expected.to_owned(), unknown), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn only_a_text_with_a_whole_variable_changes(text in r"(\$\{|[$}{:=éA_-]){0,12}", attempts in 0..10_usize) {
            let has_variable = text.split_once("${").is_some_and(|(_, rest)| rest.contains('}'));
            let template = Template { path: FieldPath::ROOT, text, attempts };
            let (rendered, unknown) = template.render(&BTreeMap::new());
            assert_eq!((rendered != template.text, unknown.is_some()), (has_variable, has_variable));
        }
    }
}
