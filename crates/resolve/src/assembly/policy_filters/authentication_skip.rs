//! The annotation `portcullis.dev/skip-authentication` of a SecurityPolicy. It lets all clients, or those of some
//! networks, pass without the policy's authentication. If the annotation has a mistake, nobody skips anything.
//!
//! A policy may be merged into a parent policy. The two together are a *stack*. If the policy has no annotation of its
//! own, it inherits the parent's, but only for the authentication that comes from the parent.

use std::net::IpAddr;

use ipnet::IpNet;
use portcullis_api::security_policy::{SKIP_AUTHENTICATION_ANNOTATION, SecurityPolicySpec};
use portcullis_api::{FieldPath, Object, ObjectKey};
use portcullis_model::{AuthenticationSkip, FilterKind, FilterKinds, SkippingClients};

use super::MergedSpec;
use crate::attachment::policy_attachment::{PolicyStack, skip_annotation};
use crate::base::causes::{Cause, SKIP_AUTHENTICATION_INVALID, SKIP_AUTHENTICATION_UNUSED};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;

/// The most networks in the annotation. Envoy's configuration repeats the list for each filter that a client skips.
const MAX_ENTRIES: usize = 256;

/// Query: which clients skip which authentication, on the rules under a stack of policies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct AuthenticationSkipOf {
    pub(super) stack: PolicyStack,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ResolvedSkip {
    /// `None` if no client skips anything.
    pub(super) skip: Option<AuthenticationSkip>,
    /// Why the annotation has no effect. The warning goes to the policy itself, and not to a parent that it is merged into.
    pub(super) warning: Option<Finding>,
}

/// Why an annotation skips nothing. In the messages, "it" is the annotation. They follow a colon: see `finding`.
#[derive(Debug, thiserror::Error)]
enum SkipError {
    #[error("it is empty")]
    Empty,
    #[error("{0:?} is neither an address nor a network")]
    Entry(String),
    #[error("it has more than {MAX_ENTRIES} entries")]
    TooLong,
    #[error("the policy has no authentication")]
    NoAuthentication,
    #[error("authentication with recomputeRoute cannot be skipped")]
    RecomputesRoute,
}

impl Query for AuthenticationSkipOf {
    type Value = ResolvedSkip;

    fn compute(&self, view: &View<'_>) -> ResolvedSkip {
        match self.skip(view) {
            Ok(skip) => ResolvedSkip { skip, warning: None },
            Err(error) => ResolvedSkip { skip: None, warning: Some(error.finding()) },
        }
    }
}

impl AuthenticationSkipOf {
    /// The skip that the policy's own annotation asks for, or else its parent's. `None` if there is none.
    fn skip(&self, view: &View<'_>) -> Result<Option<AuthenticationSkip>, SkipError> {
        let own_annotation = skip_annotation(view, &self.stack.policy);
        let clients = match own_annotation {
            Some(annotation) => Some(parse_clients(annotation)?),
            None => self.inherited_clients(view),
        };
        let Some(clients) = clients else { return Ok(None) };

        // If the policies are invalid, their rules respond with 500, so there is nothing to skip.
        let Ok(MergedSpec::Security(merged)) = MergedSpec::for_stack(view, &self.stack) else {
            return Ok(None);
        };

        let is_inherited = own_annotation.is_none();
        let kinds = if is_inherited {
            inherited_kinds(view, &self.stack.policy, &merged)
        } else {
            authentication_kinds(&merged)
        };
        if kinds.is_empty() {
            // There is no authentication to skip. That deserves a warning only if the annotation is this policy's own.
            return if is_inherited { Ok(None) } else { Err(SkipError::NoAuthentication) };
        }

        // With `recomputeRoute`, a request may be matched again and move to another rule. That rule assumes that the
        // request has passed the first rule's authentication, which a skip would make untrue.
        if recomputes_route(&merged) {
            return Err(SkipError::RecomputesRoute);
        }
        Ok(Some(AuthenticationSkip::new(clients, kinds)))
    }

    /// The clients in the annotation of the parent policy. `None` if it has no annotation, or an invalid one. An invalid
    /// annotation is reported on the parent, so it is not an error here.
    fn inherited_clients(&self, view: &View<'_>) -> Option<SkippingClients> {
        let parent = self.stack.merged_into.as_ref()?;
        parse_clients(skip_annotation(view, parent)?).ok()
    }
}

impl SkipError {
    fn finding(&self) -> Finding {
        let (cause, verdict): (&'static Cause, _) = match self {
            SkipError::Empty | SkipError::Entry(_) | SkipError::TooLong => {
                (&SKIP_AUTHENTICATION_INVALID, "is invalid, and skips nothing")
            }
            SkipError::NoAuthentication | SkipError::RecomputesRoute => {
                (&SKIP_AUTHENTICATION_UNUSED, "has no effect")
            }
        };

        let path = FieldPath::of("metadata").field("annotations").key(SKIP_AUTHENTICATION_ANNOTATION);
        let mut finding =
            Finding::new(cause, path, format!("{SKIP_AUTHENTICATION_ANNOTATION} {verdict}: {self}"));
        if matches!(self, SkipError::RecomputesRoute) {
            finding.hint = Some("remove either recomputeRoute or the annotation".into());
        }
        finding
    }
}

/// Parses the annotation's value: `all`, or addresses and networks with commas between them.
fn parse_clients(value: &str) -> Result<SkippingClients, SkipError> {
    match value.trim() {
        "all" => return Ok(SkippingClients::All),
        "" => return Err(SkipError::Empty),
        _ => {}
    }
    if value.split(',').count() > MAX_ENTRIES {
        return Err(SkipError::TooLong);
    }

    let mut networks = Vec::new();
    for entry in value.split(',').map(str::trim) {
        let network = entry.parse::<IpNet>().or_else(|_| entry.parse::<IpAddr>().map(IpNet::from));
        networks.push(network.map_err(|_| SkipError::Entry(entry.to_owned()))?);
    }
    Ok(SkippingClients::Networks(networks.into()))
}

/// The kinds of authentication filters that a policy configures.
fn authentication_kinds(spec: &SecurityPolicySpec) -> FilterKinds {
    let fields = [
        (FilterKind::Auth, spec.ext_auth.is_some()),
        (FilterKind::ApiKeyAuth, spec.api_key_auth.is_some()),
        (FilterKind::BasicAuth, spec.basic_auth.is_some()),
        (FilterKind::Oidc, spec.oidc.is_some()),
        (FilterKind::Jwt, spec.jwt.is_some()),
    ];
    fields.into_iter().filter(|(_, is_set)| *is_set).map(|(kind, _)| kind).collect()
}

/// The kinds of authentication that clients may skip because of the parent's annotation. These are the kinds that come
/// from the parent alone. A parent must not switch off authentication that the child `policy` configures itself.
fn inherited_kinds(view: &View<'_>, policy: &ObjectKey, merged: &SecurityPolicySpec) -> FilterKinds {
    let Some(Object::SecurityPolicy(policy)) = view.object(policy) else { return FilterKinds::NONE };
    let mut unskippable = authentication_kinds(&policy.spec);

    // With `passThroughAuthHeader`, the policy's own OIDC login lets any request with a token pass, and relies on the JWT
    // filter to verify the token. Skipping the JWT filter would thus skip the login too, so it is not allowed.
    let passes_tokens = merged.oidc.as_ref().is_some_and(|oidc| oidc.pass_through_auth_header == Some(true));
    if unskippable.contains(FilterKind::Oidc) && passes_tokens {
        unskippable = unskippable.with(FilterKind::Jwt);
    }
    authentication_kinds(merged).iter().filter(|kind| !unskippable.contains(*kind)).collect()
}

/// Whether `extAuth` or a JWT provider sets `recomputeRoute`, so that requests are matched against the rules again.
fn recomputes_route(spec: &SecurityPolicySpec) -> bool {
    if spec.ext_auth.as_ref().is_some_and(|auth| auth.recompute_route == Some(true)) {
        return true;
    }
    let Some(jwt) = &spec.jwt else { return false };
    jwt.providers.iter().any(|provider| provider.recompute_route == Some(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_may_have_256_entries() {
        let list = |length: u16| {
            (0..length).map(|index| format!("2001:db8::{index:x}")).collect::<Vec<_>>().join(",")
        };
        assert!(
            matches!(parse_clients(&list(256)), Ok(SkippingClients::Networks(it)) if it.as_slice().len() == 256)
        );
        assert_eq!(parse_clients(&list(257)).unwrap_err().to_string(), "it has more than 256 entries");
    }
}
