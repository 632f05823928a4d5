//! Where a site's files go, and what its objects are called.
//!
//! A further site gets a directory, a Gateway and names of its own, so no existing file is edited. From files, Gateways share
//! ports by their hostnames.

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

pub(super) struct Placement {
    /// The folder that `run` is given.
    pub(super) root: PathBuf,
    /// The site's own. It is the root for the first site.
    pub(super) directory: PathBuf,
    /// What the names of a further site begin with.
    prefix: Option<String>,
    /// The class of the root's sites.
    pub(super) class: Option<String>,
}

/// The directory that a new site is meant for, and the sites that it would be served with. They are loaded once.
#[derive(Debug)]
pub struct Destination {
    directory: PathBuf,
    /// The folder with those sites, and their objects.
    existing: Option<(PathBuf, Vec<Object>)>,
    pub(super) ownership: FolderOwnership,
}

impl Destination {
    /// Loads the sites in a directory, or in its parent if `init` wrote that. The directory need not exist.
    pub fn read(directory: &Path) -> Destination {
        let mut ownership = FolderOwnership::default();
        let with_sites = |folder: &Path| {
            let loaded = portcullis_files::load(&[folder.to_owned()]);
            let has_sites = gateways(&loaded.objects).next().is_some() || has_class_file(folder);
            if has_sites || folder == directory {
                ownership = FolderOwnership::of(folder, &loaded);
            }
            has_sites.then(|| (folder.to_owned(), loaded.objects))
        };
        let parent = directory
            .parent()
            .map(|parent| if parent.as_os_str().is_empty() { Path::new(".") } else { parent });
        let is_ours = |folder: &&Path| {
            has_class_file(folder) || starts_with(&folder.join(GATEWAY_FILE), manifests::HEADER)
        };
        let mut folders = parent.filter(is_ours).into_iter().chain(directory.is_dir().then_some(directory));
        let existing = folders.find_map(with_sites);
        Destination { directory: directory.to_owned(), existing, ownership }
    }

    /// For a directory of its own in the folder with these objects, even if it is the first site.
    pub(crate) fn within(root: &Path, objects: Vec<Object>) -> Destination {
        Destination {
            directory: root.to_owned(),
            existing: Some((root.to_owned(), objects)),
            ownership: FolderOwnership::default(),
        }
    }

    /// The HTTP and HTTPS ports of its sites, for a further one to share.
    pub fn ports(&self) -> (Option<u16>, Option<u16>) {
        let listeners = || gateways(self.objects()).flat_map(|gateway| &gateway.spec.listeners);
        let port = |protocol: &str| {
            listeners().find(|listener| listener.protocol.as_str() == protocol).map(|it| it.port.get())
        };
        (port("HTTP"), port("HTTPS"))
    }

    pub(super) fn objects(&self) -> &[Object] {
        self.existing.as_ref().map_or(&[], |(_, objects)| objects)
    }
}

fn has_class_file(folder: &Path) -> bool {
    starts_with(&folder.join(CLASS_FILE), manifests::CLASS_HEADER)
}

fn starts_with(file: &Path, header: &str) -> bool {
    fs::read_to_string(file).is_ok_and(|text| text.starts_with(header))
}

/// The name by which `site` knows the site that serves this host.
fn first_name<'o>(objects: &'o [Object], host: &'o str) -> &'o str {
    for gateway in gateways(objects) {
        let names: Vec<&str> =
            gateway.spec.listeners.iter().filter_map(|it| it.hostname.as_deref()).collect();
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
        let served: BTreeSet<&str> = listeners.filter_map(|listener| listener.hostname.as_deref()).collect();
        if let Some(host) = site.hosts().find(|host| served.contains(host.as_str())) {
            let command = site_command(root, &format!("set {} --help", first_name(objects, host.as_str())));
            return Err(FatalError::new(format!(
                "{} serves {host} already; nothing was written",
                root.display()
            ))
            .hint(format!("to change that site: {command}")));
        }
        let keys: Vec<ObjectKey> = objects.iter().map(Object::key).collect();
        let of_gateway = gateways(objects).next().map(|gateway| gateway.spec.gateway_class_name.as_str());
        let classes = keys.iter().filter(|key| key.kind == Kind::GatewayClass);
        let class = of_gateway.or(classes.map(|key| &*key.name).next()).map(str::to_owned);
        let directory = if root == directory { root.join(site.host.as_str()) } else { directory.clone() };
        Ok(Placement {
            root: root.clone(),
            directory,
            prefix: Some(prefix(site.host.as_str(), &keys)),
            class,
        })
    }

    pub(super) fn is_first(&self) -> bool {
        self.prefix.is_none()
    }

    /// The name that an object has in the first site, or else the site's own name with a suffix.
    pub(super) fn name(&self, first: &str, suffix: &str) -> String {
        self.prefix.as_ref().map_or_else(|| first.to_owned(), |prefix| format!("{prefix}{suffix}"))
    }

    /// Checks the new manifests as `check` would, and returns their warnings. An error can only come from an argument, or
    /// from a conflict with another site.
    pub(super) fn check(
        &self,
        files: &[NewFile],
        existing: &[Object],
    ) -> Result<Vec<Diagnostic>, FatalError> {
        let manifests =
            files.iter().filter(|file| file.name.ends_with(".yaml")).map(|file| file.text.as_str());
        let text = manifests.collect::<Vec<_>>().join("---\n");
        let mut found = if self.is_first() {
            let report = Report::for_text(&text);
            // The command has written the acknowledgements itself, so the user has not seen those warnings yet.
            report
                .diagnostics
                .into_iter()
                .chain(report.acknowledged.into_iter().map(|it| it.warning))
                .collect()
        } else {
            Self::new_diagnostics(&text, existing)
        };
        if let Some(error) = found.iter().find(|found| found.is_error()) {
            return Err(FatalError::usage(error.message.clone()));
        }
        found.retain(|found| found.severity() == Severity::Warning);
        Ok(found)
    }

    /// Those that the root does not have without these manifests.
    fn new_diagnostics(text: &str, existing: &[Object]) -> Vec<Diagnostic> {
        let diagnostics = |text: &str| {
            let mut loaded = portcullis_files::read("-".as_ref(), text.as_bytes());
            // The root's Namespace may have labels, which the implicit one lacks.
            loaded.objects.extend_from_slice(existing);
            Offline::from_loaded(loaded, ServingOptions::default(), |_| Engine::native_from_files())
                .diagnostics()
        };
        let (before, mut after) = (diagnostics(""), diagnostics(text));
        after.retain(|found| {
            !before
                .iter()
                .any(|old| (old.rule, &old.object, &old.path) == (found.rule, &found.object, &found.path))
        });
        after
    }
}

/// A name that a Service may have, and that no object has with any of the suffixes.
fn prefix(host: &str, keys: &[ObjectKey]) -> String {
    let mut base = host.replace('.', "-");
    if !base.starts_with(|char: char| char.is_ascii_lowercase()) {
        base.insert_str(0, "site-");
    }
    base.truncate(MAX_LABEL_BYTES - "-9999".len());
    let base = base.trim_end_matches('-');
    let is_taken = |name: &String| {
        let mut rests = keys
            .iter()
            .filter(|key| key.kind != Kind::Namespace)
            .filter_map(|key| key.name.strip_prefix(name.as_str()));
        rests.any(|rest| rest.is_empty() || manifests::SUFFIXES.contains(&rest))
    };
    let numbered = (2..=keys.len() + 2).map(|number| format!("{base}-{number}"));
    [base.to_owned()].into_iter().chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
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
            assert_eq!(prefix(host, &keys), expected);
        }
        assert_eq!(prefix(&format!("{}.{}", "a".repeat(57), "b".repeat(60)), &[]), "a".repeat(57));
    }
}
