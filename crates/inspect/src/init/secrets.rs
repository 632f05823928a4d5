//! Generates the Secrets that `portcullis secret` prints: passwords, API keys and other credentials that SecurityPolicies
//! and ACME accounts refer to.

mod htpasswd;

use std::path::Path;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use base64::prelude::{BASE64_STANDARD, Engine};
use portcullis_controller_core::FatalError;

use super::manifests;

/// The cost of `htpasswd -B -C 10`. It is affordable because the proxy computes the hash once for each login, and not
/// for each request.
const BCRYPT_COST: u32 = 10;
/// The longest password for bcrypt, which would silently ignore any further bytes.
const MAX_BCRYPT_BYTES: usize = 72;

/// What a Secret holds.
#[derive(Clone, Debug)]
pub enum Credentials {
    /// The passwords of these users, for `basicAuth`. An empty list stands for all users of an htpasswd file.
    Passwords(Vec<String>, PasswordHash),
    /// The keys of these clients, for `apiKeyAuth`.
    ApiKeys(Vec<String>),
    /// The client secret for `oidc`.
    OidcClientSecret,
    /// The HMAC key of an ACME external account with this key ID.
    ExternalAccount(String),
}

/// How passwords are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordHash {
    /// bcrypt, which only the native proxy verifies.
    Bcrypt,
    /// Unsalted SHA-1, the only one that Envoy verifies.
    Sha1,
}

impl Credentials {
    /// A label for each value that the Secret needs, to prompt for it.
    pub fn value_names(&self) -> Vec<String> {
        match self {
            Credentials::Passwords(users, _) => {
                users.iter().map(|user| format!("Password for {user}")).collect()
            }
            Credentials::ApiKeys(clients) => {
                clients.iter().map(|client| format!("API key of {client}")).collect()
            }
            Credentials::OidcClientSecret => vec!["Client secret".to_owned()],
            Credentials::ExternalAccount(_) => vec!["HMAC key".to_owned()],
        }
    }
}

/// The manifest of a Secret with these `credentials`. `values` must have one entry for each of the
/// [names](Credentials::value_names). In place of passwords, `values` may be the lines of an htpasswd file.
///
/// # Errors
/// If a name is invalid or repeated, a value is missing, empty or too long, or an imported hash is of a kind that the
/// proxy cannot verify. No error message contains a value, since values are secret.
pub fn credential_secret(
    name: &str,
    namespace: Option<&str>,
    credentials: &Credentials,
    values: &[String],
) -> Result<String, FatalError> {
    // Passwords are checked in `htpasswd_text` instead, since their values may turn out to be an htpasswd file.
    if !matches!(credentials, Credentials::Passwords(..)) {
        check_values(&credentials.value_names(), values)?;
    }

    // A client secret or an HMAC key has been checked to be exactly one value, so `concat` returns just that value.
    let entry = |key: &str, value: String| (key.to_owned(), value);
    let data: Vec<(String, String)> = match credentials {
        Credentials::Passwords(users, hash) => vec![entry(".htpasswd", htpasswd_text(users, values, *hash)?)],
        Credentials::ApiKeys(clients) => clients.iter().cloned().zip(values.iter().cloned()).collect(),
        Credentials::OidcClientSecret => vec![entry("client-secret", values.concat())],
        Credentials::ExternalAccount(id) => {
            vec![entry("key-id", id.clone()), entry("hmac-key", values.concat())]
        }
    };

    let entries = data.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    validated(manifests::typed_secret(name, namespace, "Opaque", entries))
}

/// Fails unless there is one usable value for each name, and no name is repeated.
fn check_values(names: &[String], values: &[String]) -> Result<(), FatalError> {
    if values.len() != names.len() {
        let plural = if values.len() == 1 { "" } else { "s" };
        let message = format!("the input has {} line{plural}, and should have {}", values.len(), names.len());
        return Err(
            FatalError::usage(message).hint(format!("write one line for each of: {}", names.join("; ")))
        );
    }

    for (index, (name, value)) in names.iter().zip(values).enumerate() {
        if names.iter().take(index).any(|other| other == name) {
            return Err(FatalError::usage(format!("{name}: the name is given twice")));
        } else if value.is_empty() || value.contains(char::is_control) {
            return Err(FatalError::usage(format!("{name}: it is empty, or has a control character")));
        }
    }
    Ok(())
}

/// The text of an htpasswd file, with one of `passwords` for each user.
///
/// If `passwords` are themselves the lines of an htpasswd file, the entries of `users` are imported from it.
pub(crate) fn htpasswd_text(
    users: &[String],
    passwords: &[String],
    hash: PasswordHash,
) -> Result<String, FatalError> {
    if htpasswd::is_file(passwords, users) {
        return htpasswd::import(passwords, users, hash);
    }
    check_values(&Credentials::Passwords(users.to_vec(), hash).value_names(), passwords)?;
    users.iter().zip(passwords).map(|(user, password)| htpasswd_line(user, password, hash)).collect()
}

/// One line of an htpasswd file, with the hash of `password`.
fn htpasswd_line(user: &str, password: &str, hash: PasswordHash) -> Result<String, FatalError> {
    let is_comment = user.starts_with('#');
    let has_outer_space = user.trim() != user;
    let has_forbidden_character = user.contains(|char: char| char == ':' || char.is_control());
    if user.is_empty() || is_comment || has_outer_space || has_forbidden_character {
        return Err(FatalError::usage(format!("{user:?} cannot be a user name")));
    }
    let hash = match hash {
        PasswordHash::Sha1 => format!(
            "{{SHA}}{}",
            BASE64_STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, password.as_bytes()))
        ),
        PasswordHash::Bcrypt if password.len() > MAX_BCRYPT_BYTES => {
            return Err(FatalError::usage(format!(
                "Password for {user}: bcrypt takes at most {MAX_BCRYPT_BYTES} bytes"
            )));
        }
        PasswordHash::Bcrypt => bcrypt::hash(password, BCRYPT_COST)
            .map_err(|error| FatalError::new(format!("cannot hash the password: {error}")))?,
    };
    Ok(format!("{user}:{hash}\n"))
}

/// Returns the manifest if an API server would accept it, and otherwise its first error.
pub(super) fn validated(manifest: String) -> Result<String, FatalError> {
    let loaded = portcullis_files::read(Path::new("-"), manifest.as_bytes());
    match loaded.diagnostics.iter().find(|diagnostic| diagnostic.is_error()) {
        Some(error) => Err(FatalError::usage(format!("{}: {}", error.path, error.message))),
        None => Ok(manifest),
    }
}
