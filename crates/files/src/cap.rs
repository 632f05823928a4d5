//! The cap on diagnostics, for those of many files.

use crate::limits::{MAX_DIAGNOSTICS_PER_RULE, MAX_TOOL_WARNINGS};
use crate::rules::{HELM_CHART, KUSTOMIZATION};
use portcullis_api::Diagnostic;
use portcullis_api::diagnostic::Capped;
use std::sync::Arc;

/// Keeps [`MAX_DIAGNOSTICS_PER_RULE`] diagnostics of each rule for each file, and [`MAX_TOOL_WARNINGS`] warnings about
/// kustomizations and about charts in all; counts the others. Takes and gives diagnostics in the order of their positions.
pub fn capped(diagnostics: Vec<Diagnostic>) -> Vec<Diagnostic> {
    let (mut all, mut of_tools) = (Vec::new(), Capped::new(MAX_TOOL_WARNINGS));
    let (mut file, mut of_file) = (None, Capped::new(MAX_DIAGNOSTICS_PER_RULE));
    for diagnostic in diagnostics {
        let its_file = diagnostic.position.as_ref().map(|position| Arc::clone(&position.file));
        if its_file != file {
            file = its_file;
            all.extend(std::mem::replace(&mut of_file, Capped::new(MAX_DIAGNOSTICS_PER_RULE)).into_vec());
        }
        let is_of_tool = [&KUSTOMIZATION, &HELM_CHART].contains(&diagnostic.rule);
        if is_of_tool { &mut of_tools } else { &mut of_file }.push(diagnostic);
    }
    all.extend(of_file.into_vec().into_iter().chain(of_tools.into_vec()));
    all.sort_by(|one, other| one.position.cmp(&other.position));
    all
}
