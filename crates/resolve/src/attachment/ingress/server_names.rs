//! The names under which the rules of a host are served, each with what other namespaces leave to it there.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::ingress::{Annotation, Ingress};
use portcullis_model::{HostPattern, HostTls};

use super::host_claims::is_shared;
use super::host_users::{HostUsers, UsersOf};
use super::hosts::{Alias, Host};
use super::reader::{AnnotationReader, nginx_field};
use crate::base::causes::INGRESS_HOST_NOT_OWNED;

/// How the rules of a namespace rank against those of others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sharing {
    /// By their own precedence: no other namespace uses the name, or the class shares hosts.
    Unrestricted,
    /// Catch-alls give way.
    Shared,
    /// All give way: it is an alias and another namespace comes first there, or it is a guess at an invalid host.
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
    /// For `from-to-www-redirect`.
    pub(super) www: Option<ServerName>,
}

/// `None` for a class that shares hosts.
fn users(reader: &AnnotationReader<'_>, name: &Arc<str>) -> Option<Arc<HostUsers>> {
    let query = || UsersOf { gateway: reader.class.gateway.clone(), name: Arc::clone(name) };
    (!is_shared(reader, &HostPattern::parse(name))).then(|| reader.validator.view.get(&query()))
}

/// The namespace whose `auth-tls-secret` keeps that of the host from being used.
pub(super) fn client_auth_rival(reader: &AnnotationReader<'_>, host: &Host) -> Option<Arc<str>> {
    let own = host.shared.protections.client_auth.as_ref()?;
    let (namespace, first) = users(reader, &host.name)?.client_auth.clone()?;
    (first.validation != own.validation).then_some(namespace)
}

impl ServerNames {
    /// Also warns of a contested certificate or alias.
    pub(super) fn of(reader: &mut AnnotationReader<'_>, host: &Host, has_catch_all: bool) -> ServerNames {
        let wanted = HostTls {
            certificate: host.shared.certificate.clone(),
            clients: host.shared.protections.client_auth.as_ref().map(|auth| Arc::clone(&auth.validation)),
        };
        // Most hosts need not know their users.
        let mut own = if has_catch_all || wanted != HostTls::default() {
            server_name(reader, &host.name, &wanted)
        } else {
            unrestricted(&host.name, &wanted)
        };
        if !has_catch_all {
            own.sharing = Sharing::Unrestricted;
        }
        if is_guessed(reader, host) {
            own.sharing = Sharing::Yielding;
        }
        let aliases =
            host.shared.aliases.iter().map(|one| alias(reader, one, &wanted, own.sharing)).collect();
        let www = host.shared.www_alias.as_ref();
        let www = www.map(|name| server_name(reader, name, &HostTls { clients: None, ..wanted }));
        ServerNames { host: own, aliases, www }
    }
}

/// Whether the host is written as something else, such as a URL, outside the Gateway's namespace.
fn is_guessed(reader: &AnnotationReader<'_>, host: &Host) -> bool {
    let Ingress { rules, problems, .. } = reader.ingress;
    let has_problem = |index: usize| {
        problems
            .iter()
            .any(|problem| problem.path == FieldPath::of("spec").field("rules").index(index).field("host"))
    };
    let mut of_host = rules.iter().enumerate().filter(|(_, rule)| rule.host == host.name);
    reader.key.namespace != reader.class.gateway.namespace && of_host.any(|(index, _)| has_problem(index))
}

fn unrestricted(name: &str, wanted: &HostTls) -> ServerName {
    ServerName { pattern: HostPattern::parse(name), sharing: Sharing::Unrestricted, tls: wanted.clone() }
}

fn server_name(reader: &mut AnnotationReader<'_>, name: &Arc<str>, wanted: &HostTls) -> ServerName {
    let mut served = unrestricted(name, wanted);
    let namespace = &reader.key.namespace;
    let Some(users) = users(reader, name).filter(|users| users.namespaces.other_than(namespace).is_some())
    else {
        return served;
    };
    served.sharing = Sharing::Shared;
    if let Some((_, first)) = &users.client_auth {
        served.tls.clients.take_if(|own| *own != first.validation);
    }
    let rival = users.certificate_owner.as_ref().filter(|owner| *owner != namespace);
    let problem = match (rival, users.with_tls_routes.other_than(namespace)) {
        (Some(owner), _) => {
            served.tls.certificate = None;
            format!("the certificate is not used for {name}, because namespace {owner} comes first there")
        }
        (None, Some(other)) => {
            format!(
                "the certificate replaces the listener's for the routes that namespace {other} has on {name}"
            )
        }
        (None, None) => return served,
    };
    if wanted.certificate.is_some() && reader.ingress.tls.iter().any(|entry| entry.secret_name.is_some()) {
        reader.validator.report(&INGRESS_HOST_NOT_OWNED, &FieldPath::of("spec").field("tls"), problem);
    }
    served
}

/// The namespaces of the host meet on an alias of the Gateway's namespace too, so it is shared if the host is.
fn alias(reader: &mut AnnotationReader<'_>, alias: &Alias, wanted: &HostTls, of_host: Sharing) -> ServerName {
    let mut served = server_name(reader, &alias.name, wanted);
    served.sharing = served.sharing.max(of_host);
    let is_guest = alias.namespace != reader.class.gateway.namespace;
    let users = users(reader, &alias.name).filter(|_| is_guest);
    if let Some(first) = users.as_ref().and_then(|users| users.ahead_of_alias(&alias.namespace)) {
        served.sharing = Sharing::Yielding;
        if reader.ingress.has(Annotation::ServerAlias) {
            let problem =
                format_args!("on {}, it gets only what no path of namespace {first} matches", alias.name);
            reader.validator.report(&INGRESS_HOST_NOT_OWNED, &nginx_field(Annotation::ServerAlias), problem);
        }
    }
    served
}
