//! Limits how many diagnostics are shown, so that one repeated mistake, or a repository full of files for other tools,
//! does not bury the rest.

use crate::limits::{MAX_DIAGNOSTICS_PER_RULE, MAX_TOOL_WARNINGS};
use crate::rules::{HELM_CHART, KUSTOMIZATION};
use portcullis_api::Diagnostic;
use portcullis_api::diagnostic::CappedDiagnostics;
use std::sync::Arc;

/// Keeps at most [`MAX_DIAGNOSTICS_PER_RULE`] diagnostics for each rule in each file. Those left out are only counted.
///
/// There is one warning for each file that is a kustomization or Helm chart, so those warnings are limited across all
/// files instead, to [`MAX_TOOL_WARNINGS`] of each kind.
///
/// The input must be sorted by position, so that each file's diagnostics are adjacent. The output is sorted too.
pub fn cap_diagnostics(diagnostics: Vec<Diagnostic>) -> Vec<Diagnostic> {
    let mut kept = Vec::new();
    let mut tool_warnings = CappedDiagnostics::new(MAX_TOOL_WARNINGS);
    let mut current_file = None;
    let mut in_current_file = CappedDiagnostics::new(MAX_DIAGNOSTICS_PER_RULE);

    for diagnostic in diagnostics {
        let file = diagnostic.position.as_ref().map(|position| Arc::clone(&position.file));
        if file != current_file {
            kept.extend(in_current_file.into_vec());
            in_current_file = CappedDiagnostics::new(MAX_DIAGNOSTICS_PER_RULE);
            current_file = file;
        }

        if [&KUSTOMIZATION, &HELM_CHART].contains(&diagnostic.rule) {
            tool_warnings.push(diagnostic);
        } else {
            in_current_file.push(diagnostic);
        }
    }

    kept.extend(in_current_file.into_vec());
    kept.extend(tool_warnings.into_vec());
    kept.sort_by(|one, other| one.position.cmp(&other.position));
    kept
}
