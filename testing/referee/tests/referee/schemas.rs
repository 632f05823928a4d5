//! In every served version, CRD properties and the fields of portcullis-api's types correspond one to one, with the
//! same type, limits, default and rules.

use std::collections::BTreeSet;

use portcullis_api::{Kind, constraints};
use portcullis_referee::{
    Referee,
    crd::{self, Version},
};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// Path, keyword and value, as `Constraint` has them.
type Line = (String, &'static str, String);

#[test]
fn our_types_match_the_crds() {
    let Some(referee) = Referee::find() else { return };
    let versions = crd::versions(&referee);
    let mut differences = Vec::new();
    for version in &versions {
        let (from_crds, ours) = (crd_constraints(version), our_constraints(version));
        println!("{} {}: {} constraints", version.kind, version.api_version, from_crds.len());
        let missing = from_crds.difference(&ours).map(|line| ("only the CRD", line));
        let extra = ours.difference(&from_crds).map(|line| ("only our type", line));
        for (source, (path, keyword, value)) in missing.chain(extra) {
            differences.push(format!("{source} has {} {path} {keyword} {value}", version.api_version));
        }
    }
    assert!(differences.is_empty(), "{} differences:\n{}", differences.len(), differences.join("\n"));
}

#[test]
fn our_served_versions_match_those_of_the_crds() {
    let Some(referee) = Referee::find() else { return };
    let from_crds: BTreeSet<(String, String)> =
        crd::versions(&referee).into_iter().map(|version| (version.kind, version.api_version)).collect();
    let of_kind = |kind: &Kind| {
        let kind = *kind;
        kind.versions().iter().map(move |version| (kind, *version))
    };
    let ours: BTreeSet<(String, String)> = Kind::ALL
        .iter()
        .flat_map(of_kind)
        .filter(|(kind, version)| !constraints(*kind, version).is_empty())
        .map(|(kind, version)| (kind.as_str().to_owned(), kind.api_version_of(version)))
        .collect();
    assert_eq!(ours, from_crds);
}

fn our_constraints(version: &Version) -> BTreeSet<Line> {
    let (group, name) = version.api_version.split_once('/').unwrap();
    let kind = Kind::of(group, &version.kind).unwrap();
    let constraints = constraints(kind, name).into_iter();
    constraints
        .filter(|line| is_compared(&line.path))
        .map(|line| (line.path, line.keyword, serialised(&line.value)))
        .collect()
}

/// Only `spec` and `status` are compared. CRDs describe the root and the common fields differently.
fn is_compared(path: &str) -> bool {
    path.starts_with("spec") || path.starts_with("status")
}

fn crd_constraints(version: &Version) -> BTreeSet<Line> {
    let mut lines = BTreeSet::new();
    for (path, schema) in crd::properties(&version.schema) {
        for name in schema["required"].as_array().into_iter().flatten() {
            add_required(&mut lines, format!("{path}.{}", name.as_str().unwrap()), schema, name);
        }
        add_constraints(&mut lines, &path, schema);
    }
    // A Wasm code source's type has two enumerations, and only the narrower one constrains it.
    lines.retain(|(path, _, value)| !(path == "spec.wasm[].code.type" && value.contains("ConfigMap")));
    for name in version.schema["required"].as_array().into_iter().flatten() {
        add_required(&mut lines, name.as_str().unwrap().to_owned(), &version.schema, name);
    }
    lines
}

/// A required field with a default is never missing, so only its default is compared.
fn add_required(lines: &mut BTreeSet<Line>, path: String, schema: &Value, name: &Value) {
    let field = &schema["properties"][name.as_str().unwrap()];
    if field.get("default").is_none() {
        lines.insert((path, "required", "true".to_owned()));
    }
}

fn add_constraints(lines: &mut BTreeSet<Line>, path: &str, schema: &Value) {
    const COMPARED_KEYWORDS: [&str; 13] = [
        "type",
        "default",
        "x-kubernetes-int-or-string",
        "x-kubernetes-preserve-unknown-fields",
        "minLength",
        "maxLength",
        "minItems",
        "maxItems",
        "minProperties",
        "maxProperties",
        "minimum",
        "maximum",
        "format",
    ];
    for keyword in COMPARED_KEYWORDS {
        let value = schema.get(keyword).filter(|value| is_constraining(keyword, value));
        lines.extend(value.map(|value| (path.to_owned(), keyword, serialised(value))));
    }
    for keyword in ["enum", "pattern"] {
        let values = crd::keyword_values(schema, keyword).into_iter();
        lines.extend(values.map(|value| (path.to_owned(), keyword, serialised(value))));
    }
    if schema["oneOf"].is_array() {
        lines.insert((path.to_owned(), "oneOf", "true".to_owned()));
    }
    if let Some("set" | "map") = schema["x-kubernetes-list-type"].as_str() {
        for keyword in ["x-kubernetes-list-type", "x-kubernetes-list-map-keys"] {
            let value = schema.get(keyword);
            lines.extend(value.map(|value| (path.to_owned(), keyword, value.to_string())));
        }
    }
    for rule in crd::rules_of(schema) {
        let digest = Sha256::digest(rule["rule"].as_str().unwrap());
        let short: String = digest.iter().take(4).map(|byte| format!("{byte:02x}")).collect();
        lines.insert((path.to_owned(), "x-kubernetes-validations", json!(short).to_string()));
    }
}

/// A value as text, with enum values sorted.
fn serialised(value: &Value) -> String {
    let mut value = value.clone();
    if let Some(values) = value.as_array_mut() {
        values.sort_by_key(Value::to_string);
    }
    value.to_string()
}

/// Whether a keyword's value constrains anything: no length is below 0, and every integer is an int64.
fn is_constraining(keyword: &str, value: &Value) -> bool {
    !(matches!(keyword, "minLength" | "minItems" | "minProperties") && *value == 0 || *value == "int64")
}
