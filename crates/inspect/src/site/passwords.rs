//! The passwords of a site and of its paths.
//!
//! A SecurityPolicy says in an annotation which path it is the password of. That of `/` is the site's policy. That of another
//! path is one of `path_policies`.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::access::{self, BASIC_AUTH};
use super::fields::{Fields, annotation};
use super::manifest::{Manifest, ObjectId, SECRET, SECURITY_POLICY};
use super::path_policies::keeping_paths_protected;
use super::scope::Scope;
use super::settings::SitePath;
use super::users;

pub(super) const PATH_ANNOTATION: &str = "portcullis.dev/password-path";

pub(super) fn path_of(policy: &Manifest) -> Option<SitePath> {
    let path: SitePath = policy.value.text(&annotation(PATH_ANNOTATION))?.parse().ok()?;
    policy.value.has(BASIC_AUTH).then(|| path.to_lowercase())
}

/// The policies of the site's passwords, with their paths.
pub(super) fn policies(site: &Scope<'_>) -> Vec<(SitePath, Manifest)> {
    let all = site.gateway_policies(SECURITY_POLICY).into_iter().chain(site.route_policies(SECURITY_POLICY));
    all.filter_map(|policy| Some((path_of(&policy)?, policy))).collect()
}

pub(super) fn users_secret(policy: &Manifest) -> ObjectId {
    policy.id.resolve(policy.value.at(BASIC_AUTH).at("/users"), SECRET)
}

fn policy_for(site: &Scope<'_>, path: &SitePath) -> Option<Manifest> {
    policies(site).into_iter().find(|(own, _)| own == path).map(|(_, policy)| policy)
}

/// Adds the users of an htpasswd file to the password of a path in lower case.
pub(super) fn set(site: &mut Scope<'_>, path: &SitePath, htpasswd: &str) -> Result<(), FatalError> {
    let site_policies = site.gateway_policies(SECURITY_POLICY);
    if let Some(policy) = site_policies.iter().find(|it| it.value.has(BASIC_AUTH) && path_of(it).is_none()) {
        return Err(access::handwritten(policy, "a password"));
    }
    if let Some(policy) = policy_for(site, path) {
        users::add(site, &users_secret(&policy), htpasswd)?;
        return if path.is_root() { Ok(()) } else { keeping_paths_protected(site, |_, _| Ok(())) };
    }
    let name = site.folder.free_name(&[SECRET], &format!("{}-users{path}", site.id.name));
    users::add(site, &site.id.sibling(SECRET, &name), htpasswd)?;
    let basic_auth = json!({"users": {"name": name}});
    if path.is_root() {
        return set_on_site(site, basic_auth);
    }
    keeping_paths_protected(site, |_, settings| {
        settings
            .passwords
            .insert(path.clone(), json!({"mergeType": "StrategicMerge", "basicAuth": basic_auth}));
        Ok(())
    })
}

fn set_on_site(site: &mut Scope<'_>, basic_auth: Value) -> Result<(), FatalError> {
    let id = access::site_policy(site)?;
    if let Some(policy) = site.folder.get(&id) {
        refuse_plaintext_prompt(site, policy)?;
    }
    site.update(&id, |policy| {
        policy.set(&annotation(PATH_ANNOTATION), "/".into());
        policy.set(BASIC_AUTH, basic_auth);
    })?;
    access::extend_to_routes(site, &id, "basicAuth")
}

/// A policy's filters run before a redirect, so browsers would send the password over HTTP.
fn refuse_plaintext_prompt(site: &Scope<'_>, policy: &Manifest) -> Result<(), FatalError> {
    let is_redirect = |listener: &&Value| {
        listener.text("/protocol") == Some("HTTP") && !site.serving_listeners().any(|it| it == *listener)
    };
    let is_target =
        |listener: &Value| policy.targets().any(|(_, it)| it.is_none() || it == listener.text("/name"));
    if site.listeners().iter().filter(is_redirect).any(is_target) {
        return Err(policy
            .obstacle("covers the redirect to HTTPS, where a password would be sent in plaintext")
            .hint("target only the HTTPS listeners, with `sectionName`"));
    }
    Ok(())
}

pub(super) fn unset(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    let Some(policy) = policy_for(site, path) else { return report_absent(site, path) };
    if path.is_root() {
        return access::unset_fields(site, &policy.id, &[BASIC_AUTH, &annotation(PATH_ANNOTATION)]);
    }
    keeping_paths_protected(site, |_, settings| {
        settings.passwords.remove(path);
        Ok(())
    })
}

pub(super) fn remove_user(site: &mut Scope<'_>, path: &SitePath, user: &str) -> Result<(), FatalError> {
    let Some(policy) = policy_for(site, path) else { return report_absent(site, path) };
    let secret = users_secret(&policy);
    let names = users::names(site.folder, &secret);
    if !names.iter().any(|name| name == user) {
        return Err(FatalError::new(format!(
            "the password on {path} has no user {user}; nothing was written"
        ))
        .hint(format!("its users are {}", names.join(", "))));
    }
    if names.iter().all(|name| name == user) {
        let command = site.command("unset", &format!("--password {path}"));
        return Err(FatalError::new(format!("{user} is the last user of {path}; nothing was written"))
            .hint(format!("to open it to everybody: {command}")));
    }
    users::remove(site.folder, &secret, user)
}

/// It is an error if the user may have meant another password, which stays.
fn report_absent(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    if let Some((other, _)) = policies(site).first() {
        let command = site.command("unset", &format!("--password {other}"));
        return Err(FatalError::new(format!("{} has no password on {path}; nothing was written", site.host))
            .hint(format!("it has one on {other}: {command}")));
    }
    let mut all =
        site.gateway_policies(SECURITY_POLICY).into_iter().chain(site.route_policies(SECURITY_POLICY));
    if let Some(policy) = all.find(|policy| policy.value.has(BASIC_AUTH)) {
        return Err(access::handwritten(&policy, "a password"));
    }
    site.note_absent("password");
    Ok(())
}
