//! YAML loading: no input causes a panic, and every diagnostic has a position inside the text.

use std::path::Path;

use portcullis_api::Diagnostic;

pub(crate) fn run(bytes: &[u8]) {
    // Kustomizations, charts and their templates are also recognised by file name.
    for name in ["fuzz.yaml", "kustomization.yaml", "templates/Chart.yaml"] {
        check_positions(&portcullis_files::read(Path::new(name), bytes).diagnostics, bytes);
    }
}

/// Checks that every diagnostic is inside the file.
pub(crate) fn check_positions(diagnostics: &[Diagnostic], bytes: &[u8]) {
    let lines = bytes.iter().filter(|byte| matches!(byte, b'\n' | b'\r')).count() + 1;
    for diagnostic in diagnostics {
        let position = diagnostic.position.as_ref().expect("every diagnostic of a file has a position");
        assert!(position.line >= 1 && position.line as usize <= lines + 1, "{diagnostic} at {position}");
        assert!(position.column >= 1, "{diagnostic} at {position}");
    }
}
