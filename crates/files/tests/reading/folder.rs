//! A temporary directory of manifests, and the state that results from watching it.

use portcullis_api::Diagnostic;
use portcullis_files::{ManualWatcher, SourceMap, Update};
use portcullis_store::{Change, Kind, Object, ObjectKey, Store};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// How long a watcher waits for further events.
pub(crate) const DEBOUNCE: Duration = Duration::from_micros(500);
/// How long it waits after a removal, such as that of the temporary file of [`Folder::replace`].
pub(crate) const COALESCE_WINDOW: Duration = Duration::from_millis(5);

/// A temporary directory.
pub(crate) struct Folder(pub(crate) TempDir);

impl Folder {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary folder can be made"))
    }

    pub(crate) fn with(files: &[(&str, &str)]) -> Self {
        let folder = Self::new();
        for (name, text) in files {
            folder.write(name, text);
        }
        folder
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Writes a file in place, creating its parent directories.
    pub(crate) fn write(&self, name: &str, text: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("it is in the folder")).expect("folders can be made");
        fs::write(path, text).expect("the file can be written");
    }

    /// Replaces a file atomically, by renaming a temporary one.
    pub(crate) fn replace(&self, name: &str, text: &str) {
        let temporary = format!("{name}.tmp");
        self.write(&temporary, text);
        self.rename(&temporary, name);
    }

    pub(crate) fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).expect("it can be renamed");
    }

    pub(crate) fn remove(&self, name: &str) {
        fs::remove_file(self.path(name)).expect("the file can be removed");
    }

    pub(crate) fn link(&self, target: impl AsRef<Path>, name: &str) {
        std::os::unix::fs::symlink(target, self.path(name)).expect("the link can be made");
    }
}

/// A ConfigMap with one value, `v`.
pub(crate) fn config_map_yaml(name: &str, value: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\ndata: {{v: {value:?}}}\n")
}

/// Diagnostics as `file:line:column code message`, relative to the directory.
pub(crate) fn diagnostic_lines(folder: &Folder, diagnostics: &[Diagnostic]) -> Vec<String> {
    let prefix = format!("{}/", folder.0.path().display());
    let diagnostic_lines = diagnostics.iter().map(|diagnostic| {
        let position = diagnostic.position.as_ref().map_or_default(ToString::to_string);
        format!("{position} {} {}", diagnostic.rule.code, diagnostic.message).replace(&prefix, "")
    });
    diagnostic_lines.collect()
}

/// The diagnostics of one file of this name, as `line:column code message`.
pub(crate) fn diagnostics_of(name: &str, bytes: &[u8]) -> Vec<String> {
    let diagnostic_lines =
        portcullis_files::read(Path::new(name), bytes).diagnostics.into_iter().map(|diagnostic| {
            let position = diagnostic.position.expect("it has a position");
            format!("{}:{} {} {}", position.line, position.column, diagnostic.rule.code, diagnostic.message)
        });
    diagnostic_lines.collect()
}

/// The values of all ConfigMaps, as `name=value`.
pub(crate) fn maps(store: &Store) -> Vec<String> {
    let maps = store.list(Kind::ConfigMap).map(|object| match object {
        Object::ConfigMap(map) => {
            let value = map.data.as_ref().and_then(|data| data.get("v")).cloned().unwrap_or_default();
            format!("{}={value}", map.metadata.name.clone().unwrap_or_default())
        }
        other => panic!("{other:?} among the ConfigMaps"),
    });
    maps.collect()
}

/// A watched directory. Time passes only while a test waits for an update, or pauses.
pub(crate) struct WatchedFolder {
    pub(crate) folder: Folder,
    pub(crate) store: Store,
    pub(crate) diagnostics: Vec<Diagnostic>,
    pub(crate) sources: SourceMap,
    watcher: ManualWatcher,
    _markers: Folder,
}

impl WatchedFolder {
    pub(crate) fn new(folder: Folder) -> Self {
        let path = folder.0.path().to_owned();
        Self::paths(folder, &[path])
    }

    pub(crate) fn paths(folder: Folder, paths: &[PathBuf]) -> Self {
        let markers = Folder::new();
        let (loaded, watcher) = ManualWatcher::start(paths, markers.0.path()).expect("the folder exists");
        let mut store = Store::new();
        store.apply(loaded.objects.into_iter().map(Change::Put));
        Self {
            folder,
            store,
            diagnostics: loaded.diagnostics,
            sources: loaded.sources,
            watcher,
            _markers: markers,
        }
    }

    pub(crate) fn maps(&self) -> Vec<String> {
        maps(&self.store)
    }

    pub(crate) fn diagnostic_lines(&self) -> Vec<String> {
        diagnostic_lines(&self.folder, &self.diagnostics)
    }

    pub(crate) fn has(&self, kind: Kind, namespace: &str, name: &str) -> bool {
        self.store.get(&ObjectKey::new(kind, namespace, name)).is_some()
    }

    /// Applies the next update, and returns how long it took to come.
    pub(crate) fn update(&mut self) -> Duration {
        let before = self.watcher.time();
        let update = self.next_within(Duration::from_secs(5)).expect("an update within five seconds");
        self.store.apply(update.changes);
        self.diagnostics = update.diagnostics;
        self.watcher.time().saturating_sub(before)
    }

    /// Lets time pass, during which there must be no update.
    #[track_caller]
    pub(crate) fn pause(&mut self, time: Duration) {
        let update = self.next_within(time);
        assert!(update.is_none(), "{update:?}");
    }

    fn next_within(&mut self, limit: Duration) -> Option<Update> {
        self.watcher.next_within(limit).expect("a marker can be written")
    }

    /// Applies updates until the ConfigMaps are these, calling `check_state` with each intermediate state.
    pub(crate) fn until_checking(&mut self, maps: &[&str], mut check_state: impl FnMut(&Self)) {
        while self.maps() != maps {
            check_state(self);
            self.update();
        }
    }

    /// Applies updates until the ConfigMaps are these.
    pub(crate) fn until(&mut self, maps: &[&str]) {
        self.until_checking(maps, |_| {});
    }
}
