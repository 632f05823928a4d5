//! Parses htpasswd files as nginx does. Errors give the number of a line, and never quote it, since it is secret.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::RangeInclusive;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_model::{BasicAuthUser, PasswordHash, SecretText};

/// The bcrypt costs that are accepted. Any client can make the proxy verify a password, and each step of cost doubles the
/// time for that. Cost 14 takes about a second.
const BCRYPT_COSTS: RangeInclusive<u8> = 4..=14;
/// The rounds of SHA-crypt that are accepted. The maximum takes about as long as the highest bcrypt cost.
const SHA_CRYPT_ROUNDS: RangeInclusive<u32> = 1000..=1_000_000;
const SHA1_BYTES: usize = 20;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Why a line cannot be used. Each message continues a sentence such as "line 3 ...".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum LineError {
    #[error("is not of the form user:hash in UTF-8")]
    Syntax,
    #[error("repeats a user, whose first line counts")]
    RepeatedUser,
    #[error("has a hash that is none of bcrypt, MD5, SHA-crypt and {{SHA}}")]
    Algorithm,
    #[error("has a hash that Envoy cannot verify: use {{SHA}} (`htpasswd -s`), or the native engine")]
    NotSha1,
    #[error("has a malformed hash")]
    Hash,
    #[error("has a bcrypt cost that is not between {} and {}", BCRYPT_COSTS.start(), BCRYPT_COSTS.end())]
    Cost,
    #[error("has SHA-crypt rounds that are not between {} and {}", SHA_CRYPT_ROUNDS.start(), SHA_CRYPT_ROUNDS.end())]
    Rounds,
}

/// The first line of an htpasswd file that cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} {error}")]
pub struct HtpasswdError {
    line: usize,
    error: LineError,
}

/// Checks that every line of an htpasswd file can be used. With `only_sha1`, only `{SHA}` hashes can, as in Envoy.
///
/// # Errors
/// For the first line that a proxy would skip.
pub fn check_htpasswd(file: &str, only_sha1: bool) -> Result<(), HtpasswdError> {
    match parse(file.as_bytes(), only_sha1).errors.first() {
        Some(&(line, error)) => Err(HtpasswdError { line, error }),
        None => Ok(()),
    }
}

/// A parsed htpasswd file.
pub(super) struct Htpasswd {
    /// The usable users, sorted by name.
    pub(super) users: Vec<BasicAuthUser>,
    /// The unusable lines, each with its number. The first line has the number 1.
    pub(super) errors: Vec<(usize, LineError)>,
}

/// Parses a file. Blank lines and those that start with `#` are skipped.
///
/// Only the first line of a user counts, even if it is unusable: it may be meant to lock the user out.
pub(super) fn parse(file: &[u8], only_sha1: bool) -> Htpasswd {
    // Each user's first hash, or its error. Errors are kept too, so that a later line cannot take that user's place.
    let mut hashes = BTreeMap::new();
    let mut errors = Vec::new();

    let lines = file.strip_prefix(BYTE_ORDER_MARK).unwrap_or(file).split(|byte| *byte == b'\n');
    for (line_number, line) in (1..).zip(lines.map(<[u8]>::trim_ascii)) {
        if matches!(line, [] | [b'#', ..]) {
            continue;
        }
        let Some((name, hash_text)) = fields(line) else {
            errors.push((line_number, LineError::Syntax));
            continue;
        };
        let Entry::Vacant(entry) = hashes.entry(name) else {
            errors.push((line_number, LineError::RepeatedUser));
            continue;
        };

        let hash = password_hash(hash_text, only_sha1);
        if let Err(error) = &hash {
            errors.push((line_number, *error));
        }
        entry.insert(hash);
    }

    let mut users = Vec::new();
    for (name, hash) in hashes {
        if let Ok(hash) = hash {
            users.push(BasicAuthUser { name: SecretText::new(name), hash });
        }
    }
    Htpasswd { users, errors }
}

/// Splits a line into the user's name and the hash, or returns `None` if it is malformed. A third field is a comment.
fn fields(line: &[u8]) -> Option<(&str, &str)> {
    let mut fields = line.split(|byte| *byte == b':');
    let name = str::from_utf8(fields.next()?).ok()?;
    let hash = str::from_utf8(fields.next()?).ok()?;
    is_valid_name(name).then_some((name, hash))
}

/// Whether a user's name can be used. It may become a header's value, which cannot start or end with a space: `admin `
/// would reach the backend as `admin`. A space at the start is already gone, because `parse` trims each line.
fn is_valid_name(name: &str) -> bool {
    !name.is_empty() && !name.ends_with(' ') && !name.contains(char::is_control)
}

/// Recognizes the algorithm of a hash, and checks its form and that verifying it is not too expensive.
fn password_hash(hash: &str, only_sha1: bool) -> Result<PasswordHash, LineError> {
    if let Some(encoded) = hash.strip_prefix("{SHA}") {
        let is_valid = BASE64_STANDARD.decode(encoded).is_ok_and(|digest| digest.len() == SHA1_BYTES);
        if !is_valid {
            return Err(LineError::Hash);
        }
        return Ok(PasswordHash::Sha1(SecretText::new(encoded)));
    }
    if only_sha1 {
        return Err(LineError::NotSha1);
    }

    // All other hashes have the form `$algorithm$field$field…`. The numbers below are the lengths that each algorithm fixes for
    // its fields. `2a`, `2b` and `2y` are bcrypt, `apr1` and `1` are MD5, `5` is SHA-256 and `6` is SHA-512.
    let text = SecretText::new(hash);
    match *hash.splitn(6, '$').collect::<Vec<_>>() {
        ["", "2a" | "2b" | "2y", cost, encoded] if cost.len() == 2 && is_crypt_base64(encoded, 53..=53) => {
            let is_allowed = cost.parse().is_ok_and(|cost| BCRYPT_COSTS.contains(&cost));
            if is_allowed { Ok(PasswordHash::Bcrypt(text)) } else { Err(LineError::Cost) }
        }
        ["", "apr1" | "1", salt, digest] if salt.len() <= 8 && is_crypt_base64(digest, 22..=22) => {
            Ok(PasswordHash::Md5Crypt(text))
        }
        ["", "5", ref fields @ ..] => check_sha_crypt(fields, 43).map(|()| PasswordHash::ShaCrypt(text)),
        ["", "6", ref fields @ ..] => check_sha_crypt(fields, 86).map(|()| PasswordHash::ShaCrypt(text)),
        ["", "2a" | "2b" | "2y" | "apr1" | "1", ..] => Err(LineError::Hash),
        _ => Err(LineError::Algorithm),
    }
}

/// Checks the fields of a SHA-crypt hash: an optional `rounds=N`, the salt, and a digest of `length` characters.
fn check_sha_crypt(fields: &[&str], length: usize) -> Result<(), LineError> {
    match fields {
        [rounds, _, _] if !has_allowed_rounds(rounds) => Err(LineError::Rounds),
        [_, salt, digest] | [salt, digest]
            if is_crypt_base64(salt, 1..=16) && is_crypt_base64(digest, length..=length) =>
        {
            Ok(())
        }
        _ => Err(LineError::Hash),
    }
}

/// Whether `field` is `rounds=N` with an accepted number.
fn has_allowed_rounds(field: &str) -> bool {
    let Some(number) = field.strip_prefix("rounds=") else { return false };
    number.parse().is_ok_and(|rounds| SHA_CRYPT_ROUNDS.contains(&rounds))
}

/// Whether a text has one of `lengths` and is in the base64 alphabet of `crypt`.
fn is_crypt_base64(text: &str, lengths: RangeInclusive<usize>) -> bool {
    lengths.contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHA: &str = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";

    fn names(file: &Htpasswd) -> Vec<&str> {
        file.users.iter().map(|user| user.name.expose()).collect()
    }

    #[test]
    fn users_are_sorted_and_comments_and_line_ends_are_skipped() {
        let bcrypt = format!("$2y$05${}", "a".repeat(53));
        let file =
            parse(format!("\u{feff}# staff\r\nzoe:{SHA}:Zoe: sales\r\n\n  ann:{bcrypt}").as_bytes(), false);
        let user = |name, hash| BasicAuthUser { name: SecretText::new(name), hash };
        let sha1 = PasswordHash::Sha1(SecretText::new("W6ph5Mm5Pz8GgiULbPgzG37mj9g="));
        assert_eq!(
            file.users,
            [user("ann", PasswordHash::Bcrypt(SecretText::new(&bcrypt))), user("zoe", sha1)]
        );
        assert_eq!(file.errors, []);
    }

    #[test]
    fn an_unusable_line_excludes_only_its_user() {
        for (line, error) in [
            ("password".to_owned(), LineError::Syntax),
            (format!(":{SHA}"), LineError::Syntax),
            (format!("ann :{SHA}"), LineError::Syntax),
            (format!("ann:{SHA}"), LineError::RepeatedUser),
            ("bob:password".to_owned(), LineError::Algorithm),
            ("bob:$apr1$salt$digest".to_owned(), LineError::Hash),
            ("bob:{SHA}YQ==".to_owned(), LineError::Hash),
            ("bob:$2y$05$short".to_owned(), LineError::Hash),
            (format!("bob:$2y$15${}", "a".repeat(53)), LineError::Cost),
            (format!("bob:$6$salt${}", "a".repeat(43)), LineError::Hash),
            (format!("bob:$5$rounds=1000001$salt${}", "a".repeat(43)), LineError::Rounds),
        ] {
            let file = parse(format!("ann:{SHA}\n{line}").as_bytes(), false);
            assert_eq!((names(&file), &*file.errors), (vec!["ann"], &[(2, error)][..]), "{line}");
        }
    }

    #[test]
    fn a_later_line_does_not_admit_a_user_who_is_locked_out() {
        let file = parse(&[format!("ann:!\nann:{SHA}\n").as_bytes(), b"\xff:x"].concat(), false);
        assert_eq!(names(&file), [""; 0]);
        assert_eq!(
            file.errors,
            [(1, LineError::Algorithm), (2, LineError::RepeatedUser), (3, LineError::Syntax)]
        );
    }
}
