//! The modules of the crate follow the layers that `lib.rs` lists.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The layer of each module, from the nested list in the crate's documentation.
fn layers(lib: &str) -> BTreeMap<&str, usize> {
    let (mut layers, mut layer) = (BTreeMap::new(), 0);
    for line in lib.lines().filter_map(|line| line.strip_prefix("//! ")) {
        if let Some(modules) = line.strip_prefix("   - ") {
            layers.extend(modules.split('`').skip(1).step_by(2).map(|name| (name, layer)));
        } else if let Some(Ok(number)) = line.split_once(". ").map(|(number, _)| number.parse()) {
            layer = number;
        }
    }
    layers
}

/// The code of a file or folder, without comment lines.
fn code(path: &Path) -> String {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.map(|entry| code(&entry.unwrap().path())).collect();
    }
    let text = fs::read_to_string(path).unwrap_or_default();
    text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("//")).collect()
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

#[test]
fn no_module_imports_from_a_higher_layer() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let lib = fs::read_to_string(source.join("lib.rs")).unwrap();
    let layers = layers(&lib);
    // The crate root's re-exports could hide any module, so they count as the top layer.
    let top = layers.values().max().unwrap();
    let modules = lib
        .lines()
        .filter_map(|line| line.trim_start_matches("pub ").strip_prefix("mod ")?.strip_suffix(';'));
    let mut upward = Vec::new();
    for module in modules.filter(|module| *module != "layer_tests") {
        let own_layer = layers.get(module).unwrap_or_else(|| panic!("lib.rs puts `{module}` in no layer"));
        let code = code(&source.join(format!("{module}.rs"))) + &code(&source.join(module));
        let higher = imports(&code).into_iter().filter(|name| layers.get(name).unwrap_or(top) > own_layer);
        upward.extend(higher.map(|name| format!("{module} imports {name}")));
    }
    assert_eq!(upward, [""; 0]);
}
