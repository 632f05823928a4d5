//! The files of `portcullis test`: none causes a panic, and every diagnostic has a position inside the text. The cases of a
//! valid file run, and their reports are text without control characters and well-formed XML.

use std::path::Path;

use portcullis_inspect::ManifestInput;
use portcullis_inspect::render::Paint;
use portcullis_inspect::route_tests::{Manifests, TestReport, TestSuite};
use quick_xml::events::Event;

use crate::{MANIFESTS, yaml};

thread_local! {
    static UNDER_TEST: Manifests =
        Manifests::read(ManifestInput::paths(&[MANIFESTS.into()])).unwrap();
}

pub(crate) fn run(input: &[u8]) {
    match TestSuite::parse(Path::new("fuzz.test.yaml"), input) {
        Ok(suite) => check_reports(&UNDER_TEST.with(|manifests| TestReport::run(&[suite], manifests, false))),
        Err(diagnostics) => {
            assert!(!diagnostics.is_empty());
            yaml::check_positions(&diagnostics, input);
        }
    }
}

fn check_reports(report: &TestReport) {
    let mut junit = Vec::new();
    report.write_junit(&mut junit).unwrap();
    let junit = String::from_utf8(junit).unwrap();
    for text in [&report.text(Paint::PLAIN), &junit] {
        assert!(!text.contains(|character: char| character.is_control() && character != '\n'), "{text:?}");
    }
    // XML 1.0 §2.2 excludes these, which the reader does not check.
    assert!(!junit.contains(['\u{fffe}', '\u{ffff}']), "{junit:?}");
    let mut reader = quick_xml::Reader::from_str(&junit);
    while reader.read_event().unwrap() != Event::Eof {}
}
