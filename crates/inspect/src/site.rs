//! A site's everyday settings, written into a folder of manifests: passwords, an allow list, limits, further applications.
//!
//! The manifests are the only state. [`Plan::new`] changes them in memory, and keeps the text of all that it does not change. It
//! then resolves the result, and fails if that is invalid, lacks what was asked for, or loses any other protection.
//!
//! Read in this order:
//! - The files: `folder`, `file`, `manifest` and `fields` (objects in memory), `yaml_edit` and `yaml_text` (their text), `commit`.
//! - The request: `settings` and `edits`, `scope` (the objects of one site), `change` (which calls the next).
//! - Who gets in: `access` with `access_rules` and `oidc_users`, `logins`, `passwords` with `password_header` and `users`, and
//!   `require_annotation`.
//! - The same for paths: `path_access`, `path_settings`, and what enforces those, `path_rules` and `path_policies`.
//! - The other settings: `applications` with `backends` and `rules`, `redirect`, `headers`, `traffic`, `maintenance`,
//!   `certificate_change` with `listener_certificate` and `certificates`, `aliases`, `www`, `policy_file`, `trusted_proxies`, and
//!   `removal` with `authorship`.
//! - The result: `verification` with `requirement`, `listing` and `output`.

mod access;
mod access_rules;
mod aliases;
mod applications;
mod authorship;
mod backends;
mod certificate_change;
mod certificates;
mod change;
mod commit;
mod edits;
mod fields;
mod file;
mod folder;
mod headers;
mod listener_certificate;
mod listing;
mod logins;
mod maintenance;
mod manifest;
mod oidc_users;
mod output;
mod password_header;
mod passwords;
mod path_access;
mod path_policies;
mod path_rules;
mod path_settings;
mod policy_file;
mod redirect;
mod removal;
mod require_annotation;
mod requirement;
mod rules;
mod scope;
mod settings;
#[cfg(test)]
mod tests;
mod traffic;
mod trusted_proxies;
mod users;
mod verification;
mod www;
mod yaml_edit;
mod yaml_text;

use std::path::{Path, PathBuf};

use ipnet::IpNet;
use portcullis_controller_core::FatalError;
use portcullis_telemetry::escape;

use crate::diff::Diff;
use crate::init::{
    self, AcmeSettings, CLASS_FILE, CertificateSource, Destination, PasswordHash, Site, SiteHost,
};
use crate::render::Paint;
use change::Change;
use commit::{FileChange, GatewayOrder};
pub use edits::{CertificateEdit, Edit, ForwardAuth, Oidc};
use folder::Folder;
pub use listing::list;
use manifest::{GATEWAY, GATEWAY_CLASS, Manifest};
pub use oidc_users::OidcUsers;
use output::Output;
pub use redirect::RedirectTarget;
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
    output: Output<'a>,
    handwritten_removals: Vec<String>,
}

impl<'a> Plan<'a> {
    /// Works out what a request changes in the folder `root`.
    ///
    /// # Errors
    /// If the folder has an invalid file or lacks the site, or the change cannot be made safely.
    pub fn new(root: &Path, request: Request<'a>) -> Result<Plan<'a>, FatalError> {
        Plan::with_edits(root, request, &[])
    }

    /// As [`Self::new`], with further changes to the same site.
    ///
    /// # Errors
    /// Those of [`Self::new`].
    pub fn with_edits(root: &Path, request: Request<'a>, edits: &[Edit]) -> Result<Plan<'a>, FatalError> {
        let mut folder = Folder::read(root)?;
        let before = Served::of(&folder);
        let usage = Usage::of(&folder, edits);
        let (host, order) = match request {
            Request::Add(site, _) => (&site.host, GatewayOrder::Last),
            Request::Unset(host, _) => (host, GatewayOrder::Last),
            Request::Set(host, _) | Request::Remove(host) => (host, GatewayOrder::First),
        };
        let mut output = Output { subject: host.as_str(), ..Output::default() };

        let mut certificate = edits.iter().find_map(|edit| match edit {
            Edit::Certificate(certificate) => Some(certificate.clone()),
            _ => None,
        });
        if let Request::Add(site, _) = request {
            certificate = certificate.and_then(|edit| beyond_init(&folder, host, edit));
            add(&mut folder, site, certificate.as_ref(), &mut output)?;
        } else {
            output.old_rows = listing::rows(&Scope::find(&mut folder, host)?);
        }

        // `www` copies the certificate's settings, and the other edits need the applications and passwords.
        let mut change = Change::of(Scope::find(&mut folder, host)?);
        let old_objects: Vec<Manifest> = change.site.folder.manifests().cloned().collect();
        let old_service_paths = logins::service_paths(&change.site);
        if let Some(certificate) = certificate {
            change.edit(&Edit::Certificate(certificate))?;
        }
        apply(
            &mut change,
            request,
            if before.verifies_bcrypt { PasswordHash::Bcrypt } else { PasswordHash::Sha1 },
        )?;
        for edit in edits.iter().filter(|edit| !matches!(edit, Edit::Certificate(_))) {
            change.edit(edit)?;
        }
        change.update_routes()?;
        usage.remove_unused(change.site.folder)?;

        let after = Served::of(change.site.folder);
        output.warnings = after.new_warnings(&before)?;
        let diff = Diff::between(&before.configuration, &after.configuration);
        verification::refuse_losses(&change.site, &diff, &change.intended)?;
        change.verify(&after)?;
        output.bypasses = after.new_bypasses(&before, &diff)?;

        let mut handwritten_removals = Vec::new();
        if matches!(request, Request::Remove(_)) {
            handwritten_removals = removed_handwritten(&change.site, &old_objects);
        } else {
            logins::note_lost_service_paths(&mut change.site, &old_service_paths);
            output.new_rows = listing::rows(&change.site);
        }
        output.notes = change.site.notes;
        output.notes.dedup();
        Ok(Plan {
            root: root.to_owned(),
            files: commit::changes(&folder, order),
            diff,
            output,
            handwritten_removals,
        })
    }

    /// Makes all sites of a folder, later ones too, take the client's address from the `X-Forwarded-For` of peers in these
    /// networks. Without any, the client is the peer.
    ///
    /// # Errors
    /// If the folder has an invalid file, a network has every address, or a site would not get the setting.
    pub fn with_trusted_proxies(root: &Path, networks: &[IpNet]) -> Result<Plan<'a>, FatalError> {
        let mut folder = Folder::read(root)?;
        let before = Served::of(&folder);
        let rows =
            |folder: &Folder| Vec::from_iter(trusted_proxies::of(folder).map(|it| ("trusted-proxies", it)));
        let mut output = Output { subject: "All sites", old_rows: rows(&folder), ..Output::default() };

        if !networks.is_empty() {
            add_class(&mut folder)?;
        }
        trusted_proxies::set(&mut folder, networks)?;

        let after = Served::of(&folder);
        if let Some((_, gap)) = trusted_proxies::gaps(&folder, after.configuration.model()).first() {
            return Err(FatalError::new(format!("{gap}; nothing was written"))
                .hint("give its own ClientTrafficPolicy a clientIPDetection"));
        }
        // That the policy selects nothing is no mistake before the first site.
        if folder.of_kind(GATEWAY).next().is_some() {
            output.warnings = after.new_warnings(&before)?;
        } else {
            output.notes.push(format!("the folder {} has no site yet", root.display()));
        }
        output.new_rows = rows(&folder);
        let diff = Diff::between(&before.configuration, &after.configuration);
        let files = commit::changes(&folder, GatewayOrder::First);
        Ok(Plan { root: root.to_owned(), files, diff, output, handwritten_removals: Vec::new() })
    }

    /// The objects that removing a site deletes although the user wrote them or added to them, each with its file.
    #[must_use]
    pub fn handwritten_removals(&self) -> &[String] {
        &self.handwritten_removals
    }

    /// Writes the files. Returns what to print: the settings that change, and the files.
    ///
    /// # Errors
    /// If a file cannot be written, or has changed since it was read. All files are as before then.
    pub fn write(&self, paint: Paint) -> Result<String, FatalError> {
        if !self.files.is_empty() {
            commit::write(&self.root, &self.files)?;
        }
        let written = self.files.iter().filter(|file| file.new.is_some());
        let warnings =
            Vec::from_iter(init::ownership::unreadable(&self.root, written.map(|file| file.path.clone())));
        Ok(self.output.summary(&self.files, &warnings, paint))
    }

    /// What would change for requests, and in which files.
    pub fn preview(&self, paint: Paint) -> String {
        self.diff.text(paint) + &self.output.preview(&self.files, paint)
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

fn removed_handwritten(site: &Scope<'_>, old_objects: &[Manifest]) -> Vec<String> {
    let removed = old_objects.iter().filter(|object| site.folder.get(&object.id).is_none());
    let handwritten = removed.filter(|object| !authorship::is_generated(object, &site.id.name));
    handwritten.map(|object| escape::line(&object.to_string()).into_owned()).collect()
}

/// The certificate of a new site, unless `init` generates it.
fn beyond_init(folder: &Folder, host: &SiteHost, mut edit: CertificateEdit) -> Option<CertificateEdit> {
    edit.is_wildcard |=
        edit.source.is_none() && certificate_change::shared_for(folder, "default", host).is_some();
    (edit.is_wildcard || edit.dns_provider.is_some() || edit.dns_resolvers.is_some()).then_some(edit)
}

/// Adds the class if the folder is new.
fn add_class(folder: &mut Folder) -> Result<(), FatalError> {
    if folder.manifests().all(|it| it.id.kind != GATEWAY && it.id.kind != GATEWAY_CLASS) {
        init::folder::require_empty(&folder.root, &[], "name a new or empty directory with --dir")?;
        folder.append(&folder.root.join(CLASS_FILE), &init::manifests::class())?;
    }
    Ok(())
}

/// Adds the files that `init` generates for a further site. With `certificate`, those have none yet.
fn add(
    folder: &mut Folder,
    site: &Site,
    certificate: Option<&CertificateEdit>,
    output: &mut Output<'_>,
) -> Result<(), FatalError> {
    let destination = Destination::within(&folder.root, folder.load().objects);
    add_class(folder)?;
    removal::separate_class(folder)?;

    let mut site = site.clone();
    if certificate.is_some() {
        let directory = Some(init::manifests::LETS_ENCRYPT.to_owned());
        site.certificate = CertificateSource::Acme(AcmeSettings { directory, ..AcmeSettings::default() });
    }
    let generated = site.generate(&destination)?;
    init::folder::require_empty(generated.directory(), generated.files(), "remove that directory first")?;
    for new in generated.files() {
        let file = folder.open(&generated.directory().join(new.name))?;
        file.is_private = new.is_private();
        file.replace(&new.text);
    }

    if let (None, CertificateSource::Acme(acme)) = (certificate, &site.certificate) {
        output.next_steps.push(generated.acme_requirements(acme));
    }
    output.next_steps.extend(generated.brief());
    output.new_directory = Some(generated.directory().to_owned());
    Ok(())
}
