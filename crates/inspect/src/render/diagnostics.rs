//! Diagnostics as text and as JSON.

use std::fmt::Write;

use portcullis_api::diagnostic::Document;
use portcullis_api::{Diagnostic, ObjectKey, Severity};
use portcullis_telemetry::escape;
use serde_json::{Value, json};

use super::Paint;
use crate::acknowledged::Acknowledged;

/// Renders diagnostics as text: message, position, object, field and hint.
pub fn diagnostics_text(diagnostics: &[Diagnostic], paint: Paint) -> String {
    let mut text = String::new();
    for diagnostic in diagnostics {
        write_diagnostic(&mut text, diagnostic, paint);
    }
    text
}

fn write_diagnostic(text: &mut String, diagnostic: &Diagnostic, paint: Paint) {
    let label = format!("{}[{}]", diagnostic.severity(), diagnostic.rule.code);
    let label = match diagnostic.severity() {
        Severity::Error => paint.error(label),
        Severity::Warning => paint.warning(label),
        Severity::Info => paint.info(label),
    };
    let _ = writeln!(text, "{label}: {}", paint.strong(&diagnostic.message));
    write_location(text, diagnostic, paint);
    if !diagnostic.hint().is_empty() {
        let _ = writeln!(text, "  {}: {}", paint.hint("hint"), escape::line(diagnostic.hint()));
    }
}

/// Renders acknowledged warnings as text, each with its reason in place of the hint.
pub(crate) fn acknowledged_text(acknowledged: &[Acknowledged], paint: Paint) -> String {
    let mut text = String::new();
    for Acknowledged { warning, reason } in acknowledged {
        let label = paint.faint(format!("acknowledged[{}]", warning.rule.code));
        let _ = writeln!(text, "{label}: {}", escape::line(&warning.message));
        write_location(&mut text, warning, paint);
        let _ = writeln!(text, "  {}: {}", paint.faint("reason"), escape::line(reason));
    }
    text
}

/// Writes the line with a diagnostic's position, object and field, as far as those are known.
fn write_location(text: &mut String, diagnostic: &Diagnostic, paint: Paint) {
    let place = diagnostic.position.as_ref().map(ToString::to_string);
    let path = if diagnostic.path.is_root() { None } else { Some(diagnostic.path.to_string()) };
    let location: Vec<String> = [place, diagnostic.subject(), path].into_iter().flatten().collect();
    if !location.is_empty() {
        let _ = writeln!(text, "  {} {}", paint.faint("-->"), escape::line(&location.join("  ")));
    }
}

/// The count per severity, such as `1 error, 2 warnings`; empty if there are no diagnostics.
pub fn tally(diagnostics: &[Diagnostic]) -> String {
    let labels = [
        (Severity::Error, "error", "errors"),
        (Severity::Warning, "warning", "warnings"),
        (Severity::Info, "note", "notes"),
    ];

    let mut parts = Vec::new();
    for (severity, singular, plural) in labels {
        // When there are too many diagnostics, one of them stands for all the `omitted` ones, and counts as that many.
        let with_severity = diagnostics.iter().filter(|diagnostic| diagnostic.severity() == severity);
        let count: usize = with_severity.map(|diagnostic| diagnostic.omitted.max(1)).sum();
        if count > 0 {
            parts.push(format!("{count} {}", if count == 1 { singular } else { plural }));
        }
    }
    parts.join(", ")
}

/// Renders diagnostics as JSON.
pub fn diagnostics_json(diagnostics: &[Diagnostic]) -> Value {
    json!({ "diagnostics": diagnostics.iter().map(diagnostic_json).collect::<Vec<_>>() })
}

/// Like [`diagnostics_json`], but also lists the warnings that the user has accepted, under the key `acknowledged`, if
/// there are any.
pub(crate) fn json_with_acknowledged(diagnostics: &[Diagnostic], acknowledged: &[Acknowledged]) -> Value {
    let mut entries = Vec::new();
    for Acknowledged { warning, reason } in acknowledged {
        let mut entry = diagnostic_json(warning);
        if let Some(fields) = entry.as_object_mut() {
            fields.insert("reason".to_owned(), reason.as_str().into());
        }
        entries.push(entry);
    }

    let mut output = diagnostics_json(diagnostics);
    if let Some(fields) = output.as_object_mut()
        && !entries.is_empty()
    {
        fields.insert("acknowledged".to_owned(), entries.into());
    }
    output
}

fn diagnostic_json(diagnostic: &Diagnostic) -> Value {
    let position = diagnostic.position.as_ref();
    let object = diagnostic.object.as_ref().map(object_json);
    let object = object.or_else(|| diagnostic.document.as_deref().map(document_json));
    json!({
        "code": diagnostic.rule.code,
        "severity": diagnostic.severity().as_str(),
        "object": object,
        "file": position.map(|position| position.file.display().to_string()),
        "line": position.map(|position| position.line),
        "column": position.map(|position| position.column),
        "path": diagnostic.path.to_string(),
        "message": diagnostic.message,
        "hint": diagnostic.hint(),
    })
}

fn object_json(key: &ObjectKey) -> Value {
    let namespace = if key.namespace.is_empty() { None } else { Some(&key.namespace) };
    json!({
        "apiVersion": key.kind.api_version(),
        "kind": key.kind.as_str(),
        "namespace": namespace,
        "name": key.name,
    })
}

/// Identifies a document that is not a valid object (it may have an unknown kind or no name) by whatever fields it has.
fn document_json(document: &Document) -> Value {
    json!({
        "apiVersion": document.api_version,
        "kind": document.kind,
        "namespace": document.namespace,
        "name": document.name,
    })
}

#[cfg(test)]
pub(super) mod tests {
    use std::path::PathBuf;
    use std::sync::Arc;

    use portcullis_api::{FieldPath, Kind, Position, Rule};

    use super::*;

    static BAD_PORT: Rule = Rule {
        code: "PC0203",
        severity: Severity::Error,
        summary: "port out of range",
        hint: "choose another",
    };
    static SHADOWED: Rule =
        Rule { code: "PC0701", severity: Severity::Warning, summary: "shadowed", hint: "" };

    pub(in crate::render) fn samples() -> Vec<Diagnostic> {
        let path = FieldPath::of("spec").field("listeners").index(2).field("port");
        let at = Position { file: Arc::new(PathBuf::from("gateways/my web.yaml")), line: 12, column: 7 };
        vec![
            Diagnostic::new(&BAD_PORT, path, "70000 is no port")
                .about(ObjectKey::new(Kind::Gateway, "edge", "web"))
                .at(at),
            Diagnostic::new(&SHADOWED, FieldPath::ROOT, "never reached"),
        ]
    }

    #[test]
    fn text_has_message_position_and_hint() {
        assert_eq!(
            diagnostics_text(&samples(), Paint::PLAIN),
            "error[PC0203]: 70000 is no port\n  \
             --> gateways/my web.yaml:12:7  Gateway/edge/web  spec.listeners[2].port\n  \
             hint: choose another\n\
             warning[PC0701]: never reached\n"
        );
        assert_eq!(tally(&samples()), "1 error, 1 warning");
        assert_eq!(tally(&[]), "");
    }

    /// This happens with an unknown kind, or an object without a name.
    #[test]
    fn an_object_without_a_key_is_identified_as_far_as_possible() {
        let mut diagnostic = Diagnostic::new(&BAD_PORT, FieldPath::of("kind"), "there is no such kind");
        diagnostic.document = Some(Box::new(Document {
            api_version: Some("gateway.networking.k8s.io/v1".to_owned()),
            kind: Some("HTTPRoutes".to_owned()),
            namespace: None,
            name: Some("web".to_owned()),
            targets: Vec::new(),
        }));
        let found = [diagnostic];
        assert_eq!(
            diagnostics_text(&found, Paint::PLAIN),
            "error[PC0203]: there is no such kind\n  --> HTTPRoutes/web  kind\n  hint: choose another\n"
        );
        assert_eq!(
            diagnostics_json(&found)["diagnostics"][0]["object"],
            json!({
                "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoutes", "namespace": null, "name": "web",
            })
        );
    }

    #[test]
    fn json_has_every_field_and_null_for_unknown_values() {
        assert_eq!(
            diagnostics_json(&samples()),
            json!({"diagnostics": [
                {
                    "code": "PC0203", "severity": "error",
                    "object": {
                        "apiVersion": "gateway.networking.k8s.io/v1",
                        "kind": "Gateway", "namespace": "edge", "name": "web",
                    },
                    "file": "gateways/my web.yaml", "line": 12, "column": 7,
                    "path": "spec.listeners[2].port", "message": "70000 is no port", "hint": "choose another",
                },
                {
                    "code": "PC0701", "severity": "warning", "object": null,
                    "file": null, "line": null, "column": null,
                    "path": "", "message": "never reached", "hint": "",
                },
            ]})
        );
    }
}
