//! Causes that only the text of a file shows: quotes that are missing, and characters that cannot be seen.

use crate::invisible;
use crate::rules::INVISIBLE_CHARACTER;
use crate::yaml::{Content, Node};
use portcullis_api::admission::rules::{UNREADABLE, WRONG_TYPE};
use portcullis_api::field_path::Step;
use portcullis_api::{Diagnostic, FieldPath};

/// A finding of admission with what the scalar that it is about tells.
pub(super) fn with_cause(diagnostic: Diagnostic, object: &Node) -> Diagnostic {
    let Some(Content::Scalar(scalar)) = object.at(&diagnostic.path).map(|node| &node.content) else {
        return diagnostic;
    };
    let is_unexplained = diagnostic.is_error() && diagnostic.rule != &INVISIBLE_CHARACTER;
    if let Some(character) = invisible::find(&scalar.text).filter(|_| is_unexplained) {
        let message = format!("{}; the value contains {character}", diagnostic.message);
        return Diagnostic { message, ..diagnostic }.with_hint(invisible::HINT);
    }
    // YAML took a plain scalar for a boolean or number: the hint quotes `on`, not the `true` that it means.
    let wants_string =
        [&WRONG_TYPE, &UNREADABLE].contains(&diagnostic.rule) && diagnostic.message.contains("string");
    if wants_string && scalar.as_str().is_none() && !scalar.text.is_empty() {
        return diagnostic.with_hint(format!("write it in quotes: \"{}\"", scalar.text));
    }
    diagnostic
}

/// The error for an invisible character in a name that admission did not know, if there is one.
///
/// No-break spaces do not indent: the field moves to the top of the object, and whatever it held would be dropped.
pub(super) fn invisible_name(object: &Node, findings: &[Diagnostic]) -> Option<Diagnostic> {
    let in_type = ["apiVersion", "kind"].into_iter().find_map(|field| {
        let character = invisible::find(object.get(field)?.as_str()?)?;
        Some(Diagnostic::new(
            &INVISIBLE_CHARACTER,
            FieldPath::of(field),
            format!("{field} contains {character}"),
        ))
    });
    let in_key = |path: &FieldPath| {
        let (Step::Field(key) | Step::Key(key)) = path.steps().last()? else { return None };
        let character = invisible::find(key)?;
        let message = format!("the key {:?} is written with {character}", invisible::removed(key).trim());
        Some(Diagnostic::new(&INVISIBLE_CHARACTER, path.clone(), message))
    };
    // Admission stops at a missing `apiVersion` or `kind`, without naming the key that was meant for it.
    let at_top = || {
        let Content::Mapping(entries) = &object.content else { return None };
        findings.iter().find(|finding| finding.is_error())?;
        entries.iter().find_map(|entry| in_key(&FieldPath::of(&entry.key)))
    };
    in_type.or_else(|| findings.iter().find_map(|finding| in_key(&finding.path))).or_else(at_top)
}

/// A syntax error with what pasting has left in the lines that lead to it: an invisible character, or a code fence.
pub(super) fn syntax_error(diagnostic: &mut Diagnostic, lines: &[(u32, &str)]) {
    let in_line = |(number, line): &(u32, &str)| Some((*number, invisible::find(line.split('#').next()?)?));
    if let Some((number, character)) = lines.iter().rev().find_map(in_line) {
        diagnostic.message = format!("{}; line {number} contains {character}", diagnostic.message);
        diagnostic.hint = Some(invisible::HINT.to_owned());
    } else if lines.last().is_some_and(|(_, line)| line.starts_with("```")) {
        diagnostic.hint = Some("remove the lines with ```: they are Markdown's code fence".to_owned());
    }
}
