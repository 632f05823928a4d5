//! Parses htpasswd files. Errors name a line, and never quote it.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_model::{BasicAuthUser, PasswordHash, SecretText};

/// The bcrypt costs that are accepted. Each step doubles the time that any client can make the proxy spend; 14 takes about a
/// second.
const BCRYPT_COSTS: RangeInclusive<u8> = 4..=14;
/// The characters of a bcrypt salt and digest together.
const BCRYPT_LENGTH: usize = 53;
const SHA1_BYTES: usize = 20;

/// Why a file cannot be used. Lines count from 1.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum HtpasswdError {
    #[error("it is not UTF-8")]
    Encoding,
    #[error("it has no users")]
    Empty,
    #[error("line {0} is not of the form user:hash")]
    Syntax(usize),
    #[error("line {0} repeats a user")]
    RepeatedUser(usize),
    #[error("line {0} has a hash that is neither {{SHA}} (`htpasswd -s`) nor bcrypt (`htpasswd -B`)")]
    Algorithm(usize),
    #[error("line {0} has a malformed hash")]
    Hash(usize),
    #[error("line {0} has a bcrypt cost that is not between {min} and {max}", min = BCRYPT_COSTS.start(), max = BCRYPT_COSTS.end())]
    Cost(usize),
}

/// The users, sorted by name. Blank lines and those that start with `#` are skipped.
pub(super) fn parse(file: &[u8]) -> Result<Vec<BasicAuthUser>, HtpasswdError> {
    let text = std::str::from_utf8(file).map_err(|_| HtpasswdError::Encoding)?;
    let mut users = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let entry = line.split_once(':').filter(|(name, _)| is_valid_name(name));
        let (name, hash) = entry.ok_or(HtpasswdError::Syntax(number))?;
        if users.insert(name, password_hash(hash, number)?).is_some() {
            return Err(HtpasswdError::RepeatedUser(number));
        }
    }
    if users.is_empty() {
        return Err(HtpasswdError::Empty);
    }
    Ok(users.into_iter().map(|(name, hash)| BasicAuthUser { name: SecretText::new(name), hash }).collect())
}

/// A name may become a header's value, which cannot end in a space: `admin ` would reach the backend as `admin`.
fn is_valid_name(name: &str) -> bool {
    !name.is_empty() && !name.ends_with(' ') && !name.contains(char::is_control)
}

fn password_hash(hash: &str, line: usize) -> Result<PasswordHash, HtpasswdError> {
    if let Some(encoded) = hash.strip_prefix("{SHA}") {
        let is_valid = BASE64_STANDARD.decode(encoded).is_ok_and(|digest| digest.len() == SHA1_BYTES);
        return is_valid
            .then(|| PasswordHash::Sha1(SecretText::new(encoded)))
            .ok_or(HtpasswdError::Hash(line));
    }
    let rest = ["$2a$", "$2b$", "$2y$"].into_iter().find_map(|prefix| hash.strip_prefix(prefix));
    let (cost, encoded) = rest.ok_or(HtpasswdError::Algorithm(line))?.split_once('$').unwrap_or_default();
    let is_encoded = encoded.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'/'));
    if cost.len() != 2 || encoded.len() != BCRYPT_LENGTH || !is_encoded {
        return Err(HtpasswdError::Hash(line));
    }
    if !cost.parse().is_ok_and(|cost| BCRYPT_COSTS.contains(&cost)) {
        return Err(HtpasswdError::Cost(line));
    }
    Ok(PasswordHash::Bcrypt(SecretText::new(hash)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHA: &str = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";

    #[test]
    fn users_are_sorted_and_comments_and_line_ends_are_skipped() {
        let bcrypt = format!("$2y$05${}", "a".repeat(BCRYPT_LENGTH));
        let users = parse(format!("# staff\r\nzoe:{SHA}\r\n\n  ann:{bcrypt}").as_bytes()).unwrap();
        let user = |name, hash| BasicAuthUser { name: SecretText::new(name), hash };
        let sha1 = PasswordHash::Sha1(SecretText::new("W6ph5Mm5Pz8GgiULbPgzG37mj9g="));
        assert_eq!(users, [user("ann", PasswordHash::Bcrypt(SecretText::new(&bcrypt))), user("zoe", sha1)]);
    }

    #[test]
    fn one_bad_line_invalidates_the_file() {
        for (line, error) in [
            ("password".to_owned(), HtpasswdError::Syntax(2)),
            (format!(":{SHA}"), HtpasswdError::Syntax(2)),
            (format!("ann :{SHA}"), HtpasswdError::Syntax(2)),
            (format!("ann:{SHA}"), HtpasswdError::RepeatedUser(2)),
            ("bob:password".to_owned(), HtpasswdError::Algorithm(2)),
            ("bob:$apr1$salt$digest".to_owned(), HtpasswdError::Algorithm(2)),
            ("bob:{SHA}YQ==".to_owned(), HtpasswdError::Hash(2)),
            ("bob:$2y$05$short".to_owned(), HtpasswdError::Hash(2)),
            (format!("bob:$2y$15${}", "a".repeat(BCRYPT_LENGTH)), HtpasswdError::Cost(2)),
        ] {
            assert_eq!(parse(format!("ann:{SHA}\n{line}").as_bytes()), Err(error), "{line}");
        }
        assert_eq!(parse(b"# nobody"), Err(HtpasswdError::Empty));
        assert_eq!(parse(b"\xff"), Err(HtpasswdError::Encoding));
    }
}
