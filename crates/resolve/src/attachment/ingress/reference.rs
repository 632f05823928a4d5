//! Generates the tables in the documentation that say how far each annotation and ConfigMap key of ingress-nginx is
//! supported.

use std::fmt::Write;

use portcullis_api::ingress::{Annotation, ConfigKey, Definition, Risk, Support, ValueType};

/// The annotations and the ConfigMap keys of ingress-nginx, as two Markdown tables.
#[must_use]
pub fn ingress_reference() -> [String; 2] {
    let annotations: Vec<_> = Annotation::ALL.iter().map(|annotation| annotation.definition()).collect();
    let keys: Vec<_> = ConfigKey::ALL.iter().map(|key| key.definition()).collect();
    [table(&annotations), table(&keys)]
}

/// A table with one row for each run of settings that have the same support and note.
fn table(definitions: &[&Definition]) -> String {
    let mut text = "| name | native | Envoy | notes |\n|---|---|---|---|\n".to_owned();
    for group in
        definitions.chunk_by(|previous, next| previous.support == next.support && previous.note == next.note)
    {
        let Some(Definition { support, note, .. }) = group.first() else { continue };

        // The two cells for the native engine and for Envoy. `500` means that the Ingress's paths respond with that status.
        let engines = match support {
            Support::Both => "yes | yes",
            Support::Native => "yes | 500",
            Support::Closes | Support::NeedsWaf => "500 | 500",
            Support::NativeOrIgnored => "yes | warning",
            Support::Ignored | Support::Removed => "warning | warning",
            Support::AlwaysOn => "if true | if true",
            Support::Tuning => "note | note",
        };
        let names: Vec<String> = group.iter().map(|definition| name_with_type(definition)).collect();
        let _ = writeln!(text, "| {} | {engines} | {note} |", names.join(", "));
    }
    text
}

/// A setting's name, followed by its type if its value is used, and by its risk if that is above the lowest.
fn name_with_type(Definition { name, value, support, risk, .. }: &Definition) -> String {
    let mut details = Vec::new();
    if support.is_implemented()
        && let Some(type_name) = type_name(*value)
    {
        details.push(type_name.to_owned());
    }
    if *risk > Risk::Low {
        details.push(format!("risk {}", risk.name()));
    }
    if details.is_empty() { format!("`{name}`") } else { format!("`{name}` ({})", details.join(", ")) }
}

/// What the table calls a type of value. `None` for text, which needs no mention.
fn type_name(value: ValueType) -> Option<&'static str> {
    match value {
        ValueType::Flag => Some("flag"),
        ValueType::Number => Some("number"),
        ValueType::Seconds => Some("seconds"),
        ValueType::Size => Some("size"),
        ValueType::Networks => Some("CIDRs"),
        ValueType::List => Some("list"),
        ValueType::Url => Some("URL"),
        ValueType::Secret => Some("Secret"),
        ValueType::ConfigMap => Some("ConfigMap"),
        ValueType::Service => Some("Service"),
        ValueType::Snippet | ValueType::Text => None,
    }
}
