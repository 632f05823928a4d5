//! Changes where the certificate of a site (a Gateway with its routes) comes from: files, a local CA, or ACME.
//!
//! Sites under one domain can *share* a wildcard certificate. Their listeners then refer to the same Secret, or have the
//! same ACME options. A change to a shared certificate applies to all sites that have it.

use jiff::Timestamp;
use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::certificates;
use super::edits::CertificateEdit;
use super::fields::Fields;
use super::folder::{Folder, in_namespace_of};
use super::listener_certificate::{
    AcmeOptions, CHALLENGE, DIRECTORY, DNS_PROVIDER, DNS_RESOLVERS, DNS_SECRET, ListenerCertificate,
    SHARED_PREFIX, WILDCARD, wildcard_for,
};
use super::manifest::{CONFIG_MAP, GATEWAY, Manifest, ObjectId, SECRET};
use super::removal::referents_of;
use super::scope::{LISTENERS, Scope, hosts};
use crate::init::manifests::{self, ACME_CA_COMMENT, ACME_COMMENT, LETS_ENCRYPT};
use crate::init::pem_files::{PemIdentity, read_ca_bundle};
use crate::init::{AcmeSettings, CertificateSource, SiteHost};

fn is_https(listener: &Value) -> bool {
    listener.text("/protocol") == Some("HTTPS")
}

/// The certificate of the site's first HTTPS listener. `None` if it has no such listener.
pub(super) fn current(site: &Scope<'_>) -> Option<ListenerCertificate> {
    site.listeners().iter().find(|listener| is_https(listener)).map(ListenerCertificate::read)
}

/// A shared wildcard certificate in `namespace` that `host` can use too.
///
/// `*.example.com` does not cover `example.com` itself. If the wildcard comes from ACME, it is returned for that name
/// nevertheless, since the same ACME settings can order a certificate for `example.com`.
pub(super) fn shared_for(folder: &Folder, namespace: &str, host: &SiteHost) -> Option<ListenerCertificate> {
    let suitable_wildcards = [wildcard_for(host.as_str()), Some(format!("*.{host}"))];

    for gateway in folder.manifests_of_kind(GATEWAY).filter(|gateway| gateway.id.namespace == namespace) {
        for listener in gateway.value.items(LISTENERS) {
            let certificate = ListenerCertificate::read(listener);
            if !certificate.is_shared() {
                continue;
            }

            let suits_host = if let Some(reference) = certificate.only_secret() {
                let secret = folder.get(&gateway.id.resolve(reference, SECRET));
                secret.and_then(certificates::identity).is_some_and(|identity| identity.covers(host))
            } else {
                let wildcard = certificate.acme_options().remove(WILDCARD);
                suitable_wildcards.contains(&wildcard)
            };
            if suits_host {
                return Some(certificate);
            }
        }
    }
    None
}

/// The hostnames of the listeners that `is_selected` accepts. Wildcards are left out, as they do not parse as a
/// `SiteHost`.
fn hostnames(listeners: &[Value], is_selected: impl Fn(&Value) -> bool) -> Vec<SiteHost> {
    let selected = listeners.iter().filter(|listener| is_selected(listener));
    selected.filter_map(|listener| listener.text("/hostname")?.parse().ok()).collect()
}

/// Gives all HTTPS listeners of the site the certificate that `edit` describes.
pub(super) fn set(site: &mut Scope<'_>, edit: &CertificateEdit) -> Result<(), FatalError> {
    let host: SiteHost = site.host.parse().map_err(FatalError::usage)?;
    let Some(mut old) = current(site) else {
        return Err(site.gateway().obstacle("has no HTTPS listener").hint("add one to that file first"));
    };
    // `old` is the certificate that the edit starts from. If the site joins an existing shared wildcard, that is the
    // wildcard, and not the site's own certificate.
    if edit.is_wildcard
        && let Some(shared) = shared_for(site.folder, &site.id.namespace, &host)
    {
        old = shared;
    }
    let names = hostnames(site.listeners(), is_https);

    // If the edit names no source, a shared wildcard is kept as it is, and any other certificate now comes from ACME.
    let new = match &edit.source {
        None if old.is_shared() => old.clone(),
        None => with_acme(site, old.acme_options(), &AcmeSettings::default(), edit)?,
        Some(CertificateSource::Acme(settings)) => with_acme(site, old.acme_options(), settings, edit)?,
        Some(CertificateSource::Files(files)) => {
            site.notes.push(format!("the certificate is now that in {}", files.certificate.display()));
            with_secret(site, &old, &files.read_for(names.iter(), Timestamp::now())?, edit)?
        }
        Some(CertificateSource::LocalCa) => {
            site.notes.push("the certificate is now a new one from a local CA".to_owned());
            let directory = site.gateway().directory().to_owned();
            let identity = certificates::issue_locally(site, &Vec::from_iter(&names), &directory)?;
            with_secret(site, &old, &identity, edit)?
        }
    };
    check_covers_names(site, &new, &names)?;

    if old.is_shared() && new.is_shared() && edit.source.is_some() {
        update_other_sites(site, &old, &new)?;
    }
    let gateway = site.gateway().clone();
    write(site.folder, &gateway, &new, is_https)
}

/// Fails unless `new` can give each of `names` a certificate. Let's Encrypt must be able to issue for the name, or the
/// certificate in the Secret must cover it.
fn check_covers_names(
    site: &Scope<'_>,
    new: &ListenerCertificate,
    names: &[SiteHost],
) -> Result<(), FatalError> {
    let is_lets_encrypt = new.acme_options().get(DIRECTORY).is_some_and(|url| url == LETS_ENCRYPT);
    if is_lets_encrypt && let Some(host) = names.iter().find(|host| !host.is_public()) {
        return Err(FatalError::usage(format!("Let's Encrypt issues no certificate for {host}"))
            .hint("name a private CA with --acme-directory"));
    }

    // Anything other than a single Secret in the folder cannot be checked here.
    let Some(reference) = new.only_secret() else { return Ok(()) };
    let Some(secret) = site.folder.get(&site.id.resolve(reference, SECRET)) else { return Ok(()) };
    let identity = certificates::identity(secret);
    for host in names {
        if !identity.as_ref().is_some_and(|identity| identity.covers(host)) {
            return Err(secret
                .obstacle(format!("has no certificate for {host}"))
                .hint("give the site one for all its names, with --cert and --key, --acme or --local-ca"));
        }
    }
    Ok(())
}

/// Replaces the shared certificate `old` with `new` in the other sites of the namespace, and notes which they are.
fn update_other_sites(
    site: &mut Scope<'_>,
    old: &ListenerCertificate,
    new: &ListenerCertificate,
) -> Result<(), FatalError> {
    let has_old = |listener: &Value| ListenerCertificate::read(listener) == *old;
    let mut others: Vec<Manifest> = Vec::new();
    for gateway in site.folder.manifests_of_kind(GATEWAY) {
        let is_other_site = gateway.id != site.id && gateway.id.namespace == site.id.namespace;
        if is_other_site && gateway.value.items(LISTENERS).iter().any(has_old) {
            others.push(gateway.clone());
        }
    }

    for gateway in &others {
        check_covers_names(site, new, &hostnames(gateway.value.items(LISTENERS), has_old))?;
        write(site.folder, gateway, new, has_old)?;
    }
    if !others.is_empty() {
        let names: Vec<&str> = others.iter().filter_map(|gateway| hosts(gateway).first().copied()).collect();
        site.notes.push(format!("the certificate is shared, so this applies to {} too", names.join(", ")));
    }
    Ok(())
}

/// Gives the certificate `new` to the listeners of `gateway` that `is_selected` accepts.
fn write(
    folder: &mut Folder,
    gateway: &Manifest,
    new: &ListenerCertificate,
    is_selected: impl Fn(&Value) -> bool,
) -> Result<(), FatalError> {
    folder.update(&gateway.id, |gateway| {
        let Some(Value::Array(listeners)) = gateway.pointer_mut(LISTENERS) else { return };
        for listener in listeners.iter_mut().filter(|listener| is_selected(listener)) {
            new.write(listener);
        }
    })?;

    // `init` writes a comment above the ACME options. Remove it once no listener in the file uses ACME any more.
    if folder.open(&gateway.file)?.text().contains(DIRECTORY) {
        return Ok(());
    }
    folder.replace_comment(&gateway.file, ACME_COMMENT, "")
}

/// Replaces the site's shared wildcard with a certificate of its own, ordered with the same ACME settings.
///
/// Fails if the wildcard is in a Secret, since there are then no ACME settings to order with.
pub(super) fn leave_wildcard(site: &mut Scope<'_>) -> Result<(), FatalError> {
    let Some(shared) = current(site).filter(ListenerCertificate::is_shared) else {
        site.note_absent("shared wildcard certificate");
        return Ok(());
    };

    let mut options = shared.acme_options();
    if options.remove(WILDCARD).is_none() {
        return Err(FatalError::usage(format!("{} needs another certificate", site.host))
            .hint("give it one with `site set` and --acme, --cert or --local-ca"));
    }

    let gateway = site.gateway().clone();
    write(site.folder, &gateway, &ListenerCertificate::Acme(options), is_https)
}

/// The wildcard name that covers the site's host. Fails if there is none.
fn required_wildcard(site: &Scope<'_>) -> Result<String, FatalError> {
    wildcard_for(&site.host).ok_or_else(|| {
        FatalError::usage(format!("no wildcard covers {}", site.host))
            .hint(format!("use --wildcard on a site such as app.{}", site.host))
    })
}

/// Stores `identity` in a Secret, and returns the certificate that refers to it.
///
/// The old Secret is updated in place if that affects only the sites that should get the new certificate: either it is
/// shared and stays shared, or it is this site's alone and stays so. Otherwise a new Secret is added.
fn with_secret(
    site: &mut Scope<'_>,
    old: &ListenerCertificate,
    identity: &PemIdentity,
    edit: &CertificateEdit,
) -> Result<ListenerCertificate, FatalError> {
    // The certificate is a wildcard if it also covers an arbitrary other host of the site's domain.
    let other_host =
        wildcard_for(&site.host).and_then(|name| name.replace('*', "any-other-host").parse().ok());
    let is_wildcard = other_host.is_some_and(|host| identity.covers(&host));
    let is_shared = is_wildcard && (edit.is_wildcard || old.is_shared());
    if edit.is_wildcard && !is_shared {
        return Err(FatalError::usage(format!("the certificate is not for {}", required_wildcard(site)?))
            .hint("use a wildcard certificate, or leave out --wildcard"));
    }

    if let Some(id) = old.only_secret().map(|reference| site.id.resolve(reference, SECRET))
        && site.folder.get(&id).is_some()
        && is_shared == old.is_shared()
        && (is_shared || !has_other_referrer(site, &id))
    {
        site.folder.update_secret(&id, &[("tls.crt", &identity.chain), ("tls.key", &identity.key)])?;
        return Ok(old.clone());
    }

    // A shared Secret goes in the root of the folder, because a site's directory is deleted with the site.
    let (preferred_name, directory) = if is_shared {
        (format!("{SHARED_PREFIX}{}", required_wildcard(site)?), site.folder.root.clone())
    } else {
        (format!("{}-certificate", site.id.name), site.gateway().directory().to_owned())
    };
    let name = site.folder.free_name(&[SECRET], &preferred_name);
    let text = manifests::certificate_secret(&name, site.id.explicit_namespace(), identity);
    site.folder.add_secret(&directory, &name, &text)?;
    Ok(ListenerCertificate::Secrets(vec![json!({"name": name})]))
}

/// Whether any object but the site's Gateway refers to `id`.
fn has_other_referrer(site: &Scope<'_>, id: &ObjectId) -> bool {
    site.folder.manifests().any(|object| object.id != site.id && referents_of(object).contains(id))
}

/// The ACME certificate that results when `settings` and `edit` are applied to the listener's old `options`.
fn with_acme(
    site: &mut Scope<'_>,
    mut options: AcmeOptions,
    settings: &AcmeSettings,
    edit: &CertificateEdit,
) -> Result<ListenerCertificate, FatalError> {
    // An explicit challenge is HTTP-01 or TLS-ALPN-01, so the DNS-01 options are dropped. The wildcard is dropped too,
    // because only DNS-01 can obtain one.
    if settings.challenge.is_some() {
        options
            .retain(|name, _| ![DNS_PROVIDER, DNS_SECRET, DNS_RESOLVERS, WILDCARD].contains(&name.as_str()));
    }
    // When the CA changes, drop the CA bundle and the external account, which belong to the old CA.
    if settings.directory.is_some() && settings.directory.as_ref() != options.get(DIRECTORY) {
        options.retain(|name, _| !["acmeCABundle", "acmeExternalAccount"].contains(&name.as_str()));
    }

    let bundle = match &settings.ca_bundle {
        Some(file) => Some(add_ca_bundle(site, &read_ca_bundle(file)?)?),
        None => None,
    };
    for (name, value) in [
        (DIRECTORY, &settings.directory),
        ("acmeEmail", &settings.email),
        (CHALLENGE, &settings.challenge),
        ("acmeCABundle", &bundle),
        (DNS_RESOLVERS, &edit.dns_resolvers),
    ] {
        if let Some(value) = value {
            options.insert(name.to_owned(), value.clone());
        }
    }
    let directory = options.entry(DIRECTORY.to_owned()).or_insert_with(|| LETS_ENCRYPT.to_owned());
    site.notes.push(format!(
        "the gateway orders the certificate from {directory}, and accepts that CA's terms of service"
    ));

    if let Some(provider) = &edit.dns_provider {
        set_dns_provider(site, &mut options, provider, &edit.dns_credentials)?;
    }
    if edit.is_wildcard && !options.contains_key(WILDCARD) {
        let wildcard = required_wildcard(site)?;
        if !options.contains_key(DNS_PROVIDER) {
            return Err(FatalError::usage(format!("no site shares a certificate for {wildcard} yet"))
                .hint("add --acme-dns PROVIDER to order one, or --cert FILE --key FILE"));
        }
        options.insert(WILDCARD.to_owned(), wildcard);
    }
    Ok(ListenerCertificate::Acme(options))
}

/// Turns on DNS-01 with `provider`, and stores its `credentials` if any are given.
///
/// New credentials for the same provider overwrite the existing Secret, so they apply to all sites that use that Secret.
fn set_dns_provider(
    site: &mut Scope<'_>,
    options: &mut AcmeOptions,
    provider: &str,
    credentials: &[(String, String)],
) -> Result<(), FatalError> {
    options.insert(CHALLENGE.to_owned(), "dns-01".to_owned());
    let old_provider = options.insert(DNS_PROVIDER.to_owned(), provider.to_owned());
    if old_provider.as_deref() != Some(provider) {
        options.remove(DNS_SECRET);
    }
    if provider == "program" {
        site.notes.push("start the gateway with --acme-dns-program PROGRAM".to_owned());
    }

    if credentials.is_empty() {
        return Ok(());
    }
    let name =
        options.entry(DNS_SECRET.to_owned()).or_insert_with(|| site.folder.free_name(&[SECRET], "acme-dns"));
    let entries: Vec<(&str, &str)> =
        credentials.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
    let root = site.folder.root.clone();
    site.folder.put_secret(
        &site.id.sibling(SECRET, name),
        &root,
        "The credentials for DNS-01 challenges.",
        &entries,
    )
}

/// Adds a ConfigMap with these CAs, unless the site's namespace already has one with the same CAs. Returns its name.
fn add_ca_bundle(site: &mut Scope<'_>, pem: &str) -> Result<String, FatalError> {
    for existing in site.folder.manifests_of_kind(CONFIG_MAP) {
        if existing.id.namespace == site.id.namespace && existing.value.text("/data/ca.crt") == Some(pem) {
            return Ok(existing.id.name.clone());
        }
    }
    let name = site.folder.free_name(&[CONFIG_MAP], "acme-ca");
    let text = in_namespace_of(&site.id, &manifests::ca_bundle(&name, ACME_CA_COMMENT, pem));
    site.folder.append(&site.folder.root.join("acme-ca.yaml"), &text)?;
    Ok(name)
}
