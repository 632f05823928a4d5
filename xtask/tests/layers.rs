//! The modules of `proxy`, `resolve` and `inspect` follow the layers that each `lib.rs` lists. They form no cycle, and nor
//! do those of `acme`.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test fails by panicking")]

#[path = "layers/imports.rs"]
mod imports;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use imports::Import;
use portcullis_workspace::root;
use tempfile::TempDir;

/// The title of a layer whose modules may not import each other.
const COMMANDS: &str = "Commands";

struct Crate {
    /// The text of `lib.rs`.
    lib: String,
    imports: Vec<Import>,
}

#[derive(Clone, Copy)]
struct Layer {
    number: usize,
    is_of_commands: bool,
}

impl Crate {
    fn named(name: &str) -> Crate {
        Crate::read(&root().join("crates").join(name).join("src"))
    }

    fn read(source: &Path) -> Crate {
        Crate { lib: fs::read_to_string(source.join("lib.rs")).unwrap(), imports: imports::of_crate(source) }
    }

    fn without_tests(mut self) -> Crate {
        self.imports.retain(|import| !import.is_in_test);
        self
    }

    /// The layer of each module, from the numbered list in the crate's documentation. An item names its modules itself or
    /// in a nested list.
    fn layers(&self) -> BTreeMap<&str, Layer> {
        let mut layers = BTreeMap::new();
        let mut layer = Layer { number: 0, is_of_commands: false };
        for line in self.lib.lines().filter_map(|line| line.strip_prefix("//! ")) {
            if let Some((number, title)) = line.split_once(". ")
                && let Ok(number) = number.parse()
            {
                layer = Layer { number, is_of_commands: title.starts_with(COMMANDS) };
            } else if !line.starts_with("   - ") {
                continue;
            }
            layers.extend(line.split('`').skip(1).step_by(2).map(|name| (name, layer)));
        }
        layers
    }

    /// The modules without a layer, the imports from a higher layer, and those between commands.
    fn violations(&self) -> Vec<String> {
        let layers = self.layers();
        let modules = self
            .lib
            .lines()
            .filter_map(|line| line.trim_start_matches("pub ").strip_prefix("mod ")?.strip_suffix(';'));
        let unlisted = modules.filter(|module| !layers.contains_key(module));
        let mut found: BTreeSet<String> = unlisted.map(|module| format!("{module} is in no layer")).collect();
        // An unknown name in the crate root could hide any module, so it counts as the top layer.
        let top = layers.values().max_by_key(|layer| layer.number).unwrap();
        for import in &self.imports {
            let from = import.from[0].as_str();
            let to = import.to[0].as_str();
            let Some(own) = layers.get(from) else { continue };
            let other = layers.get(to).unwrap_or(top);
            let is_other_command = own.is_of_commands && other.number == own.number && from != to;
            if other.number > own.number || is_other_command {
                found.insert(format!("{from} imports {to}"));
            }
        }
        found.into_iter().collect()
    }

    /// The groups of modules, at this depth below the crate root, in which each imports all others, directly or not.
    fn cycles(&self, depth: usize) -> Vec<String> {
        let module = |path: &[String]| path[..depth.min(path.len())].join("::");
        let mut graph: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for import in &self.imports {
            graph.entry(module(&import.from)).or_default().insert(module(&import.to));
        }
        let reached: BTreeMap<&str, BTreeSet<&str>> =
            graph.keys().map(|start| (start.as_str(), reachable(&graph, start))).collect();
        let mut cycles = BTreeSet::new();
        for (start, others) in &reached {
            let leads_back = |other: &&str| reached.get(other).is_some_and(|back| back.contains(start));
            let group: Vec<&str> = others.iter().copied().filter(leads_back).collect();
            if group.len() > 1 {
                cycles.insert(group.join(" "));
            }
        }
        cycles.into_iter().collect()
    }
}

fn reachable<'g>(graph: &'g BTreeMap<String, BTreeSet<String>>, start: &'g str) -> BTreeSet<&'g str> {
    let mut reached = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(module) = pending.pop() {
        if reached.insert(module) {
            pending.extend(graph.get(module).into_iter().flatten().map(String::as_str));
        }
    }
    reached
}

#[test]
fn no_module_imports_from_a_higher_layer() {
    for name in ["proxy", "resolve"] {
        assert_eq!(Crate::named(name).violations(), [""; 0], "{name}");
    }
}

/// The tests of a shared module may run a command.
#[test]
fn the_commands_of_inspect_import_only_shared_modules_and_those_form_no_cycle() {
    let inspect = Crate::named("inspect").without_tests();
    assert_eq!(inspect.violations(), [""; 0]);
    assert_eq!(inspect.cycles(1), [""; 0]);
}

#[test]
fn the_modules_in_the_layers_of_resolve_form_no_cycle() {
    assert_eq!(Crate::named("resolve").cycles(2), [""; 0]);
}

#[test]
fn the_modules_of_proxy_form_no_cycle() {
    assert_eq!(Crate::named("proxy").without_tests().cycles(1), [""; 0]);
}

#[test]
fn the_modules_of_acme_form_no_cycle() {
    assert_eq!(Crate::named("acme").without_tests().cycles(1), [""; 0]);
}

fn crate_with(files: &[(&str, &str)]) -> Crate {
    let source = TempDir::new().unwrap();
    for (file, text) in files {
        let path = source.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    Crate::read(source.path())
}

#[test]
fn an_import_from_a_higher_layer_or_the_crate_root_is_found() {
    let sample = crate_with(&[
        (
            "lib.rs",
            "//! 1. Base: `a`, `b`\n//! 2. Top\n//!    - API: `c`\nmod a;\nmod b;\npub mod c;\nmod d;\n",
        ),
        ("a.rs", "use crate::{b::One, c::Two};\n// crate::c\n"),
        ("b.rs", "use crate::Two;\nuse super::c;\nmod tests {\nuse super::Own;\n}\n"),
        ("c.rs", "use crate::{Two, a::Three};\n"),
    ]);
    assert_eq!(sample.violations(), ["a imports c", "b imports Two", "b imports c", "d is in no layer"]);
}

#[test]
fn an_import_between_commands_is_found_also_through_the_crate_root() {
    let sample = crate_with(&[
        (
            "lib.rs",
            "//! 1. Base: `a`\n//! 2. Commands: `b`, `c`\nmod a;\npub use a::One;\npub use c::{Two};\n",
        ),
        ("a.rs", "#[doc(hidden)]\npub use crate::b::Moved;\n"),
        ("b.rs", "use crate::{One, Two};\n"),
        ("c.rs", "use crate::One;\n"),
        ("c/tests.rs", "use crate::b::Moved;\n"),
    ]);
    assert_eq!(sample.violations(), ["b imports c", "c imports b"]);
    assert_eq!(sample.without_tests().violations(), ["b imports c"]);
}

#[test]
fn a_cycle_between_the_modules_of_a_folder_is_found() {
    let sample = crate_with(&[
        ("lib.rs", ""),
        ("layer/a.rs", "use crate::layer::{\n    b::{self, One as Other},\n    d::*,\n};\n"),
        ("layer/b/inner.rs", "fn f() { super::super::c::two(); }\n"),
        ("layer/c.rs", "use super::a;\n"),
        ("layer/d.rs", "use crate::layer::d::Own;\n"),
    ]);
    assert_eq!(sample.cycles(2), ["layer::a layer::b layer::c"]);
    assert_eq!(sample.cycles(1), [""; 0]);
}
