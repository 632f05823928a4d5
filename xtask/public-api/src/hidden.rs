//! Finds the items with `#[doc(hidden)]`. They are public for the project's other crates, and not offered to anyone else.

use std::collections::BTreeSet;

use rustdoc_types::{Attribute, Crate, Id, Item, ItemEnum};

/// Whether the item itself has `#[doc(hidden)]`.
pub(crate) fn has_attribute(item: &Item) -> bool {
    item.attrs.contains(&Attribute::Other("#[doc(hidden)]".to_owned()))
}

/// The paths in a crate's modules that name a hidden item or a hidden re-export. A module and a function may share a path,
/// which is hidden only if both are.
///
/// This follows the re-exports itself, because the library that renders the items replaces each with its target.
pub(crate) fn module_paths(json: &Crate) -> BTreeSet<String> {
    let mut search = Search {
        json,
        open_modules: Vec::new(),
        hidden_paths: BTreeSet::new(),
        offered_paths: BTreeSet::new(),
    };
    if let Some(root) = json.index.get(&json.root) {
        search.visit_module(root, root.name.as_deref().unwrap_or_default(), false);
    }
    &search.hidden_paths - &search.offered_paths
}

struct Search<'a> {
    json: &'a Crate,
    /// The modules that are being visited. Re-exports can form a cycle.
    open_modules: Vec<Id>,
    hidden_paths: BTreeSet<String>,
    offered_paths: BTreeSet<String>,
}

impl Search<'_> {
    /// Does nothing for an item that is no module. `path` is where its items appear.
    fn visit_module(&mut self, module: &Item, path: &str, is_hidden: bool) {
        let ItemEnum::Module(contents) = &module.inner else { return };
        if self.open_modules.contains(&module.id) {
            return;
        }

        self.open_modules.push(module.id);
        for item in contents.items.iter().filter_map(|id| self.json.index.get(id)) {
            self.visit_item(item, path, is_hidden || has_attribute(item));
        }
        self.open_modules.pop();
    }

    fn visit_item(&mut self, item: &Item, module_path: &str, is_hidden: bool) {
        let ItemEnum::Use(import) = &item.inner else {
            if let Some(name) = &item.name {
                self.visit_path(format!("{module_path}::{name}"), Some(item), is_hidden);
            }
            return;
        };

        // The index lacks the items of other crates.
        let target = import.id.and_then(|id| self.json.index.get(&id));
        let is_hidden = is_hidden || target.is_some_and(has_attribute);
        if !import.is_glob {
            self.visit_path(format!("{module_path}::{}", import.name), target, is_hidden);
        } else if let Some(module) = target {
            self.visit_module(module, module_path, is_hidden);
        }
    }

    fn visit_path(&mut self, path: String, item: Option<&Item>, is_hidden: bool) {
        if let Some(item) = item {
            self.visit_module(item, &path, is_hidden);
        }
        if is_hidden {
            self.hidden_paths.insert(path);
        } else {
            self.offered_paths.insert(path);
        }
    }
}
