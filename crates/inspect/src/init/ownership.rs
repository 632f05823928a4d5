//! Chooses the owner, group and mode of a new file in a folder of manifests.
//!
//! The gateway often runs as another user than the one who edits its folder. A file written under `sudo`, or with a
//! strict umask, could be unreadable to the gateway. So a new file copies the ownership of similar files in the folder,
//! and `unreadable` warns if that is not enough.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use portcullis_api::{FieldPath, Kind};
use portcullis_files::LoadResult;

use super::CA_KEY_FILE;
use crate::render::shell_word;

/// The folder and the user of the systemd unit.
const SERVICE_FOLDER: &str = "/etc/portcullis";
const SERVICE_USER: &str = "portcullis";

pub(crate) const PRIVATE_MODE: u32 = 0o600;
const PUBLIC_MODE: u32 = 0o644;
const GROUP_BITS: u32 = 0o070;
/// Kinds of access, as the three permission bits of one class of users.
const READ: u32 = 0o4;
const READ_AND_SEARCH: u32 = 0o5;

/// The owner, group and mode of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ownership {
    user: u32,
    group: u32,
    mode: u32,
}

impl Ownership {
    /// The ownership of an existing file or directory. `None` if its metadata cannot be read.
    pub(crate) fn read(path: &Path) -> Option<Ownership> {
        let metadata: Metadata = fs::metadata(path).ok()?;
        Some(Ownership { user: metadata.uid(), group: metadata.gid(), mode: metadata.mode() & 0o7777 })
    }

    /// Gives `file` this owner, group and mode, as far as the current user may.
    pub(crate) fn apply(self, file: &File) -> io::Result<()> {
        // Only root may give a file away. Other users may still set a group that they belong to.
        let got_group = fchown(file, Some(self.user), Some(self.group)).is_ok()
            || fchown(file, None, Some(self.group)).is_ok();

        let mode = if got_group {
            self.mode
        } else {
            // The file keeps the group that it was created with. That group must not get the access that was meant for
            // another group, so replace the group's bits with a copy of the bits for others.
            (self.mode & !GROUP_BITS) | ((self.mode << 3) & GROUP_BITS)
        };
        file.set_permissions(Permissions::from_mode(mode))
    }
}

/// The ownership that each kind of file has in a folder, and that new files copy.
///
/// The default value, in which all fields are `None`, is for a folder that does not exist yet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FolderOwnership {
    directory: Option<Ownership>,
    /// The ownership of the first manifest that has no Secret.
    manifest: Option<Ownership>,
    /// The ownership of the most private file that has only Secrets.
    secret: Option<Ownership>,
}

impl FolderOwnership {
    /// Reads the ownership of the folder `root`, and of the files from which `loaded` came.
    pub(crate) fn read(root: &Path, loaded: &LoadResult) -> FolderOwnership {
        let mut kinds_by_file: BTreeMap<_, Vec<Kind>> = BTreeMap::new();
        for object in &loaded.objects {
            if let Some(position) = loaded.sources.locate(&object.key(), &FieldPath::ROOT) {
                kinds_by_file.entry(position.file).or_default().push(object.kind());
            }
        }

        let without_secrets = kinds_by_file.iter().filter(|(_, kinds)| !kinds.contains(&Kind::Secret));
        let only_secrets =
            kinds_by_file.iter().filter(|(_, kinds)| kinds.iter().all(|kind| *kind == Kind::Secret));
        FolderOwnership {
            directory: Ownership::read(root),
            manifest: without_secrets.map(|(file, _)| file).find_map(|file| Ownership::read(file)),
            secret: only_secrets
                .filter_map(|(file, _)| Ownership::read(file))
                // The most private file grants the least to its group and to others.
                .min_by_key(|file| file.mode & 0o077),
        }
    }

    /// The ownership for a new file: that of an existing file of its kind, or else that of the folder.
    ///
    /// `None` if the folder does not exist yet.
    pub(crate) fn for_new_file(&self, path: &Path, is_private: bool) -> Option<Ownership> {
        if !is_private {
            return self.manifest.or(self.directory_limited_to(PUBLIC_MODE));
        }

        let secret = self.secret.or(self.directory_limited_to(PRIVATE_MODE))?;
        if path.ends_with(CA_KEY_FILE) {
            // The gateway does not read a CA's key, so only the owner needs access.
            return Some(Ownership { mode: PRIVATE_MODE, ..secret });
        }
        Some(secret)
    }

    /// The ownership of the folder itself, with no permission beyond `mode`.
    fn directory_limited_to(&self, mode: u32) -> Option<Ownership> {
        self.directory.map(|folder| Ownership { mode: folder.mode & mode, ..folder })
    }

    /// Creates a directory with the ownership of the folder.
    pub(crate) fn create_directory(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)?;
        if let Some(ownership) = self.directory {
            ownership.apply(&File::open(path)?)?;
        }
        Ok(())
    }
}

/// The user who runs the gateway.
#[derive(Debug, PartialEq, Eq)]
struct Account {
    name: String,
    user: u32,
    groups: Vec<u32>,
}

impl Account {
    /// The account that is expected to run the gateway on the folder `root`. Within `SERVICE_FOLDER`, that is the user of
    /// the systemd unit. Anywhere else, it is the folder's owner.
    ///
    /// `None` unless the account is in `/etc/passwd`, since a static binary can read no other user database.
    fn serving(root: &Path) -> Option<Account> {
        let root = fs::canonicalize(root).ok()?;
        let is_service_folder = fs::canonicalize(SERVICE_FOLDER).is_ok_and(|folder| root.starts_with(folder));
        let name_or_id = if is_service_folder {
            SERVICE_USER.to_owned()
        } else {
            Ownership::read(&root)?.user.to_string()
        };

        let passwd_file = fs::read_to_string("/etc/passwd").ok()?;
        let group_file = fs::read_to_string("/etc/group").ok()?;
        Account::find(&passwd_file, &group_file, &name_or_id)
    }

    /// Finds the account that has `name_or_id` in the texts of `/etc/passwd` and `/etc/group`.
    fn find(passwd_file: &str, group_file: &str, name_or_id: &str) -> Option<Account> {
        let mut accounts = passwd_file.lines().filter_map(first_four_fields);
        let [name, _, user_id, primary_group] =
            accounts.find(|[name, _, id, _]| *name == name_or_id || *id == name_or_id)?;

        let mut group_ids = Vec::new();
        for [_, _, id, members] in group_file.lines().filter_map(first_four_fields) {
            if members.split(',').any(|member| member == name) {
                group_ids.push(id);
            }
        }
        group_ids.push(primary_group);

        let groups = group_ids.iter().filter_map(|id| id.parse().ok()).collect();
        Some(Account { name: name.to_owned(), user: user_id.parse().ok()?, groups })
    }

    /// Whether `path` exists, and its permissions deny this account the `access`.
    fn is_denied(&self, access: u32, path: &Path) -> bool {
        Ownership::read(path).is_some_and(|file| !self.may(access, file))
    }

    /// Whether a file with this ownership grants the account all bits of `access`. Root has every access.
    fn may(&self, access: u32, file: Ownership) -> bool {
        let granted = if self.user == file.user {
            file.mode >> 6
        } else if self.groups.contains(&file.group) {
            file.mode >> 3
        } else {
            file.mode
        };
        self.user == 0 || granted & access == access
    }
}

/// The first four fields of a line of passwd(5) (name, password, user ID, group ID) or of group(5) (name, password, group
/// ID, members).
fn first_four_fields(line: &str) -> Option<[&str; 4]> {
    line.split(':').take(4).collect::<Vec<_>>().try_into().ok()
}

/// A warning about the first manifest among `files` that the gateway's user cannot read.
///
/// `None` if all are readable, or that user is unknown.
pub(crate) fn unreadable(root: &Path, mut files: impl Iterator<Item = PathBuf>) -> Option<String> {
    let account = Account::serving(root)?;
    let file = files.find(|file| {
        let is_manifest = file.extension().is_some_and(|extension| extension == "yaml" || extension == "yml");
        if !is_manifest {
            return false;
        }
        account.is_denied(READ, file)
            || file.parent().is_some_and(|parent| account.is_denied(READ_AND_SEARCH, parent))
    })?;
    let Account { name, .. } = &account;
    let remedy = format!("sudo chown -R {name}: {}", shell_word(&root.to_string_lossy()));
    Some(format!(
        "the user {name} cannot read {}, so its gateway would not start; run: {remedy}",
        file.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_reads_as_the_owner_or_else_by_any_group_or_else_as_everyone() {
        let account =
            Account::find("root:x:0:0::/:\ngw:x:9:8::/:\n", "a:x:5:gwx\nb:x:6:ann,gw\n", "gw").unwrap();
        for (user, group, mode, expected) in [
            (9, 0, 0o600, true),
            (0, 0, 0o600, false),
            (0, 8, 0o640, true),
            (0, 6, 0o640, true),
            (0, 5, 0o640, false),
            (0, 5, 0o644, true),
            (0, 8, 0o604, false),
        ] {
            assert_eq!(
                account.may(READ, Ownership { user, group, mode }),
                expected,
                "{user} {group} {mode:o}"
            );
        }
    }
}
