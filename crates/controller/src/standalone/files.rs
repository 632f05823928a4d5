//! Watches the manifests and logs their errors.

use std::collections::BTreeSet;

use portcullis_api::{Diagnostic, Severity};
use portcullis_files::{Update, Watcher};

/// The watched files.
pub(super) struct Files {
    /// `None` once nothing can change any more, for example if the manifests came from standard input.
    watcher: Option<Watcher>,
    /// The errors and warnings that were last logged.
    problems: BTreeSet<String>,
}

impl Files {
    /// Takes over the watcher, and logs the problems among `diagnostics`, which are those of the initial load.
    pub(super) fn new(watcher: Watcher, diagnostics: &[Diagnostic]) -> Self {
        let mut files = Self { watcher: Some(watcher), problems: BTreeSet::new() };
        files.log_problems(diagnostics);
        files
    }

    /// The next changes. Never completes once nothing can change. Cancel safe.
    pub(super) async fn next(&mut self) -> Update {
        while let Some(watcher) = &mut self.watcher {
            match watcher.next().await {
                Some(update) => {
                    self.log_problems(&update.diagnostics);
                    return update;
                }
                None => self.watcher = None,
            }
        }
        std::future::pending().await
    }

    /// Logs the errors and warnings that are new. Also logs when the last one is resolved.
    fn log_problems(&mut self, diagnostics: &[Diagnostic]) {
        let problems = problems(diagnostics);
        for diagnostic in diagnostics {
            let text = text(diagnostic);
            if problems.contains(&text) && !self.problems.contains(&text) {
                log(diagnostic);
            }
        }

        if problems.is_empty() && !self.problems.is_empty() {
            tracing::info!("all files are valid again");
        }
        self.problems = problems;
    }
}

/// The texts of the errors and warnings. Notes are left out, since they need no action.
fn problems(diagnostics: &[Diagnostic]) -> BTreeSet<String> {
    diagnostics.iter().filter(|diagnostic| diagnostic.severity() > Severity::Info).map(text).collect()
}

fn text(diagnostic: &Diagnostic) -> String {
    match &diagnostic.position {
        Some(position) => format!("{position}: {diagnostic}"),
        None => diagnostic.to_string(),
    }
}

fn log(diagnostic: &Diagnostic) {
    let place = diagnostic.position.as_ref().map(tracing::field::display);
    let object = diagnostic.subject().map(tracing::field::display);
    let path = (!diagnostic.path.is_root()).then(|| tracing::field::display(&diagnostic.path));
    let code = diagnostic.rule.code;
    let hint = diagnostic.hint();
    if diagnostic.is_error() {
        tracing::error!(place, object, path, code, hint, "{}", diagnostic.message);
    } else {
        tracing::warn!(place, object, path, code, hint, "{}", diagnostic.message);
    }
}

#[cfg(test)]
mod tests {
    use portcullis_api::{FieldPath, Rule};

    use super::*;

    static NOTE: Rule = Rule { code: "PC0219", severity: Severity::Info, summary: "", hint: "" };
    static REFUSED: Rule = Rule { code: "PC0203", severity: Severity::Error, summary: "", hint: "" };

    #[test]
    fn notes_are_not_problems() {
        let found = [&NOTE, &REFUSED].map(|rule| Diagnostic::new(rule, FieldPath::ROOT, "message"));
        assert_eq!(problems(&found).len(), 1);
        assert_eq!(problems(&found[..1]), BTreeSet::new());
    }
}
