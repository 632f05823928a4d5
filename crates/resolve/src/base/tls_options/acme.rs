//! The options with which a listener asks for an automatic certificate.

use std::sync::Arc;

use portcullis_store::AcmeChallenge;
use url::Url;

use super::names::{ACME_CA_BUNDLE, ACME_CHALLENGE, ACME_DIRECTORY, ACME_EMAIL, ACME_EXTERNAL_ACCOUNT};
use super::{KnownOptions, Parser};

/// The longest directory URL, in bytes. It becomes a file name.
const MAX_DIRECTORY_BYTES: usize = 255;

/// Where and how a listener's certificate is ordered.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AcmeOptions {
    /// The normalized URL of the CA's directory.
    pub(crate) directory: Arc<str>,
    pub(crate) email: Option<Arc<str>>,
    pub(crate) challenge: AcmeChallenge,
    /// The name of a ConfigMap with the CAs that the directory's server is verified by.
    pub(crate) ca_bundle: Option<Arc<str>>,
    /// The name of a Secret with the credentials for External Account Binding.
    pub(crate) external_account: Option<Arc<str>>,
}

impl Parser<'_> {
    /// `None` without a valid directory, which is what turns ACME on.
    pub(super) fn acme(&mut self, known_options: &KnownOptions<'_>) -> Option<AcmeOptions> {
        if !known_options.contains_key(ACME_DIRECTORY) {
            for option in [ACME_EMAIL, ACME_CHALLENGE, ACME_CA_BUNDLE, ACME_EXTERNAL_ACCOUNT] {
                if let Some((key, _)) = known_options.get(option) {
                    self.error(key, format!("needs {ACME_DIRECTORY}, the URL of the CA"));
                }
            }
            return None;
        }
        let directory = self.value(known_options, ACME_DIRECTORY, directory);
        let email = self.value(known_options, ACME_EMAIL, email);
        let challenge = self.value(known_options, ACME_CHALLENGE, challenge).unwrap_or(AcmeChallenge::Http01);
        let name = |option| known_options.get(option).map(|(_, name)| name.trim().into());
        let (ca_bundle, external_account) = (name(ACME_CA_BUNDLE), name(ACME_EXTERNAL_ACCOUNT));
        Some(AcmeOptions { directory: directory?, email, challenge, ca_bundle, external_account })
    }

    /// An option's parsed value. `None` if it is absent or invalid.
    fn value<T>(
        &mut self,
        known_options: &KnownOptions<'_>,
        option: &str,
        parse: fn(&str) -> Result<T, String>,
    ) -> Option<T> {
        let (key, value) = known_options.get(option)?;
        parse(value.trim()).map_err(|why| self.error(key, why)).ok()
    }
}

/// ACME requires HTTPS (RFC 8555 §6.1). No message quotes the value, which may hold a password.
fn directory(text: &str) -> Result<Arc<str>, String> {
    match Url::parse(text).ok().filter(|url| url.scheme() == "https") {
        None => Err("must be an https URL, such as https://acme-v02.api.letsencrypt.org/directory".into()),
        Some(url) if !url.username().is_empty() || url.password().is_some() => {
            Err("the URL must not have a user name or password".into())
        }
        Some(url) if url.as_str().len() > MAX_DIRECTORY_BYTES => {
            Err(format!("the URL is longer than {MAX_DIRECTORY_BYTES} bytes"))
        }
        Some(url) => Ok(url.as_str().into()),
    }
}

/// One address, without the header fields of a `mailto` URL (RFC 8555 §7.3).
fn email(text: &str) -> Result<Arc<str>, String> {
    let is_part = |part: &str| {
        !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_graphic() && !b"@,?:<>".contains(&byte))
    };
    match text.split_once('@') {
        Some((local, domain)) if is_part(local) && is_part(domain) => Ok(text.into()),
        _ => Err(format!("{text:?} is not one email address")),
    }
}

fn challenge(text: &str) -> Result<AcmeChallenge, String> {
    match text.to_ascii_lowercase().as_str() {
        "http-01" => Ok(AcmeChallenge::Http01),
        "tls-alpn-01" => Ok(AcmeChallenge::TlsAlpn01),
        _ => Err(format!("{text:?} is not one of http-01, tls-alpn-01")),
    }
}
