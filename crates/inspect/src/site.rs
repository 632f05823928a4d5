//! Implements `portcullis site`, which lets users change everyday settings without writing YAML: passwords, an allow
//! list, limits, further applications. It edits a folder of manifests for them.
//!
//! A *site* is one Gateway with its routes and policies, and is known by its first hostname. The manifests are the only
//! state. [`Plan::for_site`] changes them in memory, and keeps the text of all that it does not change. It then resolves the
//! result, and fails if the result is invalid, lacks what was asked for, or loses a protection that the user did not ask
//! to remove. A *protection* is a setting that restricts requests, such as a password or an allow list.
//!
//! Read in this order:
//! - The files: `folder`, `file`, `manifest` and `fields` (objects in memory), `yaml_edit` and `yaml_text` (their text), `commit`.
//! - The request: `settings` and `edits`, `scope` (the objects of one site), `change` (which calls the modules below).
//! - Who gets in: `access` with `access_rules` and `oidc_users`, `logins`, `passwords` with `password_header` and `users`, and
//!   `require_annotation`.
//! - Who gets into a path: `path_access` and `path_settings`, which `path_rules` and `path_policies` enforce.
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
mod deprecated;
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
#[allow(deprecated, reason = "release 0.4.0 has it under this path")]
pub use deprecated::Setting;
pub use edits::{CertificateEdit, Edit, ForwardAuth, Oidc};
use folder::Folder;
pub use listing::list;
use manifest::{GATEWAY, GATEWAY_CLASS, Manifest};
pub use oidc_users::OidcUsers;
use output::Output;
pub use redirect::RedirectTarget;
use removal::Usage;
use scope::Scope;
pub use settings::{Application, ByteSize, Passwords, RateLimit, Settings, SitePath, Timeout};
use verification::Served;

/// What to do to a folder.
#[derive(Clone, Copy, Debug)]
#[allow(deprecated, reason = "the type in `Unset` is deprecated with that variant")]
pub enum Request<'a> {
    /// Add a site in a directory of its own, with these settings.
    Add(&'a Site, &'a Settings),
    /// Add or replace settings.
    Set(&'a SiteHost, &'a Settings),
    /// Remove settings.
    #[deprecated(note = "use `SiteChange::unset`")]
    Unset(&'a SiteHost, &'a [Setting]),
    /// Remove a site, and what only it uses.
    Remove(&'a SiteHost),
}

/// What a plan does to a site, besides applying its edits.
#[derive(Clone, Copy)]
enum Operation<'a> {
    Add(&'a Site, &'a Settings),
    Set(&'a Settings),
    /// Only the edits change the site, and they remove settings.
    Unset,
    Remove,
}

impl Operation<'_> {
    /// Whether to write the Gateway's file before or after the other files.
    ///
    /// A running gateway may load the folder when only some of the files have been written, and must not serve anything
    /// unprotected then. The Gateway's file has the listeners and the site's SecurityPolicy. It goes first when it may
    /// gain a protection or the site is removed, and last when it may lose a protection or the site is new.
    fn gateway_order(self) -> GatewayOrder {
        match self {
            Operation::Add(..) | Operation::Unset => GatewayOrder::Last,
            Operation::Set(_) | Operation::Remove => GatewayOrder::First,
        }
    }
}

/// What to change about one site. The argument of [`Plan::for_site`].
pub struct SiteChange<'a, 'e> {
    kind: SiteChangeKind<'a>,
    edits: &'e [Edit],
}

enum SiteChangeKind<'a> {
    Request(Request<'a>),
    Unset(&'a SiteHost),
}

impl<'a, 'e> SiteChange<'a, 'e> {
    /// Adds a site, changes its settings, or removes it.
    #[must_use]
    pub fn new(request: Request<'a>) -> SiteChange<'a, 'e> {
        SiteChange { kind: SiteChangeKind::Request(request), edits: &[] }
    }

    /// Removes the settings that the [`edits`](Self::edits) name from the site `host`.
    #[must_use]
    pub fn unset(host: &'a SiteHost) -> SiteChange<'a, 'e> {
        SiteChange { kind: SiteChangeKind::Unset(host), edits: &[] }
    }

    /// Also applies these edits to the site, in order.
    #[must_use]
    pub fn edits(self, edits: &'e [Edit]) -> SiteChange<'a, 'e> {
        SiteChange { edits, ..self }
    }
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
    /// Works out what a change of one site does to the folder `root`.
    ///
    /// # Errors
    /// If the folder has an invalid file or lacks the site, or the change cannot be made safely.
    pub fn for_site(root: &Path, change: SiteChange<'a, '_>) -> Result<Plan<'a>, FatalError> {
        let SiteChange { kind, edits } = change;
        let request = match kind {
            SiteChangeKind::Request(request) => request,
            SiteChangeKind::Unset(host) => return Plan::build(root, host, Operation::Unset, edits),
        };

        match request {
            Request::Add(site, settings) => {
                Plan::build(root, &site.host, Operation::Add(site, settings), edits)
            }
            Request::Set(host, settings) => Plan::build(root, host, Operation::Set(settings), edits),
            #[allow(deprecated, reason = "callers may still make this request")]
            Request::Unset(host, settings) => deprecated::plan_unset(root, host, settings, edits),
            Request::Remove(host) => Plan::build(root, host, Operation::Remove, edits),
        }
    }

    /// Changes the site `host` in memory, and verifies the result.
    fn build(
        root: &Path,
        host: &'a SiteHost,
        operation: Operation<'_>,
        edits: &[Edit],
    ) -> Result<Plan<'a>, FatalError> {
        let mut folder = Folder::read(root)?;
        let before = Served::resolve(&folder);
        let usage = Usage::new(&folder, edits);
        let mut output = Output { subject: host.as_str(), ..Output::default() };

        // An edit of the certificate is handled apart from the other `edits`, because it has to be applied before them.
        let mut certificate = edits.iter().find_map(|edit| match edit {
            Edit::Certificate(certificate) => Some(certificate.clone()),
            _ => None,
        });
        if let Operation::Add(site, _) = operation {
            certificate = certificate.and_then(|edit| certificate_beyond_init(&folder, host, edit));
            add_site(&mut folder, site, certificate.as_ref(), &mut output)?;
        } else {
            output.old_rows = listing::rows(&Scope::find(&mut folder, host)?);
        }

        // The order matters. The certificate comes first, because the listener that `--www` adds copies the certificate's
        // settings. `operation` comes next. The other edits come last, because they refer to applications and passwords
        // that `operation` may add.
        let mut change = Change::new(Scope::find(&mut folder, host)?);
        let old_objects: Vec<Manifest> = change.site.folder.manifests().cloned().collect();
        let old_service_paths = logins::service_paths(&change.site);
        if let Some(certificate) = certificate {
            change.edit(&Edit::Certificate(certificate))?;
        }
        let default_hash = if before.verifies_bcrypt { PasswordHash::Bcrypt } else { PasswordHash::Sha1 };
        apply(&mut change, operation, default_hash)?;
        for edit in edits.iter().filter(|edit| !matches!(edit, Edit::Certificate(_))) {
            change.edit(edit)?;
        }
        change.update_routes()?;
        usage.remove_unused(change.site.folder)?;

        // Verify the result by resolving it, and comparing it with what was served before.
        let after = Served::resolve(change.site.folder);
        output.warnings = after.new_warnings(&before)?;
        let diff = Diff::between(&before.configuration, &after.configuration);
        verification::refuse_losses(&change.site, &diff, &change.intended)?;
        change.verify(&after)?;
        output.bypasses = after.new_bypasses(&before, &diff)?;

        let mut handwritten_removals = Vec::new();
        if matches!(operation, Operation::Remove) {
            handwritten_removals = removed_handwritten(&change.site, &old_objects);
        } else {
            logins::note_lost_service_paths(&mut change.site, &old_service_paths);
            output.new_rows = listing::rows(&change.site);
        }
        output.notes = change.site.notes;
        output.notes.dedup();
        Ok(Plan {
            root: root.to_owned(),
            files: commit::changes(&folder, operation.gateway_order()),
            diff,
            output,
            handwritten_removals,
        })
    }

    /// Works out the change that makes all sites of a folder trust the proxies in these networks. The client's address is
    /// then taken from the `X-Forwarded-For` of such a peer. The setting also covers sites that are added later. With no
    /// networks, it is removed, and the client's address is always that of the peer.
    ///
    /// # Errors
    /// If the folder has an invalid file, a network covers all addresses, or a site would not get the setting.
    pub fn with_trusted_proxies(root: &Path, networks: &[IpNet]) -> Result<Plan<'a>, FatalError> {
        let mut folder = Folder::read(root)?;
        let before = Served::resolve(&folder);
        let old_rows = trusted_proxies_rows(&folder);
        let mut output = Output { subject: "All sites", old_rows, ..Output::default() };

        if !networks.is_empty() {
            add_class(&mut folder)?;
        }
        trusted_proxies::set(&mut folder, networks)?;

        let after = Served::resolve(&folder);
        if let Some((_, gap)) = trusted_proxies::gaps(&folder, after.configuration.model()).first() {
            return Err(FatalError::new(format!("{gap}; nothing was written"))
                .hint("give its own ClientTrafficPolicy a clientIPDetection"));
        }

        // The setting is a policy that selects all Gateways. If the folder has no site yet, the policy selects nothing.
        // That is no mistake, so the warning about it is not shown.
        if folder.manifests_of_kind(GATEWAY).next().is_some() {
            output.warnings = after.new_warnings(&before)?;
        } else {
            output.notes.push(format!("the folder {} has no site yet", root.display()));
        }
        output.new_rows = trusted_proxies_rows(&folder);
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
    /// If a file cannot be written, or has changed since it was read. All files are then as they were before.
    pub fn write(&self, paint: Paint) -> Result<String, FatalError> {
        if !self.files.is_empty() {
            commit::write(&self.root, &self.files)?;
        }

        let written = self.files.iter().filter(|file| file.new.is_some()).map(|file| file.path.clone());
        let warning = init::ownership::unreadable(&self.root, written);
        Ok(self.output.summary(&self.files, warning.as_slice(), paint))
    }

    /// The text that says what would change for requests, and in which files.
    pub fn preview(&self, paint: Paint) -> String {
        self.diff.text(paint) + &self.output.preview(&self.files, paint)
    }
}

/// The folder's trusted proxies as a row of the listing, if it has any.
fn trusted_proxies_rows(folder: &Folder) -> Vec<(&'static str, String)> {
    match trusted_proxies::describe(folder) {
        Some(networks) => vec![("trusted-proxies", networks)],
        None => Vec::new(),
    }
}

/// Makes the changes of `operation` to an existing or just added site. `default_hash` is the algorithm for passwords,
/// unless the settings choose one.
fn apply(
    change: &mut Change<'_>,
    operation: Operation<'_>,
    default_hash: PasswordHash,
) -> Result<(), FatalError> {
    match operation {
        Operation::Add(_, settings) | Operation::Set(settings) => change.set(settings, default_hash),
        Operation::Unset => Ok(()),
        Operation::Remove => {
            removal::separate_class(change.site.folder)?;
            removal::remove_with_dependents(change.site.folder, &change.site.id)
        }
    }
}

/// Names the removed objects that the user wrote or added to by hand. `old_objects` are the objects before the removal.
fn removed_handwritten(site: &Scope<'_>, old_objects: &[Manifest]) -> Vec<String> {
    let removed = old_objects.iter().filter(|object| site.folder.get(&object.id).is_none());
    let handwritten = removed.filter(|object| !authorship::is_generated(object, &site.id.name));
    handwritten.map(|object| escape::line(&object.to_string()).into_owned()).collect()
}

/// Decides whether a new site's certificate `edit` still has to be applied after `init` has generated the site.
///
/// `init` cannot set up a wildcard certificate or DNS-01, so the edit is returned in these cases. Otherwise `init` sets
/// up the certificate itself, and the result is `None`.
fn certificate_beyond_init(
    folder: &Folder,
    host: &SiteHost,
    mut edit: CertificateEdit,
) -> Option<CertificateEdit> {
    // If the user names no source for the certificate, and the folder has a shared wildcard certificate that covers the
    // host, the site uses that certificate.
    if edit.source.is_none() && certificate_change::shared_for(folder, "default", host).is_some() {
        edit.is_wildcard = true;
    }

    let uses_dns = edit.dns_provider.is_some() || edit.dns_resolvers.is_some();
    if edit.is_wildcard || uses_dns { Some(edit) } else { None }
}

/// Adds the GatewayClass if the folder has neither a class nor a Gateway. Fails if such a folder is not empty, since it
/// is then not a folder of sites.
fn add_class(folder: &mut Folder) -> Result<(), FatalError> {
    if folder.manifests().all(|object| object.id.kind != GATEWAY && object.id.kind != GATEWAY_CLASS) {
        init::folder::require_empty(&folder.root, &[], "name a new or empty directory with --dir")?;
        folder.append(&folder.root.join(CLASS_FILE), &init::manifests::class())?;
    }
    Ok(())
}

/// Adds the files that `init` generates for a further site.
///
/// If a `certificate` edit follows, that edit will replace the site's certificate. The site is then generated as if for
/// ACME, because that writes no certificate files that would be left unused.
fn add_site(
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
        // With an explicit ACME directory URL, `init` skips its check that Let's Encrypt can issue for the site's hosts.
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

    if certificate.is_none()
        && let CertificateSource::Acme(acme) = &site.certificate
    {
        output.next_steps.push(generated.acme_requirements(acme));
    }
    output.next_steps.extend(generated.brief());
    output.new_directory = Some(generated.directory().to_owned());
    Ok(())
}
