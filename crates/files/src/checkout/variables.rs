//! Flux's `${VAR}` and `${VAR:=default}`. A variable without a value gets a stand-in that its field admits, so that the rest of
//! the object can be checked.

use std::collections::BTreeMap;

use portcullis_api::field_path::Step;
use portcullis_api::{AdmissionResult, Diagnostic, FieldPath, admit};
use serde_json::Value;

use super::{Deployment, UnknownFields, is_known_kind, not_checked, note};
use crate::kustomize::in_namespace;

/// The stand-ins, in the order in which they are tried. `NAME` and `NUMBER` differ from variable to variable.
const STAND_INS: [&str; 8] =
    ["NAME", "NUMBER", "192.0.2.NUMBER", "192.0.2.NUMBER/32", "https://NAME", "/NAME", "NUMBERs", "true"];
/// A longer value is not substituted, so that a small file cannot grow much.
const MAX_VALUE_BYTES: usize = 256;

/// A string with variables.
struct Template {
    path: FieldPath,
    text: String,
    /// How many values its field has rejected.
    attempts: usize,
}

impl Deployment {
    /// Admits an object with its namespace and variables, and adds its stand-ins to `unknown`. `namespace` is the last resort.
    pub(crate) fn admit(
        &self,
        object: Value,
        namespace: Option<&str>,
        unknown: &mut UnknownFields,
    ) -> AdmissionResult {
        let mut object = self.in_namespace(object, namespace);
        let mut templates = Vec::new();
        if object
            .get("kind")
            .and_then(Value::as_str)
            .is_some_and(|kind| is_known_kind(kind) || kind == "XListenerSet")
        {
            find_templates(&object, &FieldPath::ROOT, &mut templates);
        }
        let mut admitted = self.fill(&mut object, &templates);
        for _ in 0..=STAND_INS.len() {
            let rejected = templates
                .iter_mut()
                .filter(|it| admitted.diagnostics.iter().any(|found| it.may_cause(found)));
            if rejected.map(|template| template.attempts += 1).count() == 0 {
                break;
            }
            admitted = self.fill(&mut object, &templates);
        }
        let Some(key) = admitted.key.clone().filter(|_| admitted.object.is_some()) else { return admitted };
        let mut open =
            templates.iter().filter_map(|it| Some((&it.path, it.render(&self.variables).1?))).peekable();
        if let Some((path, name)) = open.peek().filter(|_| !key.kind.group().is_empty()) {
            let note = note((*path).clone(), format!("the value of ${{{name}}} is not in these files"))
                .about(key.clone());
            admitted.diagnostics.push(not_checked(note, false));
        }
        unknown.entry(key).or_default().extend(open.map(|(path, _)| path.clone()));
        admitted
    }

    fn in_namespace(&self, mut object: Value, last_resort: Option<&str>) -> Value {
        if let (Some(_), Some(Value::Object(metadata))) = (&self.namespace, object.get_mut("metadata")) {
            metadata.remove("namespace");
        }
        let namespace = self.namespace.as_deref().or(self.default_namespace.as_deref());
        in_namespace(object, namespace.filter(|name| !name.contains("{{")).or(last_resort))
    }

    fn fill(&self, object: &mut Value, templates: &[Template]) -> AdmissionResult {
        for template in templates {
            let field = template.path.steps().iter().try_fold(&mut *object, |value, step| match step {
                Step::Field(name) | Step::Key(name) => value.get_mut(&**name),
                Step::Index(index) => value.get_mut(index),
            });
            let (text, _) = template.render(&self.variables);
            // Flux substitutes before it parses, so the result need not be a string.
            let parsed = serde_json::from_str(&text).ok().filter(|_| template.attempts > 0);
            if let Some(field) = field {
                *field = parsed.unwrap_or(Value::String(text));
            }
        }
        admit(object.clone())
    }
}

impl Template {
    /// Whether an error is about its field, or about the form of the entry whose `value` it is.
    fn may_cause(&self, found: &Diagnostic) -> bool {
        found.is_error() && (found.path == self.path || found.path.field("value") == self.path)
    }

    /// The text with its variables replaced, and the first of them whose value is not known. A default may be overridden.
    fn render(&self, values: &BTreeMap<String, String>) -> (String, Option<&str>) {
        self.substitute(&self.text, values)
    }

    fn substitute<'t>(
        &self,
        source: &'t str,
        values: &BTreeMap<String, String>,
    ) -> (String, Option<&'t str>) {
        let mut text = String::new();
        let mut unknown = None;
        let mut rest = source;
        while let Some((before, from)) = rest.split_once("${")
            && let Some((expression, after)) = split_expression(from)
        {
            let modifier = expression.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
            let name = expression.strip_suffix(modifier).unwrap_or_default();
            let default = [":=", ":-", "=", "-"].iter().find_map(|operator| modifier.strip_prefix(operator));
            let value = values
                .get(name)
                .filter(|it| it.len() <= MAX_VALUE_BYTES && (modifier.is_empty() || default.is_some()));
            unknown = unknown.or(value.is_none().then_some(name));

            text.push_str(before);
            match (value, default.filter(|_| self.attempts < 2)) {
                (Some(value), _) => text.push_str(value),
                (None, Some(default)) => text.push_str(&self.substitute(default, values).0),
                (None, None) => text.push_str(&self.stand_in(name)),
            }
            rest = after;
        }
        (text + rest, unknown)
    }

    /// If none fits, the first is used again.
    fn stand_in(&self, variable: &str) -> String {
        let number = variable.bytes().fold(0, |hash, byte| (hash * 31 + usize::from(byte)) % 251) + 1;
        let form = STAND_INS.get(self.attempts).unwrap_or(&"NAME").replace("NUMBER", &number.to_string());
        form.replace("NAME", variable.to_ascii_lowercase().replace('_', "-").trim_matches('-'))
    }
}

/// Splits what follows `${` at the brace that closes it. If a long or unbalanced expression has none, that is the first.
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

fn find_templates(value: &Value, path: &FieldPath, found: &mut Vec<Template>) {
    match value {
        Value::String(text) if text.contains("${") => {
            found.push(Template { path: path.clone(), text: text.clone(), attempts: 0 });
        }
        Value::Array(items) => {
            items
                .iter()
                .enumerate()
                .for_each(|(index, item)| find_templates(item, &path.index(index), found));
        }
        Value::Object(fields) => {
            let read = fields.iter().filter(|(name, _)| *name != "annotations");
            read.for_each(|(name, field)| find_templates(field, &path.field(name), found));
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
