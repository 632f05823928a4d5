//! The Services, Backends, Secrets and ConfigMaps that a fact names, so that it can be recognized after they are renamed.

use portcullis_model::Origin;
use serde_json::Value;

use crate::effective_policies::PolicyView;

/// An object that a fact names.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Reference {
    pub(crate) object: Origin,
    pub(crate) port: Option<u16>,
}

/// A fact's value without the names of objects, and those objects in order.
#[derive(Debug)]
pub(crate) struct AnonymizedFact {
    pub(crate) value: String,
    pub(crate) references: Vec<Reference>,
}

impl AnonymizedFact {
    /// Removes from a value those of the objects that it has, each of which comes with its text.
    pub(super) fn of_text(
        value: &str,
        objects: impl IntoIterator<Item = (String, Reference)>,
    ) -> AnonymizedFact {
        let mut anonymized = AnonymizedFact { value: value.to_owned(), references: Vec::new() };
        for (text, reference) in objects.into_iter().filter(|(text, _)| value.contains(text)) {
            anonymized.value = anonymized.value.replacen(&text, "", 1);
            anonymized.references.push(reference);
        }
        anonymized
    }

    /// A field of a policy. A reference that is not in a list has a field for each of its parts.
    pub(super) fn of_field(
        view: &PolicyView,
        (policy, path, value): (&Origin, &str, &Value),
    ) -> AnonymizedFact {
        let (mut value, mut references) = (value.clone(), Vec::new());
        match path.strip_suffix(".name").filter(|parent| is_reference(parent)) {
            Some(parent) => {
                let parts = view.fields().filter_map(|(_, path, value)| {
                    Some((path.strip_prefix(parent)?.strip_prefix('.')?.to_owned(), value.clone()))
                });
                references.extend(reference(parent, &parts.collect(), policy));
                value = Value::Null;
            }
            None => remove_names(path, &mut value, policy, &mut references),
        }
        AnonymizedFact { value: format!("{} {path}: {value}", policy.kind), references }
    }
}

fn is_reference(field: &str) -> bool {
    ["Ref", "Refs", "basicAuth.users", "oidc.clientSecret"].iter().any(|end| field.ends_with(end))
}

fn reference(field: &str, parts: &Value, policy: &Origin) -> Option<Reference> {
    let part = |name: &str| parts.get(name).and_then(Value::as_str);
    let default_kind = if field.contains("backendRef") { "Service" } else { "Secret" };
    let object = Origin {
        kind: part("kind").unwrap_or(default_kind).into(),
        namespace: part("namespace").unwrap_or(&policy.namespace).into(),
        name: part("name")?.into(),
    };
    Some(Reference { object, port: parts.get("port").and_then(|port| port.as_u64()?.try_into().ok()) })
}

fn remove_names(field: &str, value: &mut Value, policy: &Origin, references: &mut Vec<Reference>) {
    let own = is_reference(field).then(|| reference(field, value, policy)).flatten();
    match value {
        Value::Array(items) => {
            items.iter_mut().for_each(|item| remove_names(field, item, policy, references));
        }
        Value::Object(parts) if own.is_some() => {
            parts.remove("name");
            references.extend(own);
        }
        Value::Object(fields) => {
            fields.iter_mut().for_each(|(field, value)| remove_names(field, value, policy, references));
        }
        _ => {}
    }
}
