//! The names under which the rules of a host are served: the host itself and its aliases. Where other namespaces use a
//! name too, the rules may have to give way to theirs, and the host's TLS settings may not apply.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::ingress::{Annotation, Ingress};
use portcullis_model::{HostPattern, HostTls};

use super::host_aliases::{Alias, HostAliases};
use super::host_claims::is_shared;
use super::host_users::{HostUsers, UsersOf};
use super::hosts::Host;
use super::reader::{AnnotationReader, nginx_field};
use crate::base::causes::INGRESS_HOST_NOT_OWNED;

/// How the rules of a namespace rank against those of other namespaces on the same name. Each variant gives way more than
/// the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sharing {
    /// The rules keep their own precedence: no other namespace uses the name, the class shares hosts, or the host has no
    /// catch-all.
    Unrestricted,
    /// Catch-all rules, which require no particular path, such as `/(.*)`, give way to other namespaces.
    Shared,
    /// All rules give way. The name is an alias on which another namespace takes precedence, or it was guessed from an
    /// invalid `host` value.
    Yielding,
}

pub(super) struct ServerName {
    pub(super) pattern: HostPattern,
    pub(super) sharing: Sharing,
    pub(super) tls: HostTls,
}

pub(super) struct ServerNames {
    pub(super) host: ServerName,
    pub(super) aliases: Vec<ServerName>,
    /// The name that `from-to-www-redirect` redirects from.
    pub(super) www: Option<ServerName>,
}

/// The namespaces that use a name. `None` if they do not matter, because the class shares hosts.
fn users_of(reader: &AnnotationReader<'_>, name: &Arc<str>) -> Option<Arc<HostUsers>> {
    if is_shared(reader, &HostPattern::parse(name)) {
        return None;
    }
    let query = UsersOf { gateway: reader.class.gateway.clone(), name: Arc::clone(name) };
    Some(reader.validator.view.get(&query))
}

/// The namespace that takes precedence on the host with a different `auth-tls-secret`, if any. A handshake can use only one
/// set of CAs, so this Ingress's mTLS cannot be enforced then.
pub(super) fn client_auth_rival(reader: &AnnotationReader<'_>, host: &Host) -> Option<Arc<str>> {
    let wanted = host.shared.protections.client_auth.as_ref()?;
    let (namespace, first_client_auth) = users_of(reader, &host.name)?.client_auth.clone()?;
    (first_client_auth.validation != wanted.validation).then_some(namespace)
}

impl ServerNames {
    /// The names of a host, with warnings about a certificate or alias on which another namespace takes precedence.
    /// `has_catch_all` is whether one of the host's rules is a catch-all (see `Sharing::Shared`).
    pub(super) fn for_host(
        reader: &mut AnnotationReader<'_>,
        host: &Host,
        has_catch_all: bool,
    ) -> ServerNames {
        let wanted = HostTls {
            certificate: host.shared.certificate.clone(),
            clients: host.shared.protections.client_auth.as_ref().map(|auth| Arc::clone(&auth.validation)),
        };

        // A host without a catch-all or TLS settings cannot conflict with another namespace. Skip the lookup of who else uses
        // the name, so that this Ingress is not resolved again whenever that changes.
        let mut host_name = if has_catch_all || wanted != HostTls::default() {
            server_name(reader, &host.name, &wanted)
        } else {
            unrestricted(&host.name, &wanted)
        };
        if !has_catch_all {
            host_name.sharing = Sharing::Unrestricted;
        }
        if is_guessed(reader, host) {
            host_name.sharing = Sharing::Yielding;
        }

        let HostAliases { served, www, .. } = &host.shared.aliases;
        let aliases =
            served.iter().map(|alias| alias_name(reader, alias, &wanted, host_name.sharing)).collect();

        // The `www` name only redirects to the host, and asks clients for no certificate.
        let www = www.as_ref().map(|alias| {
            let www_tls = HostTls { certificate: alias.certificate.clone(), clients: None };
            server_name(reader, &alias.name, &www_tls)
        });
        ServerNames { host: host_name, aliases, www }
    }
}

/// Whether the host was guessed from an invalid `host` value, such as a URL, so that all its rules must give way. Always
/// false in the Gateway's namespace, whose rules keep their precedence even on a guessed host.
fn is_guessed(reader: &AnnotationReader<'_>, host: &Host) -> bool {
    if reader.key.namespace == reader.class.gateway.namespace {
        return false;
    }

    let Ingress { rules, problems, .. } = reader.ingress;
    for (index, rule) in rules.iter().enumerate() {
        let host_field = || FieldPath::of("spec").field("rules").index(index).field("host");
        if rule.host == host.name && problems.iter().any(|problem| problem.path == host_field()) {
            return true;
        }
    }
    false
}

/// A name that no other namespace contests, and that therefore gets the `wanted` TLS settings.
fn unrestricted(name: &str, wanted: &HostTls) -> ServerName {
    ServerName { pattern: HostPattern::parse(name), sharing: Sharing::Unrestricted, tls: wanted.clone() }
}

/// A name with the `wanted` TLS settings, except for those that another namespace overrides. Warns if the certificate is
/// not used, or replaces a certificate that another namespace's routes rely on.
fn server_name(reader: &mut AnnotationReader<'_>, name: &Arc<str>, wanted: &HostTls) -> ServerName {
    let mut result = unrestricted(name, wanted);
    let namespace = &reader.key.namespace;
    let Some(users) = users_of(reader, name) else { return result };
    if users.namespaces.other_than(namespace).is_none() {
        return result;
    }

    result.sharing = Sharing::Shared;

    // A handshake can use only one set of CAs. If the first namespace with mTLS has another set, that one applies.
    if let Some((_, first)) = &users.client_auth
        && result.tls.clients.as_ref().is_some_and(|validation| *validation != first.validation)
    {
        result.tls.clients = None;
    }

    let rival = users.certificate_owner.as_ref().filter(|owner| *owner != namespace);
    let problem = match (rival, users.with_tls_routes.other_than(namespace)) {
        (Some(owner), _) => {
            result.tls.certificate = None;
            format!("the certificate is not used for {name}, because namespace {owner} comes first there")
        }
        (None, Some(other)) => {
            format!(
                "the certificate replaces the listener's for the routes that namespace {other} has on {name}"
            )
        }
        (None, None) => return result,
    };
    if wanted.certificate.is_some() && reader.ingress.tls.iter().any(|entry| entry.secret_name.is_some()) {
        reader.validator.report(&INGRESS_HOST_NOT_OWNED, &FieldPath::of("spec").field("tls"), problem);
    }
    result
}

/// The server name for an alias. Warns if its rules must give way to those of another namespace.
fn alias_name(
    reader: &mut AnnotationReader<'_>,
    alias: &Alias,
    host_tls: &HostTls,
    host_sharing: Sharing,
) -> ServerName {
    let wanted = HostTls { certificate: alias.certificate.clone(), clients: host_tls.clients.clone() };
    let mut result = server_name(reader, &alias.name, &wanted);

    // An alias from the Gateway's namespace serves the paths of all namespaces on the host. So rules must give way on the
    // alias at least as much as they do on the host.
    result.sharing = result.sharing.max(host_sharing);

    let is_tenant = alias.namespace != reader.class.gateway.namespace;
    if let Some(users) = users_of(reader, &alias.name)
        && is_tenant
        && let Some(first) = users.namespace_overriding_alias(&alias.namespace)
    {
        result.sharing = Sharing::Yielding;
        if reader.ingress.has(Annotation::ServerAlias) {
            let problem =
                format_args!("on {}, it gets only what no path of namespace {first} matches", alias.name);
            reader.validator.report(&INGRESS_HOST_NOT_OWNED, &nginx_field(Annotation::ServerAlias), problem);
        }
    }
    result
}
