//! A test report as JUnit XML, the format that CI systems display.

use std::collections::HashSet;
use std::io::{self, Write};

use portcullis_api::Position;
use portcullis_telemetry::escape;
use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};

use super::report::{SuiteResult, TestReport};
use crate::render::{Paint, diagnostics_text};

/// A `<testsuite>`.
struct JunitSuite {
    name: String,
    cases: Vec<JunitCase>,
}

/// A `<testcase>`.
struct JunitCase {
    name: String,
    position: Option<Position>,
    /// Absent if it passed.
    problem: Option<JunitProblem>,
}

struct JunitProblem {
    /// `failure` or `skipped`.
    element: &'static str,
    message: String,
    lines: Vec<String>,
}

impl TestReport {
    /// Writes a suite for each test file, and one called `manifests` if some did not load or a rule was not reached.
    ///
    /// # Errors
    /// If `output` fails.
    pub fn write_junit(&self, output: impl Write) -> io::Result<()> {
        let suites: Vec<JunitSuite> =
            self.suites.iter().map(file_suite).chain(self.manifests_suite()).collect();
        let mut writer = Writer::new_with_indent(output, ' ', 2);
        writer.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
        let attributes = totals("portcullis test", &suites);
        writer
            .create_element("testsuites")
            .with_attributes(borrowed(&attributes))
            .write_inner_content(|writer| suites.iter().try_for_each(|suite| write_suite(writer, suite)))?;
        writer.into_inner().write_all(b"\n")
    }

    /// Whatever else makes the command fail has to be a failed case, or CI would show a passing report.
    fn manifests_suite(&self) -> Option<JunitSuite> {
        let case =
            |name: &str, problem| JunitCase { name: name.to_owned(), position: None, problem: Some(problem) };
        let errors = (!self.manifest_errors.is_empty()).then(|| JunitProblem {
            element: "failure",
            message: "the manifests have errors".to_owned(),
            lines: diagnostics_text(&self.manifest_errors, Paint::PLAIN).lines().map(str::to_owned).collect(),
        });
        let unreached = (!self.coverage.unreached.is_empty()).then(|| JunitProblem {
            element: if self.requires_coverage { "failure" } else { "skipped" },
            message: self.unreached_title(),
            lines: self.coverage.unreached.iter().map(ToString::to_string).collect(),
        });
        let errors = errors.map(|problem| case("every manifest is loaded", problem));
        let unreached = unreached.map(|problem| case("every rule is reached", problem));
        let cases: Vec<JunitCase> = errors.into_iter().chain(unreached).collect();
        (!cases.is_empty()).then(|| JunitSuite { name: "manifests".to_owned(), cases })
    }
}

fn file_suite(suite: &SuiteResult) -> JunitSuite {
    // Some CI systems keep only one of the cases that share a name.
    let mut names = HashSet::new();
    let cases = suite.cases.iter().enumerate().map(|(index, case)| {
        let is_new = names.insert(case.title());
        let name =
            if is_new { case.title().to_owned() } else { format!("{} (case {})", case.title(), index + 1) };
        let problem = case.differences.first().map(|first| JunitProblem {
            element: "failure",
            message: format!("{}: expected {}, got {}", first.field, first.expected, first.actual),
            lines: case.details(),
        });
        JunitCase { name, position: Some(case.position.clone()), problem }
    });
    JunitSuite { name: suite.file.display().to_string(), cases: cases.collect() }
}

fn write_suite(writer: &mut Writer<impl Write>, suite: &JunitSuite) -> io::Result<()> {
    let attributes = totals(&suite.name, std::slice::from_ref(suite));
    writer.create_element("testsuite").with_attributes(borrowed(&attributes)).write_inner_content(
        |writer| suite.cases.iter().try_for_each(|case| write_case(writer, &suite.name, case)),
    )?;
    Ok(())
}

fn write_case(writer: &mut Writer<impl Write>, suite: &str, case: &JunitCase) -> io::Result<()> {
    let mut attributes = vec![("name", xml_line(&case.name)), ("classname", xml_line(suite))];
    if let Some(position) = &case.position {
        attributes.push(("file", xml_line(&position.file.display().to_string())));
        attributes.push(("line", position.line.to_string()));
    }
    let element = writer.create_element("testcase").with_attributes(borrowed(&attributes));
    let Some(problem) = &case.problem else { return element.write_empty().map(drop) };
    let text = problem.lines.iter().map(|line| xml_line(line)).collect::<Vec<_>>().join("\n");
    element.write_inner_content(|writer| {
        let message = xml_line(&problem.message);
        let element = writer.create_element(problem.element).with_attribute(("message", message.as_str()));
        element.write_text_content(BytesText::new(&text)).map(drop)
    })?;
    Ok(())
}

/// The attributes of `<testsuite>` and `<testsuites>`.
fn totals(name: &str, suites: &[JunitSuite]) -> Vec<(&'static str, String)> {
    let cases = || suites.iter().flat_map(|suite| &suite.cases);
    let with = |element| cases().flat_map(|case| &case.problem).filter(|one| one.element == element).count();
    let counts = [
        ("tests", cases().count()),
        ("failures", with("failure")),
        ("errors", 0),
        ("skipped", with("skipped")),
    ];
    [("name", xml_line(name))]
        .into_iter()
        .chain(counts.map(|(key, count)| (key, count.to_string())))
        .collect()
}

fn borrowed<'a>(attributes: &'a [(&'a str, String)]) -> impl Iterator<Item = (&'a str, &'a str)> {
    attributes.iter().map(|(key, value)| (*key, value.as_str()))
}

/// A line without the characters that XML 1.0 cannot hold even as references (§2.2). The writer escapes markup.
fn xml_line(text: &str) -> String {
    escape::line(text).replace('\u{fffe}', r"\u{fffe}").replace('\u{ffff}', r"\u{ffff}")
}
