//! The software bill of materials: the crates that the binaries link, and the runtime libraries of their toolchains.
//!
//! Source: CycloneDX 1.6, JSON format.

use std::collections::BTreeMap;
use std::process::Command;

use serde_json::{Value, json};
use xtask::process::{self, Failure};

use super::VERSION;
use super::binary::Binary;
use crate::dist::crates::{self, Crate, CrateId};

/// A library that the toolchain links, and that Cargo does not know.
struct RuntimeLibrary {
    name: &'static str,
    license: &'static str,
    /// A Perl regular expression that matches its version in a binary.
    version_pattern: &'static str,
}

const RUNTIME_LIBRARIES: [RuntimeLibrary; 3] = [
    RuntimeLibrary {
        name: "glibc",
        license: "LGPL-2.1-or-later",
        version_pattern: r"GNU C Library \([ -~]*\) stable release version \K\d+(\.\d+)+",
    },
    RuntimeLibrary {
        name: "libgcc",
        license: "GPL-3.0-or-later WITH GCC-exception-3.1",
        version_pattern: r"GCC: \([ -~]*\) \K\d+(\.\d+)+",
    },
    RuntimeLibrary {
        name: "rust-std",
        license: "MIT OR Apache-2.0",
        version_pattern: r"rustc version \K\d+(\.\d+)+",
    },
];

/// It has no timestamp, so that the same binaries and source give the same document.
pub(super) fn document(binaries: &[Binary]) -> Result<Value, Failure> {
    let mut components = BTreeMap::new();
    for binary in binaries {
        for library in &RUNTIME_LIBRARIES {
            let version = library.version_in(binary)?;
            let reference = format!("pkg:generic/{}@{version}", library.name);
            components
                .insert(reference.clone(), component(&reference, library.name, &version, library.license));
        }
    }
    let runtime_libraries = Vec::from_iter(components.keys().cloned());

    let root = purl(&("portcullis".to_owned(), VERSION.to_owned()));
    let mut dependencies = Vec::new();
    for linked in crates::linked()? {
        let reference = purl(&linked.id());
        let mut direct = Vec::from_iter(linked.linked_dependencies.iter().map(purl));
        if reference == root {
            direct.extend_from_slice(&runtime_libraries);
        }
        dependencies.push(json!({"ref": reference, "dependsOn": direct}));
        components.insert(reference, crate_component(&linked)?);
    }
    let mut application =
        components.remove(&root).ok_or_else(|| Failure::other("cargo lists no portcullis"))?;
    if let Some(kind) = application.get_mut("type") {
        *kind = json!("application");
    }
    Ok(json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "serialNumber": serial_number(binaries)?,
        "version": 1,
        "metadata": {"component": application},
        "components": Vec::from_iter(components.into_values()),
        "dependencies": dependencies,
    }))
}

impl RuntimeLibrary {
    fn version_in(&self, binary: &Binary) -> Result<String, Failure> {
        let mut grep = Command::new("grep");
        grep.args(["--text", "--only-matching", "--perl-regexp", self.version_pattern]).arg(&binary.path);
        let found = process::output(grep.env("LC_ALL", "C")).unwrap_or_default();
        let missing =
            || Failure::Other(format!("{} names no version of {}", binary.path.display(), self.name));
        found.lines().next().map(str::to_owned).ok_or_else(missing)
    }
}

fn crate_component(linked: &Crate) -> Result<Value, Failure> {
    let Crate { name, version, license, source, .. } = linked;
    let license = license.as_ref().ok_or_else(|| Failure::Other(format!("{name} declares no licence")))?;
    // Old manifests separate alternatives with a slash.
    let license = Vec::from_iter(license.split('/').map(str::trim)).join(" OR ");
    let mut component = component(&purl(&linked.id()), name, version, &license);
    // For the workspace's own crates, a package URL would name whatever the public registry has under that name.
    if let (None, Some(fields)) = (source, component.as_object_mut()) {
        fields.remove("purl");
    }
    Ok(component)
}

fn component(purl: &str, name: &str, version: &str, license: &str) -> Value {
    json!({
        "type": "library",
        "bom-ref": purl,
        "purl": purl,
        "name": name,
        "version": version,
        "licenses": [{"expression": license}],
    })
}

fn purl((name, version): &CrateId) -> String {
    format!("pkg:cargo/{name}@{}", version.replace('+', "%2B"))
}

/// A UUID of version 8 (RFC 9562 §5.8), from the binaries' checksums.
fn serial_number(binaries: &[Binary]) -> Result<String, Failure> {
    let checksums =
        process::output(Command::new("sha256sum").args(binaries.iter().map(|binary| &binary.path)))?;
    let mut digits = checksums.lines().flat_map(|line| line.chars().filter(char::is_ascii_hexdigit).take(15));
    let fill = |character| if character == 'x' { digits.next().unwrap_or('0') } else { character };
    Ok("urn:uuid:xxxxxxxx-xxxx-8xxx-8xxx-xxxxxxxxxxxx".chars().map(fill).collect())
}
