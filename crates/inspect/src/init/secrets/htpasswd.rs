//! Imports the entries of an existing htpasswd file.

use portcullis_controller_core::FatalError;
use portcullis_resolve::check_htpasswd;

use super::PasswordHash;

/// The length of a hash of `htpasswd -d`, which has no prefix.
const DES_CRYPT_LENGTH: usize = 13;

/// Whether these lines are an htpasswd file, and not the passwords of `users`. A password may have a colon too.
pub(super) fn is_file(lines: &[String], users: &[String]) -> bool {
    let is_entry = |line: &String| {
        let Some((name, hash)) = entry(line) else { return false };
        check_htpasswd(line, false).is_ok()
            || (users.iter().any(|user| user == name) && looks_like_hash(hash))
    };
    users.is_empty() || lines.iter().any(is_entry)
}

/// The entries of `users`, or all if that is empty. With [`PasswordHash::Sha1`], Envoy must be able to verify them.
pub(super) fn import(lines: &[String], users: &[String], hash: PasswordHash) -> Result<String, FatalError> {
    let is_of = |line: &str, user: &String| entry(line).is_some_and(|(name, _)| name == user);
    if let Some(user) = users.iter().find(|user| !lines.iter().any(|line| is_of(line, user))) {
        let message = format!("the input is an htpasswd file, and has no user {user:?}");
        return Err(
            FatalError::usage(message).hint("to import all of its users, give --from-file without --user")
        );
    }
    let is_wanted = |line: &str| {
        !line.starts_with('#') && (users.is_empty() || users.iter().any(|user| is_of(line, user)))
    };
    // The other lines become empty, so that an error has the line number of the input.
    let mut selected: Vec<&str> =
        lines.iter().map(|line| line.trim()).map(|line| if is_wanted(line) { line } else { "" }).collect();
    check_htpasswd(&selected.join("\n"), hash == PasswordHash::Sha1).map_err(|error| {
        FatalError::usage(format!("cannot import the htpasswd file: {error}"))
            .hint("correct or remove that line; `htpasswd -B` sets a new password. For a file of plain passwords, name each user with --user")
    })?;
    selected.retain(|line| !line.is_empty());
    if selected.is_empty() {
        return Err(FatalError::usage("cannot import the htpasswd file: it has no users"));
    }
    Ok(selected.join("\n") + "\n")
}

/// The user's name and the rest of a line. `None` for a comment.
fn entry(line: &str) -> Option<(&str, &str)> {
    line.trim().split_once(':').filter(|(name, _)| !name.starts_with('#'))
}

/// Whether it has the form of any scheme: `$id$…`, `{NAME}…` or that of DES.
fn looks_like_hash(text: &str) -> bool {
    let has_prefix =
        |open: char, close: char| text.strip_prefix(open).is_some_and(|rest| rest.contains(close));
    let is_des = text.len() == DES_CRYPT_LENGTH
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"./".contains(&byte));
    has_prefix('$', '$') || has_prefix('{', '}') || is_des
}
