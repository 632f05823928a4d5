//! Leaves out the tests that plain `cargo test` runs, so that `.ci/run` runs no test twice.

use std::collections::BTreeMap;
use std::process::Command;

use serde::Deserialize;
use xtask::process::{self, Failure};

/// The output of `cargo nextest list --message-format=json`.
#[derive(Deserialize)]
struct TestList {
    /// By the ID of the test binary.
    #[serde(rename = "rust-suites")]
    binaries: BTreeMap<String, TestBinary>,
}

#[derive(Deserialize)]
struct TestBinary {
    #[serde(rename = "package-name")]
    package: String,
    /// By name.
    #[serde(default)]
    testcases: BTreeMap<String, TestCase>,
}

#[derive(Deserialize)]
struct TestCase {
    ignored: bool,
}

/// A filterset of nextest for all tests that `cargo test` does not run: the ignored tests of Cargo's default members, and
/// all tests of other crates. `list` is `cargo nextest list` for the crates to test.
///
/// A filterset cannot ask whether a test is ignored, so this one names each such test.
pub(super) fn other_tests(list: &mut Command, default_members: &[&str]) -> Result<String, Failure> {
    let json = process::output(list.arg("--message-format=json"))?;
    let list = serde_json::from_str(&json)
        .map_err(|error| Failure::Other(format!("cargo nextest list: {error}")))?;
    Ok(filterset(&list, default_members))
}

fn filterset(list: &TestList, default_members: &[&str]) -> String {
    let mut alternatives = Vec::new();
    for (id, binary) in &list.binaries {
        if !default_members.contains(&binary.package.as_str()) {
            alternatives.push(format!("binary_id(={id})"));
            continue;
        }

        let ignored = binary.testcases.iter().filter(|(_, test)| test.ignored);
        let tests: Vec<String> = ignored.map(|(name, _)| format!("test(={name})")).collect();
        if !tests.is_empty() {
            alternatives.push(format!("(binary_id(={id}) and ({}))", tests.join(" or ")));
        }
    }
    alternatives.join(" or ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_ignored_tests_of_default_members_are_left_and_all_tests_of_other_crates() {
        let list = json!({"rust-suites": {
            "api": {"package-name": "api", "testcases": {"parses": {"ignored": false}}},
            "e2e::e2e": {"package-name": "e2e", "testcases": {"serves": {"ignored": false}}},
            "xds::envoy": {"package-name": "xds", "testcases": {
                "accepts": {"ignored": true}, "encodes": {"ignored": false}, "routes": {"ignored": true},
            }},
        }});
        assert_eq!(
            filterset(&serde_json::from_value(list).unwrap(), &["api", "xds"]),
            "binary_id(=e2e::e2e) or (binary_id(=xds::envoy) and (test(=accepts) or test(=routes)))"
        );
    }
}
