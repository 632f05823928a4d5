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
    /// `None` if the case passed.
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
        let mut suites: Vec<JunitSuite> = self.suites.iter().map(file_suite).collect();
        suites.extend(self.manifests_suite());
        let mut writer = Writer::new_with_indent(output, ' ', 2);
        writer.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
        let attributes = totals("portcullis test", &suites);
        writer
            .create_element("testsuites")
            .with_attributes(as_str_pairs(&attributes))
            .write_inner_content(|writer| suites.iter().try_for_each(|suite| write_suite(writer, suite)))?;
        writer.into_inner().write_all(b"\n")
    }

    /// A suite with a case for errors in the manifests, and one for unreached rules. `None` if there are neither.
    ///
    /// These problems are not test cases, but they can make the command fail. Without a failed case for them, CI would
    /// show a passing report.
    fn manifests_suite(&self) -> Option<JunitSuite> {
        let mut cases = Vec::new();
        if !self.manifest_errors.is_empty() {
            let problem = JunitProblem {
                element: "failure",
                message: "the manifests have errors".to_owned(),
                lines: diagnostics_text(&self.manifest_errors, Paint::PLAIN)
                    .lines()
                    .map(str::to_owned)
                    .collect(),
            };
            cases.push(JunitCase {
                name: "every manifest is loaded".to_owned(),
                position: None,
                problem: Some(problem),
            });
        }
        if !self.coverage.unreached.is_empty() {
            let problem = JunitProblem {
                element: if self.requires_coverage { "failure" } else { "skipped" },
                message: self.unreached_title(),
                lines: self.coverage.unreached.iter().map(ToString::to_string).collect(),
            };
            cases.push(JunitCase {
                name: "every rule is reached".to_owned(),
                position: None,
                problem: Some(problem),
            });
        }

        if cases.is_empty() {
            return None;
        }
        Some(JunitSuite { name: "manifests".to_owned(), cases })
    }
}

/// The suite for one test file.
fn file_suite(suite: &SuiteResult) -> JunitSuite {
    let mut names = HashSet::new();
    let mut cases = Vec::new();
    for (index, case) in suite.cases.iter().enumerate() {
        // Some CI systems keep only one of the cases that share a name, so a repeated name gets the case's number.
        let is_new_name = names.insert(case.title());
        let name = if is_new_name {
            case.title().to_owned()
        } else {
            format!("{} (case {})", case.title(), index + 1)
        };

        let problem = case.differences.first().map(|first| JunitProblem {
            element: "failure",
            message: format!("{}: expected {}, got {}", first.field, first.expected, first.actual),
            lines: case.details(),
        });
        cases.push(JunitCase { name, position: Some(case.position.clone()), problem });
    }
    JunitSuite { name: suite.file.display().to_string(), cases }
}

fn write_suite(writer: &mut Writer<impl Write>, suite: &JunitSuite) -> io::Result<()> {
    let attributes = totals(&suite.name, std::slice::from_ref(suite));
    writer.create_element("testsuite").with_attributes(as_str_pairs(&attributes)).write_inner_content(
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

    let element = writer.create_element("testcase").with_attributes(as_str_pairs(&attributes));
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
    let count_problems = |element| {
        let problems = cases().filter_map(|case| case.problem.as_ref());
        problems.filter(|problem| problem.element == element).count()
    };
    vec![
        ("name", xml_line(name)),
        ("tests", cases().count().to_string()),
        ("failures", count_problems("failure").to_string()),
        ("errors", "0".to_owned()),
        ("skipped", count_problems("skipped").to_string()),
    ]
}

fn as_str_pairs<'a>(attributes: &'a [(&'a str, String)]) -> impl Iterator<Item = (&'a str, &'a str)> {
    attributes.iter().map(|(key, value)| (*key, value.as_str()))
}

/// Escapes the characters that XML 1.0 cannot hold, not even as character references (§2.2). Markup such as `<` is left
/// to the XML writer.
fn xml_line(text: &str) -> String {
    escape::line(text).replace('\u{fffe}', r"\u{fffe}").replace('\u{ffff}', r"\u{ffff}")
}
