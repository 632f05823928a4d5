//! Changes where a site's certificate comes from. A change to a shared wildcard applies to all sites that have it.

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

/// That of the site's first HTTPS listener.
pub(super) fn current(site: &Scope<'_>) -> Option<ListenerCertificate> {
    site.listeners().iter().find(|listener| is_https(listener)).map(ListenerCertificate::read)
}

/// The shared wildcard that covers a host. Its ACME settings also suit the wildcard's own domain.
pub(super) fn shared_for(folder: &Folder, namespace: &str, host: &SiteHost) -> Option<ListenerCertificate> {
    let names = [wildcard_for(host.as_str()), Some(format!("*.{host}"))];
    folder.manifests_of_kind(GATEWAY).filter(|gateway| gateway.id.namespace == namespace).find_map(
        |gateway| {
            let covers = |certificate: &ListenerCertificate| match certificate.only_secret() {
                Some(reference) => {
                    let secret = folder.get(&gateway.id.resolve(reference, SECRET));
                    secret.and_then(certificates::identity).is_some_and(|identity| identity.covers(host))
                }
                None => names.contains(&certificate.acme_options().remove(WILDCARD)),
            };
            gateway
                .value
                .items(LISTENERS)
                .iter()
                .map(ListenerCertificate::read)
                .filter(ListenerCertificate::is_shared)
                .find(covers)
        },
    )
}

pub(super) fn set(site: &mut Scope<'_>, edit: &CertificateEdit) -> Result<(), FatalError> {
    let host: SiteHost = site.host.parse().map_err(FatalError::usage)?;
    let own = current(site)
        .ok_or_else(|| site.gateway().obstacle("has no HTTPS listener").hint("add one to that file first"))?;
    let old = shared_for(site.folder, &site.id.namespace, &host).filter(|_| edit.is_wildcard).unwrap_or(own);
    let names = site
        .listeners()
        .iter()
        .filter(|listener| is_https(listener))
        .filter_map(|listener| listener.text("/hostname"));
    let names: Vec<SiteHost> = names.filter_map(|name| name.parse().ok()).collect();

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
    check(site, &new, &names)?;

    if old.is_shared() && new.is_shared() && edit.source.is_some() {
        update_other_sites(site, &old, &new)?;
    }
    let gateway = site.gateway().clone();
    write(site.folder, &gateway, &new, is_https)
}

/// Every host must get a certificate that clients accept.
fn check(site: &Scope<'_>, new: &ListenerCertificate, names: &[SiteHost]) -> Result<(), FatalError> {
    let is_lets_encrypt = new.acme_options().get(DIRECTORY).is_some_and(|url| url == LETS_ENCRYPT);
    if let Some(host) = names.iter().find(|host| is_lets_encrypt && !host.is_public()) {
        return Err(FatalError::usage(format!("Let's Encrypt issues no certificate for {host}"))
            .hint("name a private CA with --acme-directory"));
    }
    let Some(secret) = new.only_secret().and_then(|it| site.folder.get(&site.id.resolve(it, SECRET))) else {
        return Ok(());
    };
    let identity = certificates::identity(secret);
    match names.iter().find(|host| identity.as_ref().is_none_or(|identity| !identity.covers(host))) {
        Some(host) => Err(secret
            .obstacle(format!("has no certificate for {host}"))
            .hint("give the site one for all its names, with --cert and --key, --acme or --local-ca")),
        None => Ok(()),
    }
}

fn update_other_sites(
    site: &mut Scope<'_>,
    old: &ListenerCertificate,
    new: &ListenerCertificate,
) -> Result<(), FatalError> {
    let has_old = |listener: &Value| ListenerCertificate::read(listener) == *old;
    let others = site
        .folder
        .manifests_of_kind(GATEWAY)
        .filter(|it| it.id != site.id && it.id.namespace == site.id.namespace);
    let others: Vec<Manifest> =
        others.filter(|it| it.value.items(LISTENERS).iter().any(has_old)).cloned().collect();
    for gateway in &others {
        let names = gateway.value.items(LISTENERS).iter().filter(|listener| has_old(listener));
        let names: Vec<SiteHost> =
            names.filter_map(|listener| listener.text("/hostname")?.parse().ok()).collect();
        check(site, new, &names)?;
        write(site.folder, gateway, new, has_old)?;
    }
    if !others.is_empty() {
        let names: Vec<&str> = others.iter().filter_map(|gateway| hosts(gateway).first().copied()).collect();
        site.notes.push(format!("the certificate is shared, so this applies to {} too", names.join(", ")));
    }
    Ok(())
}

fn write(
    folder: &mut Folder,
    gateway: &Manifest,
    new: &ListenerCertificate,
    is_selected: impl Fn(&Value) -> bool,
) -> Result<(), FatalError> {
    folder.update(&gateway.id, |gateway| {
        let listeners = gateway.pointer_mut(LISTENERS).and_then(Value::as_array_mut).into_iter().flatten();
        for listener in listeners.filter(|listener| is_selected(listener)) {
            new.write(listener);
        }
    })?;

    if folder.open(&gateway.file)?.text().contains(DIRECTORY) {
        return Ok(());
    }
    folder.replace_comment(&gateway.file, ACME_COMMENT, "")
}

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

fn wildcard_of(site: &Scope<'_>) -> Result<String, FatalError> {
    wildcard_for(&site.host).ok_or_else(|| {
        FatalError::usage(format!("no wildcard covers {}", site.host))
            .hint(format!("use --wildcard on a site such as app.{}", site.host))
    })
}

/// Stores a certificate. The old Secret keeps its name, unless that would change who has it.
fn with_secret(
    site: &mut Scope<'_>,
    old: &ListenerCertificate,
    identity: &PemIdentity,
    edit: &CertificateEdit,
) -> Result<ListenerCertificate, FatalError> {
    let sibling = wildcard_for(&site.host).and_then(|name| name.replace('*', "any-other-host").parse().ok());
    let is_shared =
        (edit.is_wildcard || old.is_shared()) && sibling.is_some_and(|host| identity.covers(&host));
    if edit.is_wildcard && !is_shared {
        return Err(FatalError::usage(format!("the certificate is not for {}", wildcard_of(site)?))
            .hint("use a wildcard certificate, or leave out --wildcard"));
    }

    let has_other_user =
        |id: &ObjectId| site.folder.manifests().any(|it| it.id != site.id && referents_of(it).contains(id));
    if let Some(id) = old.only_secret().map(|reference| site.id.resolve(reference, SECRET))
        && site.folder.get(&id).is_some()
        && is_shared == old.is_shared()
        && (is_shared || !has_other_user(&id))
    {
        site.folder.update_secret(&id, &[("tls.crt", &identity.chain), ("tls.key", &identity.key)])?;
        return Ok(old.clone());
    }

    // What sites share must outlive the directory of each.
    let (wanted, directory) = if is_shared {
        (format!("{SHARED_PREFIX}{}", wildcard_of(site)?), site.folder.root.clone())
    } else {
        (format!("{}-certificate", site.id.name), site.gateway().directory().to_owned())
    };
    let name = site.folder.free_name(&[SECRET], &wanted);
    let text = manifests::certificate_secret(&name, site.id.explicit_namespace(), identity);
    site.folder.add_secret(&directory, &name, &text)?;
    Ok(ListenerCertificate::Secrets(vec![json!({"name": name})]))
}

fn with_acme(
    site: &mut Scope<'_>,
    mut options: AcmeOptions,
    settings: &AcmeSettings,
    edit: &CertificateEdit,
) -> Result<ListenerCertificate, FatalError> {
    if settings.challenge.is_some() {
        options
            .retain(|name, _| ![DNS_PROVIDER, DNS_SECRET, DNS_RESOLVERS, WILDCARD].contains(&name.as_str()));
    }
    // These belong to the old CA.
    if settings.directory.is_some() && settings.directory.as_ref() != options.get(DIRECTORY) {
        options.retain(|name, _| !["acmeCABundle", "acmeExternalAccount"].contains(&name.as_str()));
    }
    let bundle =
        settings.ca_bundle.as_deref().map(|file| add_ca_bundle(site, &read_ca_bundle(file)?)).transpose()?;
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
        let wildcard = wildcard_of(site)?;
        if !options.contains_key(DNS_PROVIDER) {
            return Err(FatalError::usage(format!("no site shares a certificate for {wildcard} yet"))
                .hint("add --acme-dns PROVIDER to order one, or --cert FILE --key FILE"));
        }
        options.insert(WILDCARD.to_owned(), wildcard);
    }
    Ok(ListenerCertificate::Acme(options))
}

/// New credentials for the same provider replace the old ones, for all sites that use those.
fn set_dns_provider(
    site: &mut Scope<'_>,
    options: &mut AcmeOptions,
    provider: &str,
    credentials: &[(String, String)],
) -> Result<(), FatalError> {
    options.insert(CHALLENGE.to_owned(), "dns-01".to_owned());
    if options.insert(DNS_PROVIDER.to_owned(), provider.to_owned()).as_deref() != Some(provider) {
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

/// The name of a ConfigMap with these CAs.
fn add_ca_bundle(site: &mut Scope<'_>, pem: &str) -> Result<String, FatalError> {
    let is_equal =
        |it: &&Manifest| it.id.namespace == site.id.namespace && it.value.text("/data/ca.crt") == Some(pem);
    if let Some(known) = site.folder.manifests_of_kind(CONFIG_MAP).find(is_equal) {
        return Ok(known.id.name.clone());
    }
    let name = site.folder.free_name(&[CONFIG_MAP], "acme-ca");
    let text = in_namespace_of(&site.id, &manifests::ca_bundle(&name, ACME_CA_COMMENT, pem));
    site.folder.append(&site.folder.root.join("acme-ca.yaml"), &text)?;
    Ok(name)
}
