//! Caps the number of diagnostics across many files.

use crate::limits::{MAX_DIAGNOSTICS_PER_RULE, MAX_TOOL_WARNINGS};
use crate::rules::{HELM_CHART, KUSTOMIZATION};
use portcullis_api::Diagnostic;
use portcullis_api::diagnostic::CappedDiagnostics;
use std::sync::Arc;

/// Keeps at most [`MAX_DIAGNOSTICS_PER_RULE`] diagnostics per rule and file, and [`MAX_TOOL_WARNINGS`] warnings
/// each about kustomizations and charts overall. The rest are counted. Input and output are sorted by position.
pub fn cap_diagnostics(diagnostics: Vec<Diagnostic>) -> Vec<Diagnostic> {
    let mut all = Vec::new();
    let mut tool_warnings = CappedDiagnostics::new(MAX_TOOL_WARNINGS);
    let mut current_file = None;
    let mut in_current_file = CappedDiagnostics::new(MAX_DIAGNOSTICS_PER_RULE);

    for diagnostic in diagnostics {
        let file = diagnostic.position.as_ref().map(|position| Arc::clone(&position.file));
        if file != current_file {
            all.extend(in_current_file.into_vec());
            in_current_file = CappedDiagnostics::new(MAX_DIAGNOSTICS_PER_RULE);
            current_file = file;
        }

        if [&KUSTOMIZATION, &HELM_CHART].contains(&diagnostic.rule) {
            tool_warnings.push(diagnostic);
        } else {
            in_current_file.push(diagnostic);
        }
    }

    all.extend(in_current_file.into_vec());
    all.extend(tool_warnings.into_vec());
    all.sort_by(|one, other| one.position.cmp(&other.position));
    all
}
