//! Finds or issues certificates for the hostnames of a site (a Gateway with its routes) in a folder of manifests.
//!
//! A *local CA* is one that `portcullis init` or `portcullis site` generated, and keeps in the folder as `ca.crt` and
//! `ca.key`. An existing local CA is reused where possible, because clients may already trust it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use portcullis_controller_core::FatalError;
use serde_json::{Value, json};
use x509_parser::parse_x509_certificate;

use super::folder::Folder;
use super::manifest::{Manifest, SECRET};
use super::scope::Scope;
use super::users::secret_text;
use crate::init::pem_files::PemIdentity;
use crate::init::{CA_CERTIFICATE_FILE, CA_KEY_FILE, SiteHost, local_ca, manifests};

/// The certificate chain and the key in a TLS Secret. `None` if it lacks either.
pub(super) fn identity(secret: &Manifest) -> Option<PemIdentity> {
    Some(PemIdentity {
        chain: secret_text(&secret.value, "tls.crt")?,
        key: secret_text(&secret.value, "tls.key")?,
    })
}

/// The name of the first certificate's issuer, in DER.
///
/// A local CA is self-signed, so for its own certificate this is the CA's name. No two local CAs have the same name, so
/// comparing names tells which of them signed a certificate.
fn issuer(chain: &str) -> Option<Vec<u8>> {
    let der = pem::parse(chain).ok()?;
    let (_, certificate) = parse_x509_certificate(der.contents()).ok()?;
    Some(certificate.issuer().as_raw().to_vec())
}

/// The name of the issuer of a TLS Secret's certificate, in DER.
fn issuer_of(secret: &Manifest) -> Option<Vec<u8>> {
    issuer(&secret_text(&secret.value, "tls.crt")?)
}

/// The directory of each local CA in the folder, by the CA's name in DER.
fn local_cas(folder: &Folder) -> BTreeMap<Vec<u8>, PathBuf> {
    let mut directories: BTreeSet<PathBuf> =
        folder.manifests().map(|object| object.directory().to_owned()).collect();
    // A CA may be all that is left of a removed site, so directories without manifests count too.
    if let Ok(entries) = fs::read_dir(&folder.root) {
        directories.extend(entries.flatten().map(|entry| entry.path()));
    }

    let mut cas = BTreeMap::new();
    for directory in directories {
        let Some(certificate) = folder.text(&directory.join(CA_CERTIFICATE_FILE)) else { continue };
        if let Some(name) = issuer(&certificate)
            && is_local_ca(&name)
        {
            cas.insert(name, directory);
        }
    }
    cas
}

/// Whether this is the name of a generated CA. A `ca.crt` that the user has put in the folder must not be used or
/// deleted.
fn is_local_ca(name: &[u8]) -> bool {
    String::from_utf8_lossy(name).contains(local_ca::NAME)
}

/// The directories of the local CAs that have signed any certificate of the folder.
pub(super) fn used_cas(folder: &Folder) -> BTreeSet<PathBuf> {
    let mut cas = local_cas(folder);
    folder.manifests_of_kind(SECRET).filter_map(|secret| cas.remove(&issuer_of(secret)?)).collect()
}

/// The `certificateRefs` for a host that is being added to the site.
///
/// These are the site's `existing` ones if they cover the host. Otherwise, if the site's certificate is from a local CA,
/// a Secret with a new certificate is added.
pub(super) fn references_for(
    site: &mut Scope<'_>,
    existing: &[Value],
    host: &SiteHost,
) -> Result<Value, FatalError> {
    let ids = existing.iter().map(|reference| site.id.resolve(reference, SECRET));
    let secrets: Vec<Manifest> = ids.filter_map(|id| site.folder.get(&id).cloned()).collect();
    if secrets.iter().filter_map(identity).any(|identity| identity.covers(host)) {
        return Ok(existing.into());
    }

    let Some(secret) = secrets.first() else {
        return Err(site
            .gateway()
            .obstacle("refers to a certificate that the folder does not have")
            .hint("give the site one, with --cert and --key, --acme or --local-ca"));
    };
    let Some(ca_directory) = issuer_of(secret).and_then(|issuer| local_cas(site.folder).remove(&issuer))
    else {
        return Err(uncovered_host_error(site, secret, host));
    };

    let issued = match issue_from(site.folder, &ca_directory, &[host]) {
        Some(issued) => issued,
        // A local CA may sign only for its own hosts and their subdomains. So a host that is not a subdomain of the
        // site's needs another CA.
        None if !host.as_str().ends_with(&format!(".{}", site.host)) => {
            let directory = site.folder.root.join(host.as_str());
            issue_locally(site, &[host], &directory)?
        }

        // The site's CA should be able to sign for a subdomain. It has failed for another reason, such as a missing key.
        None => return Err(uncovered_host_error(site, secret, host)),
    };

    // The Secret for `www.example.com` of the site `example.com` is named after just `www`.
    let label = host.as_str().strip_suffix(&format!(".{}", site.host)).unwrap_or(host.as_str());
    let name = site.folder.free_name(&[SECRET], &format!("{}-{label}-certificate", site.id.name));
    let text = manifests::certificate_secret(&name, site.id.explicit_namespace(), &issued);
    let directory = site.gateway().directory().to_owned();
    site.folder.add_secret(&directory, &name, &text)?;
    Ok(json!([{"name": name}]))
}

/// The error for a site whose certificate in `secret` does not cover `host`, which is being added.
fn uncovered_host_error(site: &Scope<'_>, secret: &Manifest, host: &SiteHost) -> FatalError {
    secret.obstacle(format!("has no certificate for {host}")).hint(format!(
        "add one for both {} and {host} to this command, with --cert FILE --key FILE",
        site.host
    ))
}

/// Issues a certificate for `hosts` from the local CA in `directory`. `None` if that CA may not sign for them.
fn issue_from(folder: &Folder, directory: &Path, hosts: &[&SiteHost]) -> Option<PemIdentity> {
    let chain = folder.text(&directory.join(CA_CERTIFICATE_FILE))?;
    let key = folder.text(&directory.join(CA_KEY_FILE))?;
    local_ca::issue(&PemIdentity { chain, key }, hosts, Timestamp::now())
}

/// A certificate from a local CA of the folder that may sign for these hosts, or else from a new one in `directory`.
pub(super) fn issue_locally(
    site: &mut Scope<'_>,
    hosts: &[&SiteHost],
    directory: &Path,
) -> Result<PemIdentity, FatalError> {
    if let Some(issued) =
        local_cas(site.folder).values().find_map(|directory| issue_from(site.folder, directory, hosts))
    {
        return Ok(issued);
    }

    let local_ca::LocalCa { ca, leaf } = local_ca::LocalCa::generate(hosts, Timestamp::now())?;
    for (name, text) in [(CA_CERTIFICATE_FILE, &ca.chain), (CA_KEY_FILE, &ca.key)] {
        let file = site.folder.open(&directory.join(name))?;
        if file.original.is_some() {
            let message = format!(
                "{} exists, and cannot sign for {}; nothing was written",
                file.path.display(),
                site.host
            );
            return Err(FatalError::new(message).hint("move it away to get a new CA"));
        }
        file.is_private = name == CA_KEY_FILE;
        file.replace(text);
    }

    site.folder.ignore(directory, &format!("/{CA_KEY_FILE}"))?;
    site.notes.push(format!(
        "clients must trust the new local CA in {}",
        directory.join(CA_CERTIFICATE_FILE).display()
    ));
    Ok(leaf)
}
