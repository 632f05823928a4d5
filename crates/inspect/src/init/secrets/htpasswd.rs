//! Imports the entries of an existing htpasswd file.

use portcullis_controller_core::FatalError;
use portcullis_resolve::check_htpasswd;

use super::PasswordHash;

/// The length of a hash of `htpasswd -d`, which has no prefix.
const DES_CRYPT_LENGTH: usize = 13;

/// Whether these lines are an htpasswd file, and not the passwords of `users`.
///
/// If no users are named, the lines can only be a file. Otherwise, a colon does not prove that a line is an entry,
/// since a password may contain a colon too. So some line must be a valid entry, or consist of the name of one of
/// `users` and something that looks like a hash.
pub(super) fn is_file(lines: &[String], users: &[String]) -> bool {
    if users.is_empty() {
        return true;
    }
    lines.iter().any(|line| {
        let Some((name, hash)) = entry(line) else { return false };
        let requires_sha1 = false;
        let is_valid_entry = check_htpasswd(line, requires_sha1).is_ok();
        is_valid_entry || (users.iter().any(|user| user == name) && looks_like_hash(hash))
    })
}

/// The text of an htpasswd file with the entries of `users` in `lines`, or with all entries if `users` is empty.
///
/// With [`PasswordHash::Sha1`], the Secret is meant for Envoy, which verifies only SHA-1. Each of these entries must
/// then have such a hash.
pub(super) fn import(lines: &[String], users: &[String], hash: PasswordHash) -> Result<String, FatalError> {
    if let Some(user) = users.iter().find(|user| !lines.iter().any(|line| is_entry_of(line, user))) {
        let message = format!("the input is an htpasswd file, and has no user {user:?}");
        return Err(
            FatalError::usage(message).hint("to import all of its users, give --from-file without --user")
        );
    }

    let mut selected: Vec<&str> = Vec::new();
    for line in lines {
        let line = line.trim();
        let is_selected_user = users.is_empty() || users.iter().any(|user| is_entry_of(line, user));
        // Comments and other users' lines are emptied instead of removed, so that an error has the right line number.
        selected.push(if is_selected_user && !line.starts_with('#') { line } else { "" });
    }

    let requires_sha1 = hash == PasswordHash::Sha1;
    check_htpasswd(&selected.join("\n"), requires_sha1).map_err(|error| {
        FatalError::usage(format!("cannot import the htpasswd file: {error}"))
            .hint("correct or remove that line; `htpasswd -B` sets a new password. For a file of plain passwords, name each user with --user")
    })?;

    selected.retain(|line| !line.is_empty());
    if selected.is_empty() {
        return Err(FatalError::usage("cannot import the htpasswd file: it has no users"));
    }
    Ok(selected.join("\n") + "\n")
}

fn is_entry_of(line: &str, user: &str) -> bool {
    entry(line).is_some_and(|(name, _)| name == user)
}

/// The user's name and the rest of a line. `None` for a comment, or a line without a colon.
fn entry(line: &str) -> Option<(&str, &str)> {
    line.trim().split_once(':').filter(|(name, _)| !name.starts_with('#'))
}

/// Whether `text` has the form of a hash of any scheme: `$id$…`, `{NAME}…` or that of DES.
fn looks_like_hash(text: &str) -> bool {
    let has_prefix =
        |open: char, close: char| text.strip_prefix(open).is_some_and(|rest| rest.contains(close));
    let is_des = text.len() == DES_CRYPT_LENGTH
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"./".contains(&byte));
    has_prefix('$', '$') || has_prefix('{', '}') || is_des
}
