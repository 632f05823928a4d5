//! The modules of `proxy` and `resolve` follow the layers that each `lib.rs` lists.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use portcullis_workspace::root;

/// The layer of each module, from the numbered list in a crate's documentation. An item names its modules itself or in
/// a nested list.
fn layers(lib: &str) -> BTreeMap<&str, usize> {
    let (mut layers, mut layer) = (BTreeMap::new(), 0);
    for line in lib.lines().filter_map(|line| line.strip_prefix("//! ")) {
        if let Some(Ok(number)) = line.split_once(". ").map(|(number, _)| number.parse()) {
            layer = number;
        } else if !line.starts_with("   - ") {
            continue;
        }
        layers.extend(line.split('`').skip(1).step_by(2).map(|name| (name, layer)));
    }
    layers
}

/// The code of a file or folder at this depth below the crate root, without comment lines. Paths that reach the root by
/// `super` begin with `crate` instead.
fn code(path: &Path, depth: usize) -> String {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.map(|entry| code(&entry.unwrap().path(), depth + 1)).collect();
    }
    let text = fs::read_to_string(path).unwrap_or_default();
    let code: String =
        text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("//")).collect();
    let (module, tests) = code.split_once("mod tests {").unwrap_or((&code, ""));
    module.replace(&"super::".repeat(depth), "crate::")
        + &tests.replace(&"super::".repeat(depth + 1), "crate::")
}

/// The names that follow `crate::`, including those in a `crate::{…}` list.
fn imports(code: &str) -> Vec<&str> {
    let paths = code.split("crate::").skip(1).flat_map(|rest| match rest.strip_prefix('{') {
        Some(list) => list.split(';').next().unwrap().split(',').collect(),
        None => vec![rest],
    });
    let names = paths.filter_map(|path| path.trim().split(|c: char| !c.is_alphanumeric() && c != '_').next());
    names.filter(|name| !name.is_empty()).collect()
}

/// The imports from a higher layer in the crate with this source directory.
fn upward_imports(source: &Path) -> Vec<String> {
    let lib = fs::read_to_string(source.join("lib.rs")).unwrap();
    let layers = layers(&lib);
    // The crate root's re-exports could hide any module, so they count as the top layer.
    let top = layers.values().max().unwrap();
    let modules = lib
        .lines()
        .filter_map(|line| line.trim_start_matches("pub ").strip_prefix("mod ")?.strip_suffix(';'));
    let mut upward = Vec::new();
    for module in modules {
        let own_layer = layers.get(module).unwrap_or_else(|| panic!("lib.rs puts `{module}` in no layer"));
        let code = code(&source.join(format!("{module}.rs")), 1) + &code(&source.join(module), 1);
        let higher = imports(&code).into_iter().filter(|name| layers.get(name).unwrap_or(top) > own_layer);
        upward.extend(higher.map(|name| format!("{module} imports {name}")));
    }
    upward
}

#[test]
fn no_module_imports_from_a_higher_layer() {
    for name in ["proxy", "resolve"] {
        let source = root().join("crates").join(name).join("src");
        assert_eq!(upward_imports(&source), [""; 0], "{name}");
    }
}

#[test]
fn an_import_from_a_higher_layer_or_the_crate_root_is_found() {
    let source = tempfile::tempdir().unwrap();
    for (file, text) in [
        ("lib.rs", "//! 1. Base: `a`, `b`\n//! 2. Top\n//!    - API: `c`\nmod a;\nmod b;\npub mod c;\n"),
        ("a.rs", "use crate::{b::One, c::Two};\n// crate::c\n"),
        ("b.rs", "use crate::Two;\nuse super::c;\nmod tests {\nuse super::Own;\n}\n"),
        ("c.rs", "use crate::{Two, a::Three};\n"),
    ] {
        fs::write(source.path().join(file), text).unwrap();
    }
    assert_eq!(upward_imports(source.path()), ["a imports c", "b imports Two", "b imports c"]);
}
