//! Caps the number of diagnostics across many files.

use crate::limits::{MAX_DIAGNOSTICS_PER_RULE, MAX_TOOL_WARNINGS};
use crate::rules::{HELM_CHART, KUSTOMIZATION};
use portcullis_api::Diagnostic;
use portcullis_api::diagnostic::CappedDiagnostics;
use std::sync::Arc;

/// Keeps at most [`MAX_DIAGNOSTICS_PER_RULE`] diagnostics per rule and file, and [`MAX_TOOL_WARNINGS`] warnings
/// each about kustomizations and charts overall. The rest are counted. Input and output are sorted by position.
pub fn cap_diagnostics(diagnostics: Vec<Diagnostic>) -> Vec<Diagnostic> {
    let (mut all, mut tool_warnings) = (Vec::new(), CappedDiagnostics::new(MAX_TOOL_WARNINGS));
    let (mut file, mut in_file) = (None, CappedDiagnostics::new(MAX_DIAGNOSTICS_PER_RULE));
    for diagnostic in diagnostics {
        let diagnostic_file = diagnostic.position.as_ref().map(|position| Arc::clone(&position.file));
        if diagnostic_file != file {
            file = diagnostic_file;
            all.extend(
                std::mem::replace(&mut in_file, CappedDiagnostics::new(MAX_DIAGNOSTICS_PER_RULE)).into_vec(),
            );
        }
        let is_tool_warning = [&KUSTOMIZATION, &HELM_CHART].contains(&diagnostic.rule);
        if is_tool_warning { &mut tool_warnings } else { &mut in_file }.push(diagnostic);
    }
    all.extend(in_file.into_vec().into_iter().chain(tool_warnings.into_vec()));
    all.sort_by(|one, other| one.position.cmp(&other.position));
    all
}
