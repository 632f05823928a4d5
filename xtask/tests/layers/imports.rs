//! Reads from a crate's source text which module names which.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// One use of a path in the crate.
pub(crate) struct Import {
    /// The path of the module that has it.
    pub(crate) from: Vec<String>,
    /// The path from the crate root to what it names.
    pub(crate) to: Vec<String>,
    pub(crate) is_in_test: bool,
}

/// The imports of all modules below the crate root. A name that the root re-exports is followed to its module.
pub(crate) fn of_crate(source: &Path) -> Vec<Import> {
    let exports = exports(&fs::read_to_string(source.join("lib.rs")).unwrap());
    let mut imports = of_folder(source, &[]);
    imports.retain(|import| import.from != ["lib"]);
    for import in &mut imports {
        if let Some(original) = exports.get(&import.to[0]) {
            import.to.clone_from(original);
        }
    }
    imports
}

/// The paths of the items that the crate root re-exports, by name.
fn exports(lib: &str) -> BTreeMap<String, Vec<String>> {
    let paths = lib.split("\npub use ").skip(1).flat_map(|tree| paths(tree).0);
    let items = paths.filter(|path| path.last().is_some_and(|name| name.starts_with(char::is_uppercase)));
    items.map(|path| (path.last().unwrap().clone(), path)).collect()
}

fn of_folder(folder: &Path, parent: &[String]) -> Vec<Import> {
    let entries: BTreeSet<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    let mut imports = Vec::new();
    for path in entries {
        let module = child(parent, path.file_stem().unwrap().to_str().unwrap());
        if path.is_dir() {
            imports.extend(of_folder(&path, &module));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let code = code(&fs::read_to_string(&path).unwrap());
            let (product, tests) = code.split_once("mod tests {").unwrap_or((&code, ""));
            imports.extend(of_module(product, &module));
            imports.extend(of_module(tests, &child(&module, "tests")));
        }
    }
    imports
}

fn child(parent: &[String], name: &str) -> Vec<String> {
    [parent, &[name.to_owned()]].concat()
}

/// A file without comment lines, and without the hidden re-exports that keep a released path of a moved item.
fn code(text: &str) -> String {
    let code: String =
        text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("//")).collect();
    let mut parts = code.split("#[doc(hidden)]\npub use ");
    let first = parts.next().unwrap().to_owned();
    parts.fold(first, |kept, part| kept + part.split_once(';').unwrap().1)
}

fn of_module(code: &str, module: &[String]) -> Vec<Import> {
    let is_in_test = module.iter().any(|name| name.ends_with("tests"));
    let starts = code.match_indices("crate::").chain(code.match_indices("super::")).map(|(start, _)| start);
    let starts = starts.filter(|start| !code[..*start].ends_with(|c| c == ':' || is_in_name(c)));
    let targets = starts.flat_map(|start| paths(&code[start..]).0).map(|path| from_root(&path, module));
    targets.filter(|to| !to.is_empty()).map(|to| Import { from: module.to_vec(), to, is_in_test }).collect()
}

/// A path that begins with `crate` or `super` in a module, as seen from the crate root.
fn from_root(path: &[String], module: &[String]) -> Vec<String> {
    let mut resolved = module.to_vec();
    for name in path {
        match name.as_str() {
            "crate" => resolved.clear(),
            "super" => drop(resolved.pop()),
            "self" => {}
            _ => resolved.push(name.clone()),
        }
    }
    resolved
}

/// The paths of the tree that a text begins with, such as `a::{b, c::{d, e}}`, and the text after it.
fn paths(text: &str) -> (Vec<Vec<String>>, &str) {
    if let Some(mut rest) = text.strip_prefix('{') {
        let mut all = Vec::new();
        while !rest.trim_start().starts_with('}') {
            let (item, after) = paths(rest.trim_start());
            all.extend(item);
            // This skips a `*` or an `as` clause.
            rest = after[after.find([',', '}']).unwrap()..].trim_start_matches(',');
        }
        return (all, &rest.trim_start()[1..]);
    }
    let (name, rest) = text.split_at(text.find(|c| !is_in_name(c)).unwrap_or(text.len()));
    let head = if name.is_empty() { Vec::new() } else { vec![name.to_owned()] };
    let Some(rest) = rest.strip_prefix("::") else { return (vec![head], rest) };
    let (tails, rest) = paths(rest);
    (tails.into_iter().map(|tail| [head.clone(), tail].concat()).collect(), rest)
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}
