//! With a stripped prefix, two paths of a site can lead to the same path of an application. A password must cover both.

use std::collections::BTreeSet;

use portcullis_controller_core::FatalError;

use super::fields::Fields;
use super::manifest::RULES;
use super::rules::{BACKENDS, only_prefix};
use super::scope::Scope;
use super::settings::SitePath;
use super::{applications, backends, passwords, users};

/// A prefix that is forwarded to an application. Its paths are in lower case, as those of passwords are.
struct Mount {
    prefix: SitePath,
    /// What the application gets in place of the prefix.
    upstream_prefix: SitePath,
    addresses: BTreeSet<String>,
}

impl Mount {
    /// The part of `path` and the paths below it that it serves.
    fn part_of(&self, path: &SitePath, all: &[Mount]) -> Option<SitePath> {
        let part = path.intersection(&self.prefix)?;
        let takes_it = |other: &Mount| part.is_within(&other.prefix) && !self.prefix.is_within(&other.prefix);
        (!all.iter().any(takes_it)).then_some(part)
    }

    /// The path by which `other` reaches what this one serves at `path`.
    fn alias(&self, path: &SitePath, other: &Mount, all: &[Mount]) -> Option<SitePath> {
        if self.addresses.is_disjoint(&other.addresses) {
            return None;
        }
        let upstream = path.with_prefix_replaced(&self.prefix, &self.upstream_prefix)?;
        let shared = upstream.intersection(&other.upstream_prefix)?;
        other.part_of(&shared.with_prefix_replaced(&other.upstream_prefix, &other.prefix)?, all)
    }
}

fn mounts(site: &Scope<'_>) -> Vec<Mount> {
    let mut mounts = Vec::new();
    for route in site.serving_routes() {
        for rule in route.value.items(RULES) {
            let Some(prefix) = only_prefix(rule) else { continue };
            let is_stripped = applications::strip_filter(site, &prefix).is_some();
            let addresses =
                rule.items(BACKENDS).iter().flat_map(|it| backends::addresses(site.folder, &route.id, it));
            mounts.push(Mount {
                prefix: prefix.to_lowercase(),
                upstream_prefix: if is_stripped { SitePath::ROOT } else { prefix.to_lowercase() },
                addresses: addresses.map(|address| socket_of(&address)).collect(),
            });
        }
    }
    mounts
}

/// An address without its scheme, and with one name for this machine.
fn socket_of(address: &str) -> String {
    let socket = address.split_once("://").map_or(address, |(_, socket)| socket);
    match socket.rsplit_once(':') {
        Some(("127.0.0.1" | "[::1]", port)) => format!("localhost:{port}"),
        _ => socket.to_owned(),
    }
}

struct Password {
    path: SitePath,
    users: BTreeSet<String>,
}

/// The innermost one, which replaces the others.
fn password_of<'p>(path: &SitePath, all: &'p [Password]) -> Option<&'p Password> {
    all.iter().filter(|password| path.is_within(&password.path)).max_by_key(|password| &password.path)
}

/// Whether `alias` lets in someone whom `path` does not. A password that was set for just that alias is deliberate.
fn admits_more(alias: &SitePath, path: &SitePath, all: &[Password]) -> bool {
    let Some(required) = password_of(path, all) else { return false };
    let Some(actual) = password_of(alias, all) else { return true };
    let is_deliberate = actual.path == *alias && !path.is_within(alias);
    !is_deliberate && !actual.users.is_subset(&required.users)
}

/// A sentence for each URL that leads where one with a stricter password does.
pub(super) fn bypasses(site: &Scope<'_>) -> BTreeSet<String> {
    let mounts = mounts(site);
    let mut all = Vec::new();
    for (path, policy) in passwords::policies(site) {
        let users = BTreeSet::from_iter(users::names(site.folder, &passwords::secret_of(&policy)));
        all.push(Password { path, users });
    }

    let mut bypasses = BTreeSet::new();
    for mount in &mounts {
        for path in all.iter().filter_map(|password| mount.part_of(&password.path, &mounts)) {
            let aliases = mounts.iter().filter_map(|other| mount.alias(&path, other, &mounts));
            for alias in aliases.filter(|alias| admits_more(alias, &path, &all)) {
                bypasses
                    .insert(format!("https://{}{alias} gets round a password, that of {path}", site.host));
            }
        }
    }
    bypasses
}

/// Fails if there is a bypass that is not among those from `before` the change.
pub(super) fn refuse_new(site: &Scope<'_>, before: &BTreeSet<String>) -> Result<(), FatalError> {
    let after = bypasses(site);
    let Some(bypass) = after.difference(before).next() else { return Ok(()) };
    Err(FatalError::new(format!("{bypass}; nothing was written")).hint(
        "both lead to the same path of an application: give both a --password, or do without --strip-prefix",
    ))
}
