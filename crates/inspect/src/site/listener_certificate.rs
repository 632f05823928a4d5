//! Where the certificate of one listener comes from, as its `tls` says.

use std::collections::BTreeMap;

use serde_json::Value;

use super::fields::Fields;

pub(super) const DIRECTORY: &str = "acmeDirectory";
pub(super) const CHALLENGE: &str = "acmeChallenge";
pub(super) const DNS_PROVIDER: &str = "acmeDNSProvider";
pub(super) const DNS_SECRET: &str = "acmeDNSSecret";
pub(super) const DNS_RESOLVERS: &str = "acmeDNSResolvers";
pub(super) const WILDCARD: &str = "acmeWildcard";

/// What the name of a Secret begins with, if its certificate is for all sites that it covers.
pub(super) const SHARED_PREFIX: &str = "shared-wildcard-";

const REFERENCES: &str = "/tls/certificateRefs";
const OPTIONS: &str = "/tls/options";

/// By their names without a prefix.
pub(super) type AcmeOptions = BTreeMap<String, String>;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum ListenerCertificate {
    Secrets(Vec<Value>),
    Acme(AcmeOptions),
}

/// The wildcard that covers a host. No CA issues one directly below a top-level domain.
pub(super) fn wildcard_for(host: &str) -> Option<String> {
    let (_, parent) = host.split_once('.')?;
    parent.contains('.').then(|| format!("*.{parent}"))
}

fn acme_name(key: &str) -> Option<&str> {
    key.rsplit('/').next().filter(|name| name.starts_with("acme"))
}

impl ListenerCertificate {
    pub(super) fn read(listener: &Value) -> ListenerCertificate {
        let all = listener.at(OPTIONS).as_object().into_iter().flatten();
        let options: AcmeOptions = all
            .filter_map(|(key, value)| Some((acme_name(key)?.to_owned(), value.as_str()?.to_owned())))
            .collect();
        if options.is_empty() {
            Self::Secrets(listener.items(REFERENCES).to_vec())
        } else {
            Self::Acme(options)
        }
    }

    pub(super) fn acme_options(&self) -> AcmeOptions {
        match self {
            Self::Acme(options) => options.clone(),
            Self::Secrets(_) => AcmeOptions::new(),
        }
    }

    pub(super) fn only_secret(&self) -> Option<&Value> {
        let Self::Secrets(references) = self else { return None };
        references.first().filter(|_| references.len() == 1)
    }

    /// Whether it is a wildcard for all sites that it covers.
    pub(super) fn is_shared(&self) -> bool {
        let name = self.only_secret().and_then(|reference| reference.text("/name"));
        self.acme_options().contains_key(WILDCARD) || name.is_some_and(|name| name.starts_with(SHARED_PREFIX))
    }

    /// Gives it to a listener, whose other TLS options stay. A host that an ACME wildcard does not cover orders its own.
    pub(super) fn write(&self, listener: &mut Value) {
        let mut acme = self.acme_options();
        if acme.get(WILDCARD) != listener.text("/hostname").and_then(wildcard_for).as_ref() {
            acme.remove(WILDCARD);
        }
        let mut options = listener.at(OPTIONS).as_object().cloned().unwrap_or_default();
        options.retain(|key, _| acme_name(key).is_none());
        options
            .extend(acme.into_iter().map(|(name, value)| (format!("portcullis.dev/{name}"), value.into())));
        listener.assign(OPTIONS, if options.is_empty() { Value::Null } else { options.into() });
        match self {
            Self::Secrets(references) => listener.set(REFERENCES, references.clone().into()),
            Self::Acme(_) => listener.unset(REFERENCES),
        }
    }
}
