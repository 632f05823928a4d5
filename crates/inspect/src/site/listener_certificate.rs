//! Reads and writes the part of a listener's `tls` that says where its certificate comes from: Secrets, or ACME.
//!
//! `portcullis site` uses this to change the certificate of a *site* (a Gateway with its routes), and to let several
//! sites share one wildcard certificate.

use std::collections::BTreeMap;

use serde_json::Value;

use super::fields::Fields;

/// The ACME options of a listener's `tls.options`, without the prefix `portcullis.dev/`.
pub(super) const DIRECTORY: &str = "acmeDirectory";
pub(super) const CHALLENGE: &str = "acmeChallenge";
pub(super) const DNS_PROVIDER: &str = "acmeDNSProvider";
pub(super) const DNS_SECRET: &str = "acmeDNSSecret";
pub(super) const DNS_RESOLVERS: &str = "acmeDNSResolvers";
pub(super) const WILDCARD: &str = "acmeWildcard";

/// The prefix of a Secret's name that marks its certificate as shared: every site whose host it covers may use it.
pub(super) const SHARED_PREFIX: &str = "shared-wildcard-";

const REFERENCES: &str = "/tls/certificateRefs";
const OPTIONS: &str = "/tls/options";

/// A listener's ACME options, by their names without a prefix.
pub(super) type AcmeOptions = BTreeMap<String, String>;

/// The source of a listener's certificate.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum ListenerCertificate {
    /// The listener's `certificateRefs`.
    Secrets(Vec<Value>),
    Acme(AcmeOptions),
}

/// The wildcard that covers a host: `*.example.com` for `app.example.com`. `None` for a host such as `example.com`,
/// because no CA issues `*.com`.
pub(super) fn wildcard_for(host: &str) -> Option<String> {
    let (_, parent) = host.split_once('.')?;
    parent.contains('.').then(|| format!("*.{parent}"))
}

/// The name of an ACME option without its prefix. `None` if `key` is another TLS option.
fn acme_name(key: &str) -> Option<&str> {
    key.rsplit('/').next().filter(|name| name.starts_with("acme"))
}

impl ListenerCertificate {
    /// The source that a listener names. ACME options win over `certificateRefs`.
    pub(super) fn read(listener: &Value) -> ListenerCertificate {
        let mut options = AcmeOptions::new();
        if let Value::Object(tls_options) = listener.at(OPTIONS) {
            for (key, value) in tls_options {
                if let (Some(name), Some(value)) = (acme_name(key), value.as_str()) {
                    options.insert(name.to_owned(), value.to_owned());
                }
            }
        }

        if options.is_empty() {
            Self::Secrets(listener.items(REFERENCES).to_vec())
        } else {
            Self::Acme(options)
        }
    }

    /// A copy of the ACME options. Empty for a certificate from Secrets.
    pub(super) fn acme_options(&self) -> AcmeOptions {
        match self {
            Self::Acme(options) => options.clone(),
            Self::Secrets(_) => AcmeOptions::new(),
        }
    }

    /// The reference to the Secret, if the certificate comes from exactly one.
    pub(super) fn only_secret(&self) -> Option<&Value> {
        let Self::Secrets(references) = self else { return None };
        let [only] = references.as_slice() else { return None };
        Some(only)
    }

    /// Whether the certificate is a wildcard that is meant for all sites that it covers.
    pub(super) fn is_shared(&self) -> bool {
        let name = self.only_secret().and_then(|reference| reference.text("/name"));
        self.acme_options().contains_key(WILDCARD) || name.is_some_and(|name| name.starts_with(SHARED_PREFIX))
    }

    /// Makes a listener use this source. Its other TLS options stay.
    pub(super) fn write(&self, listener: &mut Value) {
        let mut acme_options = self.acme_options();
        let covering_wildcard = listener.text("/hostname").and_then(wildcard_for);
        if acme_options.get(WILDCARD) != covering_wildcard.as_ref() {
            // A host that the wildcard does not cover orders a certificate of its own.
            acme_options.remove(WILDCARD);
        }

        let mut tls_options = listener.at(OPTIONS).as_object().cloned().unwrap_or_default();
        tls_options.retain(|key, _| acme_name(key).is_none());
        tls_options.extend(
            acme_options.into_iter().map(|(name, value)| (format!("portcullis.dev/{name}"), value.into())),
        );

        // Null removes the field, so that no empty `options` is left behind.
        listener
            .set_or_remove(OPTIONS, if tls_options.is_empty() { Value::Null } else { tls_options.into() });

        match self {
            Self::Secrets(references) => listener.set(REFERENCES, references.clone().into()),
            Self::Acme(_) => listener.unset(REFERENCES),
        }
    }
}
