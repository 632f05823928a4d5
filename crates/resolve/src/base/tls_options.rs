//! Parses a listener's `tls.options` and a BackendTLSPolicy's `options`: TLS versions, cipher suites, curves,
//! signature schemes, ALPN and ACME.

mod acme;
mod names;
pub(crate) mod of_backend;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use portcullis_api::spelling::nearest_within;
use portcullis_model::{Alpn, CipherSuite, NamedTlsValue, TlsOptions, TlsVersion, is_alpn_protocol};

use crate::base::engine::Capabilities;
use crate::base::protocol::Protocol;
use names::{OptionValue, version};

pub(crate) use acme::{AcmeOptions, DNS_PORT, DnsOptions, ProviderKind, Validation};

/// The prefixes of the options that we read. They are equivalent: the second lets manifests written for Airlock
/// Microgateway work unchanged.
const PREFIXES: [&str; 2] = ["portcullis.dev/", "microgateway.airlock.com/"];

/// Parsed TLS options.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Options {
    pub(crate) options: TlsOptions,
    /// The ALPN list of a TLS listener, if it names a protocol other than HTTP. `options.alpn` can hold only versions of
    /// HTTP, and is then empty.
    pub(crate) any_alpn: Option<Vec<Arc<str>>>,
    /// Set if the listener asks for an automatic certificate.
    pub(crate) acme: Option<AcmeOptions>,
    /// Valid values that the engine does not support. They are ignored.
    pub(crate) dropped: Vec<IgnoredValue>,
    /// Keys of other implementations. They are ignored.
    pub(crate) other_vendor_keys: Vec<Arc<str>>,
}

/// An ignored value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IgnoredValue {
    /// The key as written.
    pub(crate) key: Arc<str>,
    pub(crate) value: Arc<str>,
}

impl fmt::Display for IgnoredValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.key, self.value)
    }
}

/// An invalid option.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key}: {why}")]
pub(crate) struct OptionError {
    /// The key as written.
    pub(crate) key: Arc<str>,
    /// What is wrong, with the value.
    pub(crate) why: String,
}

/// Reads the options of a listener.
///
/// Keys under `portcullis.dev/` and `microgateway.airlock.com/` are ours. Keys without a prefix are reserved for
/// the Gateway API (`ListenerTLSConfig.options`), and others belong to other implementations. All errors are
/// reported.
pub(crate) fn parse(
    raw: &BTreeMap<Arc<str>, Arc<str>>,
    protocol: Protocol,
    engine: &Capabilities,
) -> Result<Options, Vec<OptionError>> {
    read(raw, &names::OPTIONS, TlsOptions::default(), protocol, engine)
}

/// Reads the options of a BackendTLSPolicy. It has the same keys as a listener, but none for ACME, and none for ALPN,
/// which the route determines.
pub(crate) fn parse_for_backends(
    raw: &BTreeMap<Arc<str>, Arc<str>>,
    engine: &Capabilities,
) -> Result<Options, Vec<OptionError>> {
    read(raw, &names::OPTIONS_FOR_BACKENDS, TlsOptions::for_backends(), Protocol::Https, engine)
}

/// Parses the options whose names are in `allowed_names`. `defaults` supplies the lists, such as the cipher suites, that
/// are not set.
fn read(
    raw: &BTreeMap<Arc<str>, Arc<str>>,
    allowed_names: &[&str],
    defaults: TlsOptions,
    protocol: Protocol,
    engine: &Capabilities,
) -> Result<Options, Vec<OptionError>> {
    let mut parser = Parser { engine, errors: Vec::new(), dropped: Vec::new() };
    let mut known_options = KnownOptions::new();
    let mut other_vendor_keys = Vec::new();
    for (key, value) in raw {
        match PREFIXES.iter().find_map(|prefix| key.strip_prefix(prefix)) {
            Some(name) if !allowed_names.contains(&name) => {
                parser.error(key, format!("unknown option (value {value:?})"));
            }
            Some(name) => {
                // An option may be set under both prefixes, if the values agree.
                let duplicate = known_options.insert(name, (key, value));
                if let Some((other, earlier)) = duplicate
                    && items(earlier) != items(value)
                {
                    parser.error(key, format!("{value:?} contradicts {earlier:?} of {other}"));
                }
            }
            None if is_misspelt(key) => {
                parser.error(key, format!("the prefix is misspelt (value {value:?})"));
            }
            None if key.contains('/') => other_vendor_keys.push(Arc::clone(key)),
            None => parser.error(key, format!("a key without a prefix is reserved (value {value:?})")),
        }
    }

    let any_alpn = if protocol == Protocol::Tls { take_any_alpn(&mut known_options) } else { None };
    let options = parser.options(&known_options, defaults, protocol);
    let acme = parser.acme(&known_options);
    if parser.errors.is_empty() {
        Ok(Options { options, any_alpn, acme, dropped: parser.dropped, other_vendor_keys })
    } else {
        Err(parser.errors)
    }
}

/// Removes and returns the ALPN list, if it is valid and names a protocol other than HTTP. Any other list is left in
/// `known_options`, where it is parsed and checked like the ALPN list of an HTTPS listener.
fn take_any_alpn(known_options: &mut KnownOptions<'_>) -> Option<Vec<Arc<str>>> {
    let (_, value) = known_options.get(names::ALPN).copied()?;
    let protocols = items(value);
    let is_valid = protocols.iter().all(|name| is_alpn_protocol(name));
    let is_only_http = protocols.iter().all(|name| Alpn::parse(name).is_some());
    if !is_valid || is_only_http {
        return None;
    }
    known_options.remove(names::ALPN);
    Some(protocols.into_iter().map(Arc::from).collect())
}

/// Whether a key sets the minimum TLS version, or is a typo of that key.
pub(crate) fn is_min_version(key: &str) -> bool {
    let name = key.rsplit('/').next().unwrap_or(key);
    nearest_within(4, name, ["minimumVersion"].into_iter()).is_some()
}

/// Whether a key's prefix is a typo of one of ours. Such a key is an error. If it were ignored as another
/// implementation's, a minimum TLS version could silently be lost.
fn is_misspelt(key: &str) -> bool {
    let prefix = key.split_inclusive('/').next().filter(|prefix| prefix.ends_with('/'));
    prefix.is_some_and(|prefix| nearest_within(2, prefix, PREFIXES.into_iter()).is_some())
}

/// The items of a comma-separated value.
fn items(value: &str) -> Vec<&str> {
    value.split(',').map(str::trim).collect()
}

/// Whether `ciphers` lists a CBC suite. TLS 1.0 and 1.1 work only with such a suite, and the default list has none.
fn lists_cbc_suite(known_options: &KnownOptions<'_>) -> bool {
    let listed = known_options.get(names::CIPHERS).map_or_default(|(_, value)| items(value));
    listed.into_iter().filter_map(CipherSuite::parse).any(CipherSuite::is_cbc)
}

/// Parses options, and collects their errors and the values that the engine does not support.
struct Parser<'a> {
    engine: &'a Capabilities,
    errors: Vec<OptionError>,
    dropped: Vec<IgnoredValue>,
}

/// The options that are set, by their name without a prefix. Each has its key as written, and its value.
type KnownOptions<'a> = BTreeMap<&'a str, (&'a Arc<str>, &'a Arc<str>)>;

impl Parser<'_> {
    fn error(&mut self, key: &Arc<str>, why: String) {
        self.errors.push(OptionError { key: Arc::clone(key), why });
    }

    /// Parses the options about the TLS handshake.
    fn options(
        &mut self,
        known_options: &KnownOptions<'_>,
        defaults: TlsOptions,
        protocol: Protocol,
    ) -> TlsOptions {
        let engine = self.engine;
        let (min_version, max_version) = self.versions(known_options, protocol);

        // A TLS listener offers no ALPN by default, because its backends' protocol is unknown.
        let default_alpn = if protocol == Protocol::Tls { Vec::new() } else { defaults.alpn };
        let alpn = self
            .list(known_options, names::ALPN, default_alpn, |alpn| matches!(alpn, Alpn::H2 | Alpn::Http11));
        let cipher_suites = self.list(known_options, names::CIPHERS, defaults.cipher_suites, |suite| {
            engine.cipher_suites.contains(suite)
        });
        let curves =
            self.list(known_options, names::CURVES, defaults.curves, |curve| engine.curves.contains(curve));
        let signature_schemes =
            self.list(known_options, names::SIGNATURES, defaults.signature_schemes, |scheme| {
                engine.signature_schemes.contains(scheme)
            });
        TlsOptions { alpn, min_version, max_version, cipher_suites, curves, signature_schemes }
    }

    /// Parses the comma-separated list in `option`, or returns `default` if that is not set. Valid values that the engine does
    /// not support are left out, and recorded in `dropped`. It is an error if no value remains.
    fn list<T: OptionValue>(
        &mut self,
        known_options: &KnownOptions<'_>,
        option: &str,
        default: Vec<T>,
        is_supported: impl Fn(&T) -> bool,
    ) -> Vec<T> {
        let Some((key, value)) = known_options.get(option).copied() else {
            return default;
        };

        let mut seen = Vec::new();
        let mut values = Vec::new();
        let earlier_errors = self.errors.len();
        for item in items(value) {
            if item.is_empty() {
                self.error(key, format!("an item of {value:?} is empty"));
            } else if seen.contains(&item) {
                self.error(key, format!("{item:?} is repeated"));
            } else if let Some(parsed) = T::parse(item) {
                values.push(parsed);
            } else if T::is_unsupported(item) {
                self.dropped.push(IgnoredValue { key: Arc::clone(key), value: item.into() });
            } else {
                self.error(key, format!("{item:?} is unknown"));
            }
            seen.push(item);
        }

        let dropped = &mut self.dropped;
        values.retain(|value| {
            let kept = is_supported(value);
            if !kept {
                dropped.push(IgnoredValue { key: Arc::clone(key), value: value.as_str().into() });
            }
            kept
        });

        if values.is_empty() && self.errors.len() == earlier_errors {
            self.error(key, format!("none of {value:?} is supported"));
        }
        values
    }

    /// The minimum and maximum TLS version. By default these are 1.2 and 1.3, and the minimum is never above the maximum.
    ///
    /// A version is not available if the engine does not support it, or if it is below TLS 1.2 and `ciphers` lists no CBC
    /// suite. Such a minimum is raised to TLS 1.2 with a warning. Such a maximum is an error.
    fn versions(&mut self, known_options: &KnownOptions<'_>, protocol: Protocol) -> (TlsVersion, TlsVersion) {
        let max = self.version(known_options, names::MAXIMUM).unwrap_or(TlsVersion::V1_3);
        let mut min = self.version(known_options, names::MINIMUM).unwrap_or(max.min(TlsVersion::V1_2));
        let supports_min = self.engine.tls_versions.contains(&min);
        let supports_max = self.engine.tls_versions.contains(&max);
        let lacks_suite = |version| version < TlsVersion::V1_2 && !lists_cbc_suite(known_options);

        if let Some((key, value)) = known_options.get(names::MINIMUM) {
            if min > max {
                self.error(key, format!("{value:?} is above the maximum version"));
            } else if !supports_min || lacks_suite(min) {
                // This is appended to the value in the warning, as in "TLSv1_0 without a CBC suite in ciphers".
                let condition = if supports_min { " without a CBC suite in ciphers" } else { "" };
                self.dropped
                    .push(IgnoredValue { key: Arc::clone(key), value: format!("{value}{condition}").into() });
                min = TlsVersion::V1_2;
            }
        }

        if let Some((key, value)) = known_options.get(names::MAXIMUM) {
            if protocol == Protocol::Http3 && max < TlsVersion::V1_3 {
                self.error(key, format!("{value:?} is below TLSv1_3, which HTTP/3 needs"));
            } else if !supports_max {
                self.error(key, format!("{value:?} is below TLSv1_2, the lowest supported version"));
            } else if lacks_suite(max) {
                self.error(
                    key,
                    format!("{value:?} needs a CBC suite in ciphers, such as ECDHE-RSA-AES128-SHA"),
                );
            }
        }
        (min, max)
    }

    /// The TLS version that an option names. `None` if it is absent, or after reporting that it is invalid.
    fn version(&mut self, known_options: &KnownOptions<'_>, option: &str) -> Option<TlsVersion> {
        let (key, value) = known_options.get(option).copied()?;
        let parsed = version(value.trim());
        if parsed.is_none() {
            self.error(key, format!("{value:?} is not one of TLSv1_0, TLSv1_1, TLSv1_2, TLSv1_3"));
        }
        parsed
    }
}
