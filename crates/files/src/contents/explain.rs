//! Makes errors easier to fix, by adding causes that show only in a file's text and not in the parsed object: missing
//! quotes and invisible characters.

use crate::invisible;
use crate::rules::INVISIBLE_CHARACTER;
use crate::yaml::{Content, Node};
use portcullis_api::admission::rules::{UNREADABLE, WRONG_TYPE};
use portcullis_api::field_path::Step;
use portcullis_api::{Diagnostic, FieldPath};

/// If `diagnostic` is about a scalar in `object`, adds any cause that the scalar's text reveals.
pub(super) fn with_cause(diagnostic: Diagnostic, object: &Node) -> Diagnostic {
    let Some(Content::Scalar(scalar)) = object.at(&diagnostic.path).map(|node| &node.content) else {
        return diagnostic;
    };

    let may_be_caused_by_invisible = diagnostic.is_error() && diagnostic.rule != &INVISIBLE_CHARACTER;
    if may_be_caused_by_invisible && let Some(character) = invisible::find(&scalar.text) {
        let message = format!("{}; the value contains {character}", diagnostic.message);
        return Diagnostic { message, ..diagnostic }.with_hint(invisible::HINT);
    }

    // YAML parsed a plain scalar as a boolean or number. The hint quotes the text (`on`), not its value (`true`).
    let expects_string =
        [&WRONG_TYPE, &UNREADABLE].contains(&diagnostic.rule) && diagnostic.message.contains("string");
    if expects_string && scalar.as_str().is_none() && !scalar.text.is_empty() {
        return diagnostic.with_hint(format!("write it in quotes: \"{}\"", scalar.text));
    }
    diagnostic
}

/// The error for an invisible character in `apiVersion`, `kind` or a field name that validation did not recognize.
/// `None` if there is no such character.
///
/// The usual case is a line that is indented with no-break spaces. YAML does not count those as indentation, so the
/// field becomes an unknown top-level field, and its contents would be dropped.
pub(super) fn invisible_name(object: &Node, diagnostics: &[Diagnostic]) -> Option<Diagnostic> {
    for field in ["apiVersion", "kind"] {
        if let Some(character) = object.get(field).and_then(Node::as_str).and_then(invisible::find) {
            let message = format!("{field} contains {character}");
            return Some(Diagnostic::new(&INVISIBLE_CHARACTER, FieldPath::of(field), message));
        }
    }

    if let Some(error) = diagnostics.iter().find_map(|diagnostic| invisible_in_key(&diagnostic.path)) {
        return Some(error);
    }

    // If the key `apiVersion` or `kind` itself has the character, validation only says that the key is missing. So
    // after any error, check the top-level keys too.
    if !diagnostics.iter().any(Diagnostic::is_error) {
        return None;
    }
    let Content::Mapping(entries) = &object.content else { return None };
    entries.iter().find_map(|entry| invisible_in_key(&FieldPath::of(&entry.key)))
}

/// The error for an invisible character in the last key of `path`, if it has one.
fn invisible_in_key(path: &FieldPath) -> Option<Diagnostic> {
    let (Step::Field(key) | Step::Key(key)) = path.steps().last()? else { return None };
    let character = invisible::find(key)?;
    let message = format!("the key {:?} is written with {character}", invisible::removed(key).trim());
    Some(Diagnostic::new(&INVISIBLE_CHARACTER, path.clone(), message))
}

/// Extends a syntax error with any copy-and-paste debris in the preceding lines: an invisible character or a code
/// fence.
pub(crate) fn syntax_error(diagnostic: &mut Diagnostic, lines: &[(u32, &str)]) {
    for (number, line) in lines.iter().rev() {
        let before_comment = line.split('#').next().unwrap_or_default();
        if let Some(character) = invisible::find(before_comment) {
            diagnostic.message = format!("{}; line {number} contains {character}", diagnostic.message);
            diagnostic.hint = Some(invisible::HINT.to_owned());
            return;
        }
    }

    if lines.last().is_some_and(|(_, line)| line.starts_with("```")) {
        diagnostic.hint = Some("remove the lines with ```: they are Markdown's code fence".to_owned());
    }
}
