//! The options with which a listener asks for an automatic certificate.

use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_store::AcmeChallenge;
use url::Url;

use super::names::{
    ACME_CA_BUNDLE, ACME_CHALLENGE, ACME_DIRECTORY, ACME_DNS_PROVIDER, ACME_DNS_RESOLVERS, ACME_DNS_SECRET,
    ACME_EMAIL, ACME_EXTERNAL_ACCOUNT, ACME_WILDCARD,
};
use super::{KnownOptions, Parser};

/// The longest URL of a CA's directory, in bytes. It is limited because the URL becomes a file name in the state directory.
const MAX_DIRECTORY_BYTES: usize = 255;

pub(crate) const DNS_PORT: u16 = 53;

/// The options that only DNS-01 uses.
const DNS_OPTIONS: [&str; 4] = [ACME_DNS_PROVIDER, ACME_DNS_SECRET, ACME_DNS_RESOLVERS, ACME_WILDCARD];

/// Where and how a listener's certificate is ordered.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AcmeOptions {
    /// The normalized URL of the CA's directory.
    pub(crate) directory: Arc<str>,
    pub(crate) email: Option<Arc<str>>,
    pub(crate) validation: Validation,
    /// The name of a ConfigMap with the CA certificates to trust when connecting to the ACME server.
    pub(crate) ca_bundle: Option<Arc<str>>,
    /// The name of a Secret with the credentials for External Account Binding.
    pub(crate) external_account: Option<Arc<str>>,
}

/// What responds to the CA's challenge.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Validation {
    /// A listener of the Gateway, by HTTP-01 or TLS-ALPN-01.
    Listener(AcmeChallenge),
    /// A DNS provider, by DNS-01.
    Dns(Box<DnsOptions>),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DnsOptions {
    pub(crate) provider: ProviderKind,
    /// The name of a Secret with the provider's credentials.
    pub(crate) secret: Option<Arc<str>>,
    pub(crate) resolvers: Vec<SocketAddr>,
    /// The certificate's name, in place of the listener's hostname.
    pub(crate) wildcard: Option<Arc<str>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProviderKind {
    Cloudflare,
    Rfc2136,
    Program,
}

impl Parser<'_> {
    /// Parses the ACME options. `None` without a directory, which is what turns ACME on, or after reporting an error.
    pub(super) fn acme(&mut self, known_options: &KnownOptions<'_>) -> Option<AcmeOptions> {
        if !known_options.contains_key(ACME_DIRECTORY) {
            let general_options = [ACME_EMAIL, ACME_CHALLENGE, ACME_CA_BUNDLE, ACME_EXTERNAL_ACCOUNT];
            let why = format!("needs {ACME_DIRECTORY}, the URL of the CA");
            self.reject(known_options, &general_options, &why);
            self.reject(known_options, &DNS_OPTIONS, &why);
            return None;
        }

        // The `?` on `directory` comes last, so that errors in the other options are reported too.
        let directory = self.value(known_options, ACME_DIRECTORY, parse_directory);
        let email = self.value(known_options, ACME_EMAIL, parse_email);
        let validation = self.validation(known_options)?;
        Some(AcmeOptions {
            directory: directory?,
            email,
            validation,
            ca_bundle: text(known_options, ACME_CA_BUNDLE),
            external_account: text(known_options, ACME_EXTERNAL_ACCOUNT),
        })
    }

    /// Parses `acmeChallenge`, whose default is HTTP-01, and the options of DNS-01. `None` if the challenge is DNS-01, and no
    /// valid provider is set.
    fn validation(&mut self, known_options: &KnownOptions<'_>) -> Option<Validation> {
        let is_dns =
            text(known_options, ACME_CHALLENGE).is_some_and(|name| name.eq_ignore_ascii_case("dns-01"));
        if !is_dns {
            self.reject(known_options, &DNS_OPTIONS, &format!("needs {ACME_CHALLENGE}: dns-01"));
            let challenge = self.value(known_options, ACME_CHALLENGE, parse_challenge);
            return Some(Validation::Listener(challenge.unwrap_or(AcmeChallenge::Http01)));
        }

        if !known_options.contains_key(ACME_DNS_PROVIDER) {
            self.reject(known_options, &[ACME_CHALLENGE], &format!("dns-01 needs {ACME_DNS_PROVIDER}"));
        }
        Some(Validation::Dns(Box::new(DnsOptions {
            provider: self.value(known_options, ACME_DNS_PROVIDER, parse_provider)?,
            secret: text(known_options, ACME_DNS_SECRET),
            resolvers: self.value(known_options, ACME_DNS_RESOLVERS, parse_resolvers).unwrap_or_default(),
            wildcard: text(known_options, ACME_WILDCARD),
        })))
    }

    /// Reports an error for each of these options that is set.
    fn reject(&mut self, known_options: &KnownOptions<'_>, options: &[&str], why: &str) {
        for (key, _) in options.iter().filter_map(|option| known_options.get(*option)) {
            self.error(key, why.to_owned());
        }
    }

    /// An option's parsed value. `None` if it is absent or invalid.
    fn value<T>(
        &mut self,
        known_options: &KnownOptions<'_>,
        option: &str,
        parse: fn(&str) -> Result<T, String>,
    ) -> Option<T> {
        let (key, value) = known_options.get(option)?;
        match parse(value.trim()) {
            Ok(parsed) => Some(parsed),
            Err(why) => {
                self.error(key, why);
                None
            }
        }
    }
}

/// Parses the URL of a CA's directory. ACME requires HTTPS (RFC 8555 §6.1). No message quotes the value, which may hold a
/// password.
fn parse_directory(text: &str) -> Result<Arc<str>, String> {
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

/// Accepts one address, without the header fields of a `mailto` URL (RFC 8555 §7.3).
fn parse_email(text: &str) -> Result<Arc<str>, String> {
    match text.split_once('@') {
        Some((local, domain)) if is_address_part(local) && is_address_part(domain) => Ok(text.into()),
        _ => Err(format!("{text:?} is not one email address")),
    }
}

/// Whether a text may stand before or after the `@` of a single email address.
fn is_address_part(part: &str) -> bool {
    !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_graphic() && !b"@,?:<>".contains(&byte))
}

fn parse_challenge(text: &str) -> Result<AcmeChallenge, String> {
    match text.to_ascii_lowercase().as_str() {
        "http-01" => Ok(AcmeChallenge::Http01),
        "tls-alpn-01" => Ok(AcmeChallenge::TlsAlpn01),
        _ => Err(format!("{text:?} is not one of http-01, tls-alpn-01, dns-01")),
    }
}

fn parse_provider(text: &str) -> Result<ProviderKind, String> {
    match text.to_ascii_lowercase().as_str() {
        "cloudflare" => Ok(ProviderKind::Cloudflare),
        "rfc2136" => Ok(ProviderKind::Rfc2136),
        "program" => Ok(ProviderKind::Program),
        _ => Err(format!("{text:?} is not one of cloudflare, rfc2136, program")),
    }
}

fn parse_resolvers(text: &str) -> Result<Vec<SocketAddr>, String> {
    text.split(',').map(str::trim).map(parse_resolver).collect()
}

fn parse_resolver(item: &str) -> Result<SocketAddr, String> {
    if let Ok(address) = item.parse() {
        return Ok(address);
    }
    let ip = item.parse().map_err(|_| format!("{item:?} is not an IP address with an optional port"))?;
    Ok(SocketAddr::new(ip, DNS_PORT))
}

/// An option's value without the white space around it, if it is set.
fn text(known_options: &KnownOptions<'_>, option: &str) -> Option<Arc<str>> {
    known_options.get(option).map(|(_, value)| value.trim().into())
}
