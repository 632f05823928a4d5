//! Who owns a new file in a folder of sites. After `sudo`, or with a strict umask, the gateway's user must still read it.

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
    pub(crate) fn of(path: &Path) -> Option<Ownership> {
        let metadata: Metadata = fs::metadata(path).ok()?;
        Some(Ownership { user: metadata.uid(), group: metadata.gid(), mode: metadata.mode() & 0o7777 })
    }

    pub(crate) fn apply(self, file: &File) -> io::Result<()> {
        // Only root may give a file away, and others only to a group of their own.
        let given =
            fchown(file, Some(self.user), Some(self.group)).or_else(|_| fchown(file, None, Some(self.group)));
        // Another group gets no more than everyone has.
        let as_others = (self.mode & !GROUP_BITS) | ((self.mode << 3) & GROUP_BITS);
        file.set_permissions(Permissions::from_mode(if given.is_ok() { self.mode } else { as_others }))
    }
}

/// That of each kind of file in a folder. The default is for a folder that does not exist yet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FolderOwnership {
    directory: Option<Ownership>,
    manifest: Option<Ownership>,
    /// Of the most private file that has only Secrets.
    secret: Option<Ownership>,
}

impl FolderOwnership {
    pub(crate) fn of(root: &Path, loaded: &LoadResult) -> FolderOwnership {
        let mut kinds: BTreeMap<_, Vec<Kind>> = BTreeMap::new();
        for object in &loaded.objects {
            if let Some(position) = loaded.sources.locate(&object.key(), &FieldPath::ROOT) {
                kinds.entry(position.file).or_default().push(object.kind());
            }
        }
        let of_files = |is_secret: bool| {
            let alike = kinds
                .iter()
                .filter(move |(_, kinds)| kinds.iter().all(|kind| (*kind == Kind::Secret) == is_secret));
            alike.filter_map(|(file, _)| Ownership::of(file))
        };
        FolderOwnership {
            directory: Ownership::of(root),
            manifest: of_files(false).next(),
            secret: of_files(true).min_by_key(|file| file.mode & 0o077),
        }
    }

    pub(crate) fn for_new_file(&self, path: &Path, is_private: bool) -> Option<Ownership> {
        let as_folder = |mode| self.directory.map(|folder| Ownership { mode: folder.mode & mode, ..folder });
        if !is_private {
            return self.manifest.or(as_folder(PUBLIC_MODE));
        }
        let secret = self.secret.or(as_folder(PRIVATE_MODE))?;
        // The gateway does not read a CA's key.
        Some(if path.ends_with(CA_KEY_FILE) { Ownership { mode: PRIVATE_MODE, ..secret } } else { secret })
    }

    pub(crate) fn create_directory(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)?;
        self.directory.map_or(Ok(()), |ownership| ownership.apply(&File::open(path)?))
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
    /// That of the unit for its folder, or else the folder's owner. A static binary can read no other database than the files.
    fn serving(root: &Path) -> Option<Account> {
        let root = fs::canonicalize(root).ok()?;
        let is_of_service = fs::canonicalize(SERVICE_FOLDER).is_ok_and(|folder| root.starts_with(folder));
        let wanted =
            if is_of_service { SERVICE_USER.to_owned() } else { Ownership::of(&root)?.user.to_string() };
        Account::find(
            &fs::read_to_string("/etc/passwd").ok()?,
            &fs::read_to_string("/etc/group").ok()?,
            &wanted,
        )
    }

    /// `wanted` is a name or an ID.
    fn find(passwd: &str, group: &str, wanted: &str) -> Option<Account> {
        let [name, _, user, primary] =
            passwd.lines().filter_map(fields).find(|[name, _, id, _]| [*name, *id].contains(&wanted))?;
        let memberships =
            group.lines().filter_map(fields).filter(|[.., members]| members.split(',').any(|it| it == name));
        let groups = memberships.map(|[_, _, id, _]| id).chain([primary]).filter_map(|id| id.parse().ok());
        Some(Account { name: name.to_owned(), user: user.parse().ok()?, groups: groups.collect() })
    }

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

/// The first four of a line of passwd(5) or group(5).
fn fields(line: &str) -> Option<[&str; 4]> {
    line.split(':').take(4).collect::<Vec<_>>().try_into().ok()
}

/// The warning, if the gateway's user cannot read a manifest among these files.
pub(crate) fn unreadable(root: &Path, mut files: impl Iterator<Item = PathBuf>) -> Option<String> {
    let account = Account::serving(root)?;
    let is_denied = |access, path: &Path| Ownership::of(path).is_some_and(|file| !account.may(access, file));
    let file = files.find(|file| {
        let is_manifest = file.extension().is_some_and(|extension| extension == "yaml" || extension == "yml");
        is_manifest
            && (is_denied(READ, file)
                || file.parent().is_some_and(|parent| is_denied(READ_AND_SEARCH, parent)))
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
