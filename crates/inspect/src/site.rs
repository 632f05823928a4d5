//! A site's everyday settings, written into a folder of manifests: passwords, an allow list, limits, further applications.
//!
//! The manifests are the only state. [`Plan::new`] changes them in memory, and keeps the text of all that it does not change. It
//! then resolves the result, and fails if that is invalid, lacks what was asked for, or loses any other protection.
//!
//! Read in this order:
//! - The files: `folder`, `file`, `manifest` and `fields` (objects in memory), `yaml_edit` and `yaml_text` (their text), `commit`.
//! - The request: `settings`, `scope` (the objects of one site), `change` (which calls the next).
//! - The settings: `access`, `passwords` with `password_rules` and `users`, `applications` with `rules`, `traffic`, `www` with
//!   `certificates`, `require_annotation` and `removal`.
//! - The result: `verification` with `requirement`, and `listing`.

mod access;
mod applications;
mod certificates;
mod change;
mod commit;
mod fields;
mod file;
mod folder;
mod listing;
mod manifest;
mod password_rules;
mod passwords;
mod removal;
mod require_annotation;
mod requirement;
mod rules;
mod scope;
mod settings;
#[cfg(test)]
mod tests;
mod traffic;
mod users;
mod verification;
mod www;
mod yaml_edit;
mod yaml_text;

use std::fmt::Write;
use std::path::{Path, PathBuf};

use portcullis_api::Diagnostic;
use portcullis_controller_core::FatalError;
use portcullis_telemetry::escape;

use crate::diff::Diff;
use crate::init::{self, CLASS_FILE, Destination, NextSteps, PasswordHash, Site, SiteHost};
use crate::render::Paint;
use change::Change;
use commit::{FileChange, GatewayOrder};
use folder::Folder;
pub use listing::list;
use manifest::{GATEWAY, GATEWAY_CLASS};
use removal::Usage;
use scope::Scope;
pub use settings::{Application, ByteSize, Passwords, RateLimit, Setting, Settings, SitePath, Timeout};
use verification::Served;

/// What to do to a folder.
#[derive(Clone, Copy, Debug)]
pub enum Request<'a> {
    /// Add a site in a directory of its own, with these settings.
    Add(&'a Site, &'a Settings),
    /// Add or replace settings.
    Set(&'a SiteHost, &'a Settings),
    /// Remove settings.
    Unset(&'a SiteHost, &'a [Setting]),
    /// Remove a site, and what only it uses.
    Remove(&'a SiteHost),
}

/// A change that has been checked, and not written yet.
pub struct Plan<'a> {
    root: PathBuf,
    files: Vec<FileChange>,
    diff: Diff,
    warnings: Vec<Diagnostic>,
    notes: Vec<String>,
    /// For a new site.
    next_steps: Option<NextSteps<'a>>,
}

impl<'a> Plan<'a> {
    /// Works out what a request changes in the folder `root`.
    ///
    /// # Errors
    /// If the folder has an invalid file or lacks the site, or the change cannot be made safely.
    pub fn new(root: &Path, request: Request<'a>) -> Result<Plan<'a>, FatalError> {
        let mut folder = Folder::read(root)?;
        let before = Served::of(&folder);
        let usage = Usage::of(&folder);
        let (host, order) = match request {
            Request::Add(site, _) => (&site.host, GatewayOrder::Last),
            Request::Unset(host, _) => (host, GatewayOrder::Last),
            Request::Set(host, _) | Request::Remove(host) => (host, GatewayOrder::First),
        };
        let next_steps =
            if let Request::Add(site, _) = request { Some(add(&mut folder, site)?) } else { None };
        let mut change = Change::of(Scope::find(&mut folder, host)?);
        apply(
            &mut change,
            request,
            if before.is_for_envoy { PasswordHash::Sha1 } else { PasswordHash::Bcrypt },
        )?;
        change.update_required()?;
        usage.remove_unused(change.site.folder)?;

        let after = Served::of(change.site.folder);
        let warnings = after.new_warnings(&before)?;
        let diff = Diff::between(&before.configuration, &after.configuration);
        verification::refuse_losses(change.site.folder, &diff, &change.may_weaken)?;
        change.verify(&after)?;
        let mut notes = change.site.notes;
        notes.dedup();
        Ok(Plan {
            root: root.to_owned(),
            files: commit::changes(&folder, order),
            diff,
            warnings,
            notes,
            next_steps,
        })
    }

    /// Writes the files. Returns what to print: the changes for requests, and the files.
    ///
    /// # Errors
    /// If a file cannot be written, or has changed since it was read. All files are as before then.
    pub fn write(&self, paint: Paint) -> Result<String, FatalError> {
        if !self.files.is_empty() {
            commit::write(&self.root, &self.files)?;
        }
        let mut text = self.text(paint, ["Created", "Changed", "Deleted"]);
        text.extend(self.next_steps.as_ref().map(|steps| steps.commands(paint)));
        Ok(text)
    }

    /// What [`Self::write`] would print, without writing.
    pub fn preview(&self, paint: Paint) -> String {
        self.text(paint, ["Would create", "Would change", "Would delete"])
    }

    fn text(&self, paint: Paint, [created, changed, deleted]: [&str; 3]) -> String {
        let mut text = self.diff.text(paint);
        for warning in &self.warnings {
            let label = paint.warning(format!("warning[{}]", warning.rule.code));
            let _ = writeln!(text, "{label}: {}", escape::line(&warning.message));
        }
        for note in &self.notes {
            let _ = writeln!(text, "{}: {}", paint.info("note"), escape::line(note));
        }
        if !text.is_empty() {
            text.push('\n');
        }
        for file in &self.files {
            let verb = match (&file.old, &file.new) {
                (None, _) => created,
                (_, None) => deleted,
                _ => changed,
            };
            let _ = writeln!(text, "{verb} {}", escape::line(&file.path.to_string_lossy()));
        }
        if self.files.is_empty() {
            text.push_str("Nothing to change.\n");
        }
        text
    }
}

fn apply(
    change: &mut Change<'_>,
    request: Request<'_>,
    default_hash: PasswordHash,
) -> Result<(), FatalError> {
    match request {
        Request::Add(_, settings) | Request::Set(_, settings) => change.set(settings, default_hash),
        Request::Unset(_, settings) => settings.iter().try_for_each(|setting| change.unset(setting)),
        Request::Remove(_) => {
            removal::separate_class(change.site.folder)?;
            removal::remove_with_dependents(change.site.folder, &change.site.id)
        }
    }
}

/// Adds the files that `init` generates for a further site, and the class if the folder is new.
fn add<'a>(folder: &mut Folder, site: &'a Site) -> Result<NextSteps<'a>, FatalError> {
    let destination = Destination::within(&folder.root, folder.load().objects);
    if folder.manifests().all(|it| it.id.kind != GATEWAY && it.id.kind != GATEWAY_CLASS) {
        init::folder::require_empty(&folder.root, &[], "name a new or empty directory with --dir")?;
        folder.append(&folder.root.join(CLASS_FILE), &init::manifests::class())?;
    }
    removal::separate_class(folder)?;
    let generated = site.generate(&destination)?;
    init::folder::require_empty(generated.directory(), generated.files(), "remove that directory first")?;
    for new in generated.files() {
        let file = folder.open(&generated.directory().join(new.name))?;
        file.is_private = new.is_private();
        file.replace(&new.text);
    }
    Ok(generated)
}
