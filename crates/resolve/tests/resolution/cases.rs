//! Test cases in YAML: objects, and their expected statuses and model.
//!
//! Someone who knows the Gateway API but not this crate can check a case. `cases/README.md` describes the format,
//! and `given` fills in what cases leave out.

use std::path::{Path, PathBuf};

use crate::case::Case;

/// Every case under `cases/` passes, both from scratch and incrementally.
#[test]
fn every_case_holds() {
    let only = std::env::var("CASE").unwrap_or_default();
    let (mut run, mut failures) = (0, Vec::new());
    for (name, case) in all().into_iter().filter(|(_, case)| case.name.contains(&only)) {
        run += 1;
        failures.extend(case.run().into_iter().map(|failure| format!("{name}: {}: {failure}", case.name)));
    }
    println!("{run} cases");
    assert!(run > 0, "no case name contains $CASE");
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}

/// Every case, with the name of its file.
pub(crate) fn all() -> Vec<(String, Case)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cases");
    let mut files: Vec<_> = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "yaml"));
    files.sort();
    let read = |file: PathBuf| {
        let text = std::fs::read_to_string(&file).unwrap();
        let name = file.file_name().unwrap().to_string_lossy().into_owned();
        let cases = Case::read_all(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
        cases.into_iter().map(move |case| (name.clone(), case))
    };
    files.into_iter().flat_map(read).collect()
}
