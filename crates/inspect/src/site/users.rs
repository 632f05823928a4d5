//! Reads and edits the users of a site's basic authentication, which are kept in a Secret as an htpasswd file.

use base64::prelude::{BASE64_STANDARD, Engine};
use portcullis_controller_core::FatalError;
use portcullis_resolve::check_htpasswd;
use serde_json::Value;

use super::fields::Fields;
use super::folder::Folder;
use super::manifest::ObjectId;
use super::scope::Scope;

const HTPASSWD: &str = ".htpasswd";

/// The text under a key of a Secret, from `stringData` or else from `data`. `None` if it is missing, or is not text.
pub(super) fn secret_text(secret: &Value, key: &str) -> Option<String> {
    if let Some(text) = secret.text(&format!("/stringData/{key}")) {
        return Some(text.to_owned());
    }
    let encoded: String = secret.text(&format!("/data/{key}"))?.split_whitespace().collect();
    String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()
}

/// The htpasswd file in a Secret. Empty if there is none.
fn htpasswd(folder: &Folder, secret: &ObjectId) -> String {
    folder.get(secret).and_then(|secret| secret_text(&secret.value, HTPASSWD)).unwrap_or_default()
}

/// The user's name in a line of an htpasswd file. `None` for a comment, or a line without a colon.
fn user_of(line: &str) -> Option<&str> {
    line.split_once(':').map(|(user, _)| user).filter(|user| !user.starts_with('#'))
}

/// The names of the users in a Secret.
pub(super) fn names(folder: &Folder, secret: &ObjectId) -> Vec<String> {
    htpasswd(folder, secret).lines().filter_map(user_of).map(str::to_owned).collect()
}

/// Adds the lines of the htpasswd file `added` to a Secret. A user who is already there gets the new password. The
/// Secret is created if necessary.
pub(super) fn add(site: &mut Scope<'_>, secret: &ObjectId, added: &str) -> Result<(), FatalError> {
    let users: Vec<&str> = added.lines().filter_map(user_of).collect();
    let old = htpasswd(site.folder, secret);

    // If all existing hashes are SHA-1, the folder is probably meant for Envoy. So warn about a hash that Envoy cannot
    // verify.
    if has_only_sha1(&old) && !has_only_sha1(added) {
        site.notes.push(
            "Envoy cannot verify this password, unlike the earlier ones: for Envoy, add --hash sha1"
                .to_owned(),
        );
    }

    let kept = without_users(&old, &users);
    let directory = site.gateway().directory().to_owned();
    let comment = "Users and their hashed passwords. Change them with `portcullis site`.";
    site.folder.put_secret(secret, &directory, comment, &[(HTPASSWD, &(kept + added))])
}

/// Removes a user from a Secret.
pub(super) fn remove(folder: &mut Folder, secret: &ObjectId, user: &str) -> Result<(), FatalError> {
    let kept = without_users(&htpasswd(folder, secret), &[user]);
    folder.update_secret(secret, &[(HTPASSWD, &kept)])
}

/// An htpasswd file without the lines of these users. Each line ends with a newline.
fn without_users(htpasswd: &str, users: &[&str]) -> String {
    let kept = htpasswd.lines().filter(|line| user_of(line).is_none_or(|user| !users.contains(&user)));
    kept.flat_map(|line| [line, "\n"]).collect()
}

/// Whether an htpasswd file has users, and all of them have SHA-1 hashes. SHA-1 is the only hash that Envoy verifies.
fn has_only_sha1(htpasswd: &str) -> bool {
    let has_user = htpasswd.lines().any(|line| user_of(line).is_some());
    let requires_sha1 = true;
    has_user && check_htpasswd(htpasswd, requires_sha1).is_ok()
}
