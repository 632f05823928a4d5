//! Chooses the directory for the files of a new *site* (one application behind its hostnames), and the names of its
//! objects.
//!
//! The first site of a folder has its files in the folder itself, the *root*. Each *further site*, one that is added
//! later, gets a subdirectory, a Gateway and object names of its own, so no existing file is edited. That works because
//! Gateways that are served from files can listen on the same port, as long as their hostnames differ.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use portcullis_api::{Diagnostic, Kind, Object, ObjectKey, Severity};
use portcullis_controller_core::FatalError;
use portcullis_resolve::Engine;

use super::folder::NewFile;
use super::ownership::FolderOwnership;
use super::{CLASS_FILE, GATEWAY_FILE, Site, manifests, site_command};
use crate::check::Report;
use crate::offline::{Offline, ServingOptions};

/// The longest name of a Service.
const MAX_LABEL_BYTES: usize = 63;

/// The directory of a new site, and what its objects are named after.
pub(super) struct Placement {
    /// The folder to pass to `portcullis run`.
    pub(super) root: PathBuf,
    /// The directory of the site's files. It is the root for the first site.
    pub(super) directory: PathBuf,
    /// What the names of a further site's objects begin with. `None` for the first site.
    prefix: Option<String>,
    /// The GatewayClass of the root's existing sites, if there is one.
    pub(super) class: Option<String>,
}

/// The directory that a new site is meant for, and the existing sites that it would be served with.
#[derive(Debug)]
pub struct Destination {
    directory: PathBuf,
    /// The folder with the existing sites, and their objects. `None` if the new site is placed as the first site.
    existing: Option<(PathBuf, Vec<Object>)>,
    pub(super) ownership: FolderOwnership,
}

impl Destination {
    /// Loads the existing sites for a new site in `directory`, which need not exist.
    ///
    /// If `init` wrote the parent directory, the user is naming a subdirectory for a further site, so the sites are
    /// looked for in the parent first. Otherwise they are looked for in `directory` itself.
    pub fn read(directory: &Path) -> Destination {
        let mut candidates = Vec::new();
        if let Some(parent) = directory.parent() {
            let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
            if is_written_by_init(parent) {
                candidates.push(parent);
            }
        }
        if directory.is_dir() {
            candidates.push(directory);
        }

        let mut ownership = FolderOwnership::default();
        let mut existing = None;
        for folder in candidates {
            let loaded = portcullis_files::load(&[folder.to_owned()]);
            let has_sites = gateways(&loaded.objects).next().is_some() || has_class_file(folder);

            // New files copy their owner and mode from the folder with the sites, or else from `directory` itself.
            if has_sites || folder == directory {
                ownership = FolderOwnership::read(folder, &loaded);
            }
            if has_sites {
                existing = Some((folder.to_owned(), loaded.objects));
                break;
            }
        }
        Destination { directory: directory.to_owned(), existing, ownership }
    }

    /// The destination for a site that gets a subdirectory of `root`, as `portcullis site add` wants it. Such a site is
    /// placed and named as a further site, even if `root` has no site yet. `objects` are those that `root` already has.
    pub(crate) fn within(root: &Path, objects: Vec<Object>) -> Destination {
        Destination {
            directory: root.to_owned(),
            existing: Some((root.to_owned(), objects)),
            ownership: FolderOwnership::default(),
        }
    }

    /// The HTTP port and the HTTPS port of the existing sites, in that order, so that a further site can use the same.
    pub fn ports(&self) -> (Option<u16>, Option<u16>) {
        (self.first_port("HTTP"), self.first_port("HTTPS"))
    }

    /// The port of the first existing listener with this protocol.
    fn first_port(&self, protocol: &str) -> Option<u16> {
        let mut listeners = gateways(self.objects()).flat_map(|gateway| &gateway.spec.listeners);
        let listener = listeners.find(|listener| listener.protocol.as_str() == protocol)?;
        Some(listener.port.get())
    }

    /// The objects of the existing sites.
    pub(super) fn objects(&self) -> &[Object] {
        self.existing.as_ref().map_or(&[], |(_, objects)| objects)
    }
}

/// The outermost folder that `init` or `site` wrote, among those that would contain the missing `directory`.
pub(crate) fn enclosing_folder(directory: &Path) -> Option<PathBuf> {
    let absolute = std::path::absolute(directory).ok()?;
    // Only an existing path can be freed of `..` and symlinks.
    let nearest_existing = absolute.ancestors().find_map(|ancestor| ancestor.canonicalize().ok())?;
    let outermost = nearest_existing.ancestors().filter(|ancestor| is_written_by_init(ancestor)).last()?;
    Some(outermost.to_owned())
}

/// Whether `init` wrote this folder. That is recognized by the first comment in `class.yaml` or `gateway.yaml`.
fn is_written_by_init(folder: &Path) -> bool {
    has_class_file(folder) || starts_with(&folder.join(GATEWAY_FILE), manifests::HEADER)
}

fn has_class_file(folder: &Path) -> bool {
    starts_with(&folder.join(CLASS_FILE), manifests::CLASS_HEADER)
}

fn starts_with(file: &Path, header: &str) -> bool {
    fs::read_to_string(file).is_ok_and(|text| text.starts_with(header))
}

/// The name by which `portcullis site` knows the site that serves `host`: the first hostname of its Gateway.
fn site_name<'o>(objects: &'o [Object], host: &'o str) -> &'o str {
    for gateway in gateways(objects) {
        let names: Vec<&str> =
            gateway.spec.listeners.iter().filter_map(|listener| listener.hostname.as_deref()).collect();
        if names.contains(&host) {
            return names.first().copied().unwrap_or(host);
        }
    }
    host
}

fn gateways(objects: &[Object]) -> impl Iterator<Item = &portcullis_api::gateway::Gateway> {
    objects
        .iter()
        .filter_map(|object| if let Object::Gateway(gateway) = object { Some(&**gateway) } else { None })
}

impl Placement {
    /// Places `site` at `destination`. Fails if an existing site already serves one of its hosts.
    pub(super) fn find(destination: &Destination, site: &Site) -> Result<Placement, FatalError> {
        let directory = &destination.directory;
        let Some((root, objects)) = &destination.existing else {
            return Ok(Placement {
                root: directory.clone(),
                directory: directory.clone(),
                prefix: None,
                class: None,
            });
        };

        let listeners = gateways(objects).flat_map(|gateway| &gateway.spec.listeners);
        let served_hosts: BTreeSet<&str> =
            listeners.filter_map(|listener| listener.hostname.as_deref()).collect();
        if let Some(host) = site.hosts().find(|host| served_hosts.contains(host.as_str())) {
            let command = site_command(root, &format!("set {} --help", site_name(objects, host.as_str())));
            return Err(FatalError::new(format!(
                "{} serves {host} already; nothing was written",
                root.display()
            ))
            .hint(format!("to change that site: {command}")));
        }

        let keys: Vec<ObjectKey> = objects.iter().map(Object::key).collect();
        let class = match gateways(objects).next() {
            Some(gateway) => Some(gateway.spec.gateway_class_name.as_str().to_owned()),
            None => keys.iter().find(|key| key.kind == Kind::GatewayClass).map(|key| key.name.to_string()),
        };

        // Unless the user has named a subdirectory, the site gets one that is named after its host.
        let directory = if root == directory { root.join(site.host.as_str()) } else { directory.clone() };
        Ok(Placement {
            root: root.clone(),
            directory,
            prefix: Some(free_prefix(site.host.as_str(), &keys)),
            class,
        })
    }

    /// Whether the site is placed as the first of its folder: in the root, with fixed names for its objects.
    pub(super) fn is_first(&self) -> bool {
        self.prefix.is_none()
    }

    /// The name of an object: `fixed_name` in the first site, and the site's prefix with `suffix` in any later one.
    pub(super) fn name(&self, fixed_name: &str, suffix: &str) -> String {
        self.prefix.as_ref().map_or_else(|| fixed_name.to_owned(), |prefix| format!("{prefix}{suffix}"))
    }

    /// Checks the new manifests as `portcullis check` would, and returns their warnings.
    ///
    /// An error is reported as a usage error. The templates are valid, so an error can only come from an argument, or
    /// from a conflict with another site.
    pub(super) fn check(
        &self,
        files: &[NewFile],
        existing: &[Object],
    ) -> Result<Vec<Diagnostic>, FatalError> {
        let manifests =
            files.iter().filter(|file| file.name.ends_with(".yaml")).map(|file| file.text.as_str());
        let text = manifests.collect::<Vec<_>>().join("---\n");

        let mut diagnostics = if self.is_first() {
            let report = Report::for_text(&text);
            let mut diagnostics = report.diagnostics;
            // An annotation can acknowledge a warning, which hides it. Here `init` itself has written those annotations,
            // so the user has not seen the warnings yet. Show them this once.
            diagnostics.extend(report.acknowledged.into_iter().map(|acknowledged| acknowledged.warning));
            diagnostics
        } else {
            Self::new_diagnostics(&text, existing)
        };

        if let Some(error) = diagnostics.iter().find(|diagnostic| diagnostic.is_error()) {
            return Err(FatalError::usage(error.message.clone()));
        }
        diagnostics.retain(|diagnostic| diagnostic.severity() == Severity::Warning);
        Ok(diagnostics)
    }

    /// The diagnostics that appear when the manifests in `text` are added to the `existing` objects.
    fn new_diagnostics(text: &str, existing: &[Object]) -> Vec<Diagnostic> {
        let diagnostics = |text: &str| {
            let mut loaded = portcullis_files::read("-".as_ref(), text.as_bytes());
            // The existing objects come last, so that they replace objects of the same name. That matters for the
            // Namespace: reading `text` adds an implicit Namespace without labels, but the existing one may have labels.
            loaded.objects.extend_from_slice(existing);
            Offline::from_loaded(loaded, ServingOptions::default(), |_| Engine::native_from_files())
                .diagnostics()
        };
        let before = diagnostics("");
        let mut after = diagnostics(text);

        after.retain(|new| {
            let existed = before
                .iter()
                .any(|old| old.rule == new.rule && old.object == new.object && old.path == new.path);
            !existed
        });
        after
    }
}

/// A prefix for the names of a further site's objects, made from its host.
///
/// The prefix is valid as the name of a Service. If a name that the site would make from it is taken by one of the
/// existing objects `keys`, a number is appended.
fn free_prefix(host: &str, keys: &[ObjectKey]) -> String {
    let mut base = host.replace('.', "-");
    if !base.starts_with(|char: char| char.is_ascii_lowercase()) {
        base.insert_str(0, "site-");
    }

    // Leave room for the number.
    base.truncate(MAX_LABEL_BYTES - "-9999".len());
    let base = base.trim_end_matches('-');
    if !is_prefix_taken(base, keys) {
        return base.to_owned();
    }

    // There are more candidates than objects, so one of them is free.
    let mut numbered = (2..=keys.len() + 2).map(|number| format!("{base}-{number}"));
    numbered.find(|prefix| !is_prefix_taken(prefix, keys)).unwrap_or_default()
}

/// Whether an object other than a Namespace is named `prefix`, alone or with one of the suffixes of a site's objects.
fn is_prefix_taken(prefix: &str, keys: &[ObjectKey]) -> bool {
    keys.iter()
        .filter(|key| key.kind != Kind::Namespace)
        .filter_map(|key| key.name.strip_prefix(prefix))
        .any(|suffix| suffix.is_empty() || manifests::SUFFIXES.contains(&suffix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_a_further_site_are_valid_and_unused() {
        let keys = [
            ObjectKey::new(Kind::Service, "default", "a-b-test"),
            ObjectKey::new(Kind::Secret, "default", "app-certificate"),
        ];
        for (host, expected) in [
            ("blog.test", "blog-test"),
            ("a.b.test", "a-b-test-2"),
            ("app", "app-2"),
            ("1.test", "site-1-test"),
        ] {
            assert_eq!(free_prefix(host, &keys), expected);
        }
        assert_eq!(free_prefix(&format!("{}.{}", "a".repeat(57), "b".repeat(60)), &[]), "a".repeat(57));
    }
}
