//! A folder of manifests in memory, on which `portcullis site` makes its edits.
//!
//! Nothing here writes to the disk, so a change can be checked as a whole first. The module `commit` writes the result.

use std::fs;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
use portcullis_api::FieldPath;
use portcullis_controller_core::FatalError;
use portcullis_files::{LoadResult, describe_io_error};
use serde_json::Value;

use super::fields::Fields;
use super::file::File;
use super::manifest::{Manifest, ObjectId};
use super::{yaml_edit, yaml_text};
use crate::init::manifests::{quoted_if_needed, typed_secret};
use crate::init::ownership::FolderOwnership;
use crate::init::{OTHER_SECRETS, enclosing_folder};
use crate::render::shell_word;

pub(super) const IGNORE_FILE: &str = ".gitignore";
const OWN_DOCUMENT_HINT: &str =
    "give it a YAML document of its own, outside any List, with LF or CRLF line endings";
/// The longest generated name: a Service's limit of 63 bytes, less 4 for a suffix such as `-2`.
const MAX_NAME_BYTES: usize = 59;

pub(super) struct Folder {
    pub(super) root: PathBuf,
    /// The files that have objects, and any others that have been opened.
    pub(super) files: Vec<File>,
    pub(super) ownership: FolderOwnership,
}

/// Fails if the missing folder `root` would lie within another folder of sites, as it does when the user runs `site` from
/// within that folder. Both would define the GatewayClass, which makes the outer one invalid.
fn check_not_nested(root: &Path) -> Result<(), FatalError> {
    let Some(outer) = enclosing_folder(root) else { return Ok(()) };
    let outer = shell_word(&outer.to_string_lossy());
    let message = format!(
        "the folder {} does not exist, and would be inside the folder of sites {outer}",
        root.display()
    );
    Err(FatalError::new(message).hint(format!("to work on those sites, add --dir {outer}")))
}

impl Folder {
    /// Reads the files that `portcullis run` would load. The folder need not exist.
    pub(super) fn read(root: &Path) -> Result<Folder, FatalError> {
        let mut folder =
            Folder { root: root.to_owned(), files: Vec::new(), ownership: FolderOwnership::default() };
        if !root.is_dir() {
            check_not_nested(root)?;
            return Ok(folder);
        }
        let loaded = portcullis_files::load(&[root.to_owned()]);
        if let Some(error) = loaded.diagnostics.iter().find(|diagnostic| diagnostic.is_error()) {
            let file = error.position.as_ref().map_or(root, |position| &position.file);
            return Err(FatalError::new(format!("{} has an error: {}", file.display(), error.message))
                .hint(format!("correct it first; for details: portcullis check {}", folder.root_word())));
        }

        folder.ownership = FolderOwnership::read(root, &loaded);
        for key in loaded.objects.iter().map(portcullis_api::Object::key) {
            let Some(position) = loaded.sources.locate(&key, &FieldPath::ROOT) else { continue };
            // `File` parses the text by itself. If it missed an object that the gateway loads, such as a policy, an edit
            // could unknowingly undo that policy. So refuse to go on.
            let is_parsed =
                folder.open(&position.file)?.manifests().any(|object| object.id.name == *key.name);
            if !is_parsed {
                return Err(FatalError::new(format!(
                    "`site` cannot read {key} in {}",
                    position.file.display()
                ))
                .hint(OWN_DOCUMENT_HINT));
            }
        }
        folder.files.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(folder)
    }

    /// The folder's path, quoted for a shell if necessary.
    pub(super) fn root_word(&self) -> String {
        shell_word(&self.root.to_string_lossy())
    }

    /// The command line `portcullis site ARGUMENTS` for this folder.
    pub(super) fn command(&self, arguments: &str) -> String {
        crate::init::site_command(&self.root, arguments)
    }

    /// The folder's objects, as `portcullis run` would load them once the changes are written.
    pub(super) fn load(&self) -> LoadResult {
        let with_objects = self.files.iter().filter(|file| file.manifests().next().is_some());
        let contents = with_objects.filter_map(|file| Some((file.path.as_path(), file.contents()?)));
        portcullis_files::read_all(contents)
    }

    pub(super) fn manifests(&self) -> impl Iterator<Item = &Manifest> {
        self.files.iter().flat_map(File::manifests)
    }

    pub(super) fn manifests_of_kind<'f>(&'f self, kind: &'f str) -> impl Iterator<Item = &'f Manifest> {
        self.manifests().filter(move |manifest| manifest.id.kind == kind)
    }

    pub(super) fn get(&self, id: &ObjectId) -> Option<&Manifest> {
        self.manifests().find(|manifest| manifest.id == *id)
    }

    /// A name like `preferred`, with a number if necessary, that no object of these kinds has.
    pub(super) fn free_name(&self, kinds: &[&str], preferred: &str) -> String {
        free_name(preferred, |name| {
            self.manifests().any(|object| object.id.name == name && kinds.contains(&&*object.id.kind))
        })
    }

    /// Changes an object's fields, and edits its text to match. Does nothing if the folder has no such object.
    pub(super) fn update(
        &mut self,
        id: &ObjectId,
        change: impl FnOnce(&mut Value),
    ) -> Result<(), FatalError> {
        let Some(old) = self.get(id).cloned() else { return Ok(()) };
        let mut value = old.value.clone();
        change(&mut value);
        if value == old.value {
            return Ok(());
        }

        let document = self.editable(&old.file)?.document_mut(id).ok_or_else(|| read_only_error(&old))?;
        document.text = yaml_edit::with_value(&document.text, &value).ok_or_else(|| {
            old.obstacle("cannot be edited in place").hint("write it in YAML's block style, without anchors")
        })?;
        document.manifest = Some(Manifest { value, ..old });
        Ok(())
    }

    /// Adds an object at the end of a file, below a line of comment.
    pub(super) fn add(&mut self, file: &Path, comment: &str, object: &Value) -> Result<(), FatalError> {
        self.append(file, &format!("# {comment}\n{}\n", yaml_text::block(object).join("\n")))
    }

    /// Adds the text of some YAML documents at the end of a file.
    pub(super) fn append(&mut self, file: &Path, documents: &str) -> Result<(), FatalError> {
        self.editable(file)?.append(documents);
        Ok(())
    }

    /// Replaces the text `old` with `new` in a file. This is for a generated comment that an edit has made untrue.
    pub(super) fn replace_comment(&mut self, file: &Path, old: &str, new: &str) -> Result<(), FatalError> {
        let file = self.open(file)?;
        let text = file.text();
        if text.contains(old) {
            file.replace(&text.replace(old, new));
        }
        Ok(())
    }

    /// Adds a Secret in a new file, which is private (see `File::is_private`) and which Git ignores.
    pub(super) fn add_secret(&mut self, directory: &Path, name: &str, text: &str) -> Result<(), FatalError> {
        let path_for = |name: &str| directory.join(format!("{name}.secret.yaml"));
        let file_stem = free_name(name, |name| self.text(&path_for(name)).is_some());
        let path = path_for(&file_stem);
        let file = self.open(&path)?;
        file.is_private = true;
        file.replace(text);

        // A pattern in the root's `.gitignore` covers the directories of all sites.
        if self.ignores(&self.root, OTHER_SECRETS.trim_end()) {
            return Ok(());
        }
        self.ignore(directory, OTHER_SECRETS.trim_end())
    }

    /// Whether a directory's `.gitignore` has a line with exactly this pattern.
    fn ignores(&self, directory: &Path, pattern: &str) -> bool {
        self.text(&directory.join(IGNORE_FILE)).is_some_and(|text| text.lines().any(|line| line == pattern))
    }

    /// Adds a pattern to a directory's `.gitignore`.
    pub(super) fn ignore(&mut self, directory: &Path, pattern: &str) -> Result<(), FatalError> {
        if !self.ignores(directory, pattern) {
            let file = self.editable(&directory.join(IGNORE_FILE))?;
            let old = file.text();
            let separator = if old.is_empty() || old.ends_with('\n') { "" } else { "\n" };
            file.replace(&format!("{old}{separator}{pattern}\n"));
        }
        Ok(())
    }

    /// Sets entries of a Secret. If the Secret does not exist, it is added in a new file in `directory`, below `comment`.
    pub(super) fn put_secret(
        &mut self,
        id: &ObjectId,
        directory: &Path,
        comment: &str,
        entries: &[(&str, &str)],
    ) -> Result<(), FatalError> {
        if self.get(id).is_some() {
            return self.update_secret(id, entries);
        }
        let manifest = typed_secret(&id.name, id.explicit_namespace(), "Opaque", entries.iter().copied());
        self.add_secret(directory, &id.name, &format!("# {comment}\n{manifest}"))
    }

    /// Sets entries in the `data` of an existing Secret. The same keys are removed from `stringData`, because
    /// `stringData` takes precedence over `data`.
    pub(super) fn update_secret(
        &mut self,
        id: &ObjectId,
        entries: &[(&str, &str)],
    ) -> Result<(), FatalError> {
        self.update(id, |secret| {
            for (key, value) in entries {
                secret.unset(&format!("/stringData/{key}"));
                secret.set(&format!("/data/{key}"), BASE64_STANDARD.encode(value).into());
            }
        })
    }

    /// Removes an object, and returns its text.
    pub(super) fn remove(&mut self, id: &ObjectId) -> Result<String, FatalError> {
        let Some(old) = self.get(id).cloned() else { return Ok(String::new()) };
        self.editable(&old.file)?.remove(id).ok_or_else(|| read_only_error(&old))
    }

    /// The text of any file, with the changes so far. `None` if it does not exist, or is to be deleted.
    pub(super) fn text(&self, path: &Path) -> Option<String> {
        match self.files.iter().find(|file| file.path == path) {
            Some(file) if file.contents().is_some() => Some(file.text()),
            Some(_) => None,
            None => fs::read_to_string(path).ok(),
        }
    }

    /// Opens any file, and reads it from the disk if that has not been done. A file that does not exist is empty.
    pub(super) fn open(&mut self, path: &Path) -> Result<&mut File, FatalError> {
        let read_error = |cause: &str| {
            FatalError::new(format!("cannot read {}: {cause}", path.display()))
                .hint("run the command as the folder's owner, or with sudo")
        };

        if !self.files.iter().any(|file| file.path == path) {
            let file = match fs::read(path) {
                Ok(bytes) => File::existing(path, bytes),
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => File::new(path),
                Err(error) => return Err(read_error(&describe_io_error(&error))),
            };
            self.files.push(file);
        }
        self.files.iter_mut().find(|file| file.path == path).ok_or_else(|| read_error("it is gone"))
    }

    /// Opens a file for changing its text. Fails unless it is YAML in UTF-8.
    fn editable(&mut self, path: &Path) -> Result<&mut File, FatalError> {
        let file = self.open(path)?;
        if !file.is_editable() {
            return Err(FatalError::new(format!("{} cannot be edited; nothing was written", path.display()))
                .hint("save it as YAML in UTF-8"));
        }
        Ok(file)
    }
}

/// Turns `preferred` into a DNS label, and appends a number if that label is taken.
pub(super) fn free_name(preferred: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let words = preferred.split(|char: char| !char.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut base = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
    base.truncate(MAX_NAME_BYTES);
    let base = base.trim_end_matches('-');
    if !is_taken(base) {
        return base.to_owned();
    }

    let mut numbered = (2..u32::MAX).map(|number| format!("{base}-{number}"));
    numbered.find(|name| !is_taken(name)).unwrap_or_default()
}

/// Puts the objects in `text`, which name no namespace, into the namespace of `sibling`.
pub(super) fn in_namespace_of(sibling: &ObjectId, text: &str) -> String {
    let Some(namespace) = sibling.explicit_namespace() else { return text.to_owned() };
    text.replace("\nmetadata:\n", &format!("\nmetadata:\n  namespace: {}\n", quoted_if_needed(namespace)))
}

/// The error for changing an object that has no YAML document of its own.
fn read_only_error(object: &Manifest) -> FatalError {
    object.obstacle("cannot be edited in place").hint(OWN_DOCUMENT_HINT)
}
