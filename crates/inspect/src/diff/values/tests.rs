use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use portcullis_model::SecretText;
use serde::Serialize;
use serde_json::json;

use super::marks::MARKS;
use super::*;

fn lines<T: Serialize>(old: &T, new: &T) -> Vec<String> {
    let trees = Both { old, new }.map(|value| tree(value, Form::Readable).unwrap());
    let shown = Differences::between("", &trees).shown;
    let old = shown.old.iter().map(|line| format!("- {line}"));
    old.chain(shown.new.iter().map(|line| format!("+ {line}"))).collect()
}

#[test]
fn only_the_fields_and_items_that_differ_are_named() {
    for (old, new, expected) in [
        (
            json!({"a": 1, "b": {"c": "x"}}),
            json!({"a": 1, "b": {"c": "y"}}),
            &[r#"- b.c: "x""#, r#"+ b.c: "y""#][..],
        ),
        (json!({}), json!({"a": {}}), &["+ a: {}"]),
        (json!({"a": []}), json!({}), &["- a: []"]),
        (json!({"a": [1, 2, 3]}), json!({"a": [1, 4, 2, 3]}), &["+ a[]: 4"]),
        (json!({"a": [1, 2]}), json!({"a": [2, 1]}), &["- a: [1, 2]", "+ a: [2, 1]"]),
        (json!({"a": [1]}), json!({"a": [1, 1]}), &["- a: [1]", "+ a: [1, 1]"]),
        (json!({"a": [{"b": 1}, {"b": 2}]}), json!({"a": [{"b": 0}, {"b": 1}, {"b": 2}]}), &["+ a[0].b: 0"]),
        (json!({"a": [{"b": 1}, {"b": 2}]}), json!({"a": [{"b": 1}]}), &["- a[1].b: 2"]),
        (json!({"a": "x"}), json!({"a": {"b": 1}}), &[r#"- a: "x""#, "+ a.b: 1"]),
    ] {
        assert_eq!(lines(&old, &new), expected);
    }
}

#[test]
fn a_credential_without_a_mark_is_compared_but_not_shown() {
    let values = Both { old: "one", new: "two" }.map(|text| BTreeMap::from([("key", SecretText::new(text))]));
    let exact = values.map(|value| tree(value, Form::Exact).unwrap());
    assert_ne!(exact.old, exact.new);
    assert_eq!(lines(&values.old, &values.new), [""; 0]);
}

/// The model's code without its tests.
fn model_source(folder: &Path) -> String {
    let mut source = String::new();
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        source += &if path.is_dir() { model_source(&path) } else { fs::read_to_string(&path).unwrap() };
    }
    source
}

fn model() -> String {
    model_source(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../model/src"))
}

/// Trees are built by serializing, so a field that is never serialized would be left out without a mark.
#[test]
fn each_field_that_the_model_does_not_serialize_is_compared_otherwise() {
    let source = model();
    let lines: Vec<&str> = source.lines().map(str::trim).collect();
    let is_skip = |line: &str| {
        let mut words = line.split(|c: char| !c.is_alphanumeric() && c != '_');
        line.starts_with("#[serde(") && words.any(|word| word == "skip" || word == "skip_serializing")
    };
    let mut skipped: Vec<&str> =
        lines.windows(2).filter(|pair| is_skip(pair[0])).map(|pair| pair[1]).collect();
    skipped.sort_unstable();
    // The code of a module by its hash, the copies by the rules that read them, patches in `settings::listener`,
    // and the skip of authentication in `settings::rule`.
    assert_eq!(
        skipped,
        [
            "bytes: Arc<[u8]>,",
            "pub authentication_skip: Option<AuthenticationSkip>,",
            "pub copies_forwarding_headers: bool,",
            "pub patches: Vec<Arc<XdsPatchSet>>,"
        ]
    );
}

#[test]
fn each_mark_names_a_field_or_variant_of_the_model() {
    let source = model();
    for (type_name, name, _) in MARKS {
        let starts = [format!("pub struct {type_name} {{"), format!("pub enum {type_name} {{")];
        let body =
            starts.iter().find_map(|start| source.split_once(start)).unwrap().1.split("\n}").next().unwrap();
        let code = body.lines().filter(|line| !line.trim_start().starts_with("//"));
        let mut words = code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'));
        assert!(
            words.any(|word| word.replace('_', "").eq_ignore_ascii_case(&name.replace('_', ""))),
            "{type_name}.{name}"
        );
    }
}
