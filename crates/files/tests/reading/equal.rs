//! However files change, watching them converges on the result of a fresh load. Only the choice among duplicate
//! definitions depends on their history. The watcher has its own thread here, so that its scans overlap the edits.

use crate::folder::{Folder, config_map_yaml, maps};
use portcullis_api::{Diagnostic, ObjectKey};
use portcullis_files::rules::DUPLICATE;
use portcullis_files::{load, watch};
use portcullis_store::{Change, Store};
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// After this long an update counts as lost.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A change to the directory. It does nothing if a path that it needs is missing.
#[derive(Clone, Debug)]
enum Edit {
    Write(String, String),
    Replace(String, String),
    Rename(String, String),
    Remove(String),
    Link(String, String),
}

fn edit() -> impl Strategy<Value = Edit> {
    let folder = || prop::sample::select(vec!["", "d/", "d/e/", "f/", ".hidden/"]);
    let name = || prop::sample::select(vec!["a.yaml", "b.yaml", "c.json", "a.yaml~"]);
    let file = || (folder(), name()).prop_map(|(folder, name)| format!("{folder}{name}"));
    let text = || {
        let objects = prop::collection::vec((prop::sample::select(vec!["p", "q", "r"]), 0..9_u8), 1..3);
        objects.prop_map(|objects| {
            let texts: Vec<_> =
                objects.iter().map(|(name, value)| config_map_yaml(name, &value.to_string())).collect();
            texts.join("---\n")
        })
    };
    let any_path =
        || prop_oneof![file(), folder().prop_map(|folder| folder.trim_end_matches('/').to_owned())];
    prop_oneof![
        4 => (file(), text()).prop_map(|(file, text)| Edit::Write(file, text)),
        4 => (file(), text()).prop_map(|(file, text)| Edit::Replace(file, text)),
        4 => (any_path(), any_path()).prop_map(|(from, to)| Edit::Rename(from, to)),
        2 => any_path().prop_map(Edit::Remove),
        4 => (any_path(), file()).prop_map(|(target, link)| Edit::Link(target, link)),
    ]
}

/// Applies a change as far as possible.
fn apply_edit(root: &Path, edit: &Edit) -> std::io::Result<()> {
    let inside = |name: &str| if name.is_empty() { None } else { Some(root.join(name)) };
    match edit {
        Edit::Write(file, text) | Edit::Replace(file, text) => {
            let path = root.join(file);
            fs::create_dir_all(path.parent().unwrap_or(root))?;
            if matches!(edit, Edit::Write(..)) {
                return fs::write(path, text);
            }
            let temporary = path.with_extension("tmp");
            fs::write(&temporary, text)?;
            fs::rename(temporary, path)
        }
        Edit::Rename(from, to) => match (inside(from), inside(to)) {
            (Some(from), Some(to)) => fs::rename(from, to),
            _ => Ok(()),
        },
        Edit::Remove(name) => match inside(name) {
            Some(path) if path.is_dir() && !path.is_symlink() => fs::remove_dir_all(path),
            Some(path) => fs::remove_file(path),
            None => Ok(()),
        },
        Edit::Link(target, link) => {
            let path = root.join(link);
            fs::create_dir_all(path.parent().unwrap_or(root))?;
            let temporary = path.with_extension("tmp");
            std::os::unix::fs::symlink(root.join(target), &temporary)?;
            fs::rename(temporary, path)
        }
    }
}

/// The result of a fresh load.
struct FreshLoad {
    maps: Vec<String>,
    /// The unused definitions, as `name=value`.
    copies: Vec<String>,
    diagnostics: Vec<Diagnostic>,
}

impl FreshLoad {
    fn of(folder: &Folder) -> Self {
        let loaded = load(&[folder.0.path().to_owned()]);
        let mut store = Store::new();
        store.apply(loaded.objects.into_iter().map(Change::Put));
        let copies = loaded.diagnostics.iter().filter(|found| found.rule == &DUPLICATE).filter_map(|found| {
            let position = found.position.as_ref()?;
            let text = fs::read_to_string(&*position.file).ok()?;
            let data = text.lines().skip(position.line as usize).find(|line| line.starts_with("data"))?;
            Some(format!("{}={}", found.object.as_ref()?.name, data.split('"').nth(1)?))
        });
        Self { maps: maps(&store), copies: copies.collect(), diagnostics: loaded.diagnostics }
    }

    /// Whether the watched state is the same, except that it may use another definition of a duplicate.
    fn allows(&self, store: &Store, diagnostics: &[Diagnostic]) -> bool {
        let maps = maps(store);
        maps.len() == self.maps.len()
            && maps.iter().all(|map| self.maps.contains(map) || self.copies.contains(map))
            && split_duplicates(diagnostics) == split_duplicates(&self.diagnostics)
    }
}

/// The objects that are reported as duplicates, and all other diagnostics.
fn split_duplicates(diagnostics: &[Diagnostic]) -> (BTreeSet<&ObjectKey>, Vec<&Diagnostic>) {
    let (duplicates, others): (Vec<_>, Vec<_>) =
        diagnostics.iter().partition(|found| found.rule == &DUPLICATE);
    (duplicates.into_iter().filter_map(|found| found.object.as_ref()).collect(), others)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(24),
        max_shrink_iters: 16, // each failing case waits for a timeout
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// After each batch of changes, the watched state must converge on a fresh load.
    #[test]
    fn watching_equals_a_fresh_load(batches in prop::collection::vec(prop::collection::vec(edit(), 1..6), 1..6)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        let folder = Folder::with(&[("a.yaml", &config_map_yaml("p", "0")), ("d/b.yaml", &config_map_yaml("q", "0"))]);
        let (mut loaded, mut watcher) = watch(&[folder.0.path().to_owned()])?;
        let mut store = Store::new();
        store.apply(loaded.take_changes());
        let mut diagnostics = loaded.diagnostics;
        for batch in batches {
            for edit in &batch {
                // An edit that fails (a directory is in the way) is skipped.
                let _ = apply_edit(folder.0.path(), edit);
            }
            let expected = FreshLoad::of(&folder);
            if expected.diagnostics.iter().any(|found| found.rule.code == "PC0101") {
                return Ok(()); // a dangling symlink keeps its last good contents, which a fresh load cannot know
            }
            while !expected.allows(&store, &diagnostics) {
                let update = runtime.block_on(async { tokio::time::timeout(TIMEOUT, watcher.next()).await })?;
                let update = update.expect("the watcher lives");
                store.apply(update.changes);
                diagnostics = update.diagnostics;
            }
        }
    }
}
