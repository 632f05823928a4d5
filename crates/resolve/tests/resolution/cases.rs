//! Test cases in YAML: objects, and their expected statuses and model.
//!
//! Someone who knows the Gateway API but not this crate can check a case. `cases/README.md` describes the format,
//! and `given` fills in what cases leave out.

use portcullis_resolution_testing::case;

/// Every case under `cases/` passes, both from scratch and incrementally.
#[test]
fn every_case_holds() {
    let only = std::env::var("CASE").unwrap_or_default();
    let (mut run, mut failures) = (0, Vec::new());
    for (name, case) in case::all().into_iter().filter(|(_, case)| case.name.contains(&only)) {
        run += 1;
        failures.extend(case.run().into_iter().map(|failure| format!("{name}: {}: {failure}", case.name)));
    }
    println!("{run} cases");
    assert!(run > 0, "no case name contains $CASE");
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}
