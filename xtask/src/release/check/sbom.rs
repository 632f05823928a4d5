//! The SBOM is valid CycloneDX, and has every crate of which a binary shows a trace.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde::Deserialize;
use xtask::process::{self, Failure};
use xtask::tools;

use super::expect;
use crate::release::binary::Binary;
use crate::staging;

/// The CycloneDX project's own library, which has the schemas.
const VALIDATOR: &str = "cyclonedx-python-lib[json-validation]";
const VALIDATOR_VERSION: &str = "11.14.0";

const VALIDATE: &str = "\
import pathlib, sys
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
sys.exit(JsonStrictValidator(SchemaVersion.V1_6).validate_str(pathlib.Path(sys.argv[1]).read_text()))";

/// Matches a crate's `NAME-VERSION` in the source paths that a binary keeps for its panics.
const CRATE_IN_PATH: &str = r"/registry/src/[\w.-]+/\K[\w.+-]+(?=/)";

#[derive(Deserialize)]
struct Document {
    components: Vec<Component>,
}

#[derive(Deserialize)]
struct Component {
    name: String,
    version: String,
}

pub(super) fn check(sbom: &Path, binaries: &[Binary]) -> Result<(), Failure> {
    let library = tools::python_package(VALIDATOR, VALIDATOR_VERSION)?;
    process::run(Command::new("python3").args(["-c", VALIDATE]).arg(sbom).env("PYTHONPATH", library))?;

    let Document { components } = serde_json::from_str(&staging::read(sbom)?).map_err(Failure::other)?;
    let listed =
        Vec::from_iter(components.iter().map(|Component { name, version }| format!("{name}-{version}")));
    for binary in binaries {
        let mut grep = Command::new("grep");
        grep.args(["--text", "--only-matching", "--perl-regexp", CRATE_IN_PATH]).arg(&binary.path);
        let traces = process::output(grep.env("LC_ALL", "C"))?;
        let missing =
            BTreeSet::from_iter(traces.lines().filter(|trace| !listed.iter().any(|name| name == trace)));
        expect("linked crates that are not listed", &missing, &BTreeSet::new())?;
    }
    Ok(())
}
