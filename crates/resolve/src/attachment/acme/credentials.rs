//! Reads the credentials that a listener's ACME options refer to from their Secrets.
//!
//! Error messages end up in statuses, so they never quote a Secret's values.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_store::{DnsProvider, ExternalAccount};

use crate::base::tls_options::{DNS_PORT, DnsOptions, ProviderKind};
use crate::base::view::View;

const DEFAULT_TSIG_ALGORITHM: &str = "hmac-sha256";
const TSIG_ALGORITHMS: [&str; 3] = [DEFAULT_TSIG_ALGORITHM, "hmac-sha384", "hmac-sha512"];

/// The entries of a Secret that are text, without the white space around them.
struct SecretEntries {
    key: ObjectKey,
    entries: BTreeMap<String, String>,
}

impl SecretEntries {
    /// Reads the Secret `name` in the namespace of `owner`, the Gateway or ListenerSet that declares the listener. Entries
    /// that are empty or not UTF-8 are left out.
    fn read(view: &View<'_>, owner: &ObjectKey, name: &Arc<str>) -> Result<SecretEntries, String> {
        let key = ObjectKey::new(Kind::Secret, Arc::clone(&owner.namespace), Arc::clone(name));
        let Some(Object::Secret(secret)) = view.object(&key) else {
            return Err(format!("{key} does not exist"));
        };

        let mut entries = BTreeMap::new();
        for (entry_name, value) in &secret.data {
            let Ok(text) = str::from_utf8(value.expose()) else { continue };
            let text = text.trim();
            if !text.is_empty() {
                entries.insert(entry_name.to_string(), text.to_owned());
            }
        }
        Ok(SecretEntries { key, entries })
    }

    fn text(&self, entry: &str) -> Result<&str, String> {
        let text = self.entries.get(entry).map(String::as_str);
        text.ok_or_else(|| format!("{} has no value under the key {entry}", self.key))
    }

    /// Decodes an entry from base64, in either alphabet. The error calls the expected encoding `encoding_name`.
    fn decoded(&self, entry: &str, encoding_name: &str) -> Result<Vec<u8>, String> {
        // Convert standard base64 to the unpadded URL-safe form, so that one decoder accepts both.
        let text = self.text(entry)?.trim_end_matches('=').replace('+', "-").replace('/', "_");
        BASE64_URL_SAFE_NO_PAD.decode(text).map_err(|_| self.invalid(entry, encoding_name))
    }

    /// The error message for an entry whose value does not have the `expected` form.
    fn invalid(&self, entry: &str, expected: &str) -> String {
        format!("the {entry} of {} is not {expected}", self.key)
    }
}

/// Reads the credentials of an external account binding (RFC 8555 §7.3.4) from the Secret `name`.
pub(super) fn external_account(
    view: &View<'_>,
    owner: &ObjectKey,
    name: &Arc<str>,
) -> Result<ExternalAccount, String> {
    let secret = SecretEntries::read(view, owner, name)?;
    let hmac_key = secret.decoded("hmac-key", "base64url")?;
    Ok(ExternalAccount { key_id: secret.text("key-id")?.into(), hmac_key: hmac_key.into() })
}

/// The DNS provider for DNS-01 challenges, with the credentials from its Secret.
///
/// The Secret is optional for the `Program` provider (an external program that edits the DNS records), and required
/// for the others.
pub(super) fn dns_provider(
    view: &View<'_>,
    owner: &ObjectKey,
    options: &DnsOptions,
) -> Result<DnsProvider, String> {
    let secret = options.secret.as_ref().map(|name| SecretEntries::read(view, owner, name)).transpose()?;
    match (options.provider, secret) {
        (ProviderKind::Program, secret) => {
            Ok(DnsProvider::Program(secret.map_or_default(|secret| secret.entries)))
        }

        // The caller prefixes the option's name: "acmeDNSSecret: it must name a Secret ...".
        (_, None) => Err("it must name a Secret with the provider's credentials".to_owned()),
        (ProviderKind::Cloudflare, Some(secret)) => {
            Ok(DnsProvider::Cloudflare(secret.text("api-token")?.to_owned()))
        }
        (ProviderKind::Rfc2136, Some(secret)) => rfc2136_provider(&secret),
    }
}

/// Reads the name server and the TSIG key for dynamic DNS updates (RFC 2136).
fn rfc2136_provider(secret: &SecretEntries) -> Result<DnsProvider, String> {
    let (host, port) =
        host_and_port(secret.text("server")?).ok_or_else(|| secret.invalid("server", "HOST or HOST:PORT"))?;
    let algorithm =
        secret.text("algorithm").unwrap_or(DEFAULT_TSIG_ALGORITHM).trim_end_matches('.').to_ascii_lowercase();
    if !TSIG_ALGORITHMS.contains(&algorithm.as_str()) {
        return Err(secret.invalid("algorithm", &format!("one of {}", TSIG_ALGORITHMS.join(", "))));
    }

    Ok(DnsProvider::Rfc2136 {
        host: host.to_owned(),
        port,
        key_name: secret.text("key-name")?.to_owned(),
        algorithm,
        key: secret.decoded("key", "base64")?,
    })
}

/// Splits `HOST` or `HOST:PORT`. `None` if the port is not a valid number.
fn host_and_port(text: &str) -> Option<(&str, u16)> {
    // The colons of a bare IPv6 address do not introduce a port.
    if text.parse::<IpAddr>().is_ok() {
        return Some((text, DNS_PORT));
    }
    match text.rsplit_once(':') {
        Some((host, port)) => Some((host.trim_matches(['[', ']']), port.parse().ok()?)),
        None => Some((text, DNS_PORT)),
    }
}
