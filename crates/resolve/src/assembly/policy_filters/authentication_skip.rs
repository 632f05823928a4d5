//! The annotation `portcullis.dev/skip-authentication` of a SecurityPolicy, which lets all clients, or those of some
//! networks, pass without the policy's authentication. With a mistake in the annotation, nobody skips anything.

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
    /// Why the annotation skips nothing, as a warning for the stack's most specific policy.
    pub(super) warning: Option<Finding>,
}

/// Why an annotation skips nothing.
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
            // Only the policy that has the annotation is warned that it is useless.
            return if is_inherited { Ok(None) } else { Err(SkipError::NoAuthentication) };
        }

        // A rule that a request is moved to trusts that the request has passed the filters of the first rule.
        if recomputes_route(&merged) {
            return Err(SkipError::RecomputesRoute);
        }
        Ok(Some(AuthenticationSkip::new(clients, kinds)))
    }

    /// The clients in the annotation of the parent policy. A mistake there gives `None`: the parent has the warning.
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

/// The kinds of authentication that a parent's annotation lets clients skip: those of which the merging `policy` sets no
/// field itself.
fn inherited_kinds(view: &View<'_>, policy: &ObjectKey, merged: &SecurityPolicySpec) -> FilterKinds {
    let Some(Object::SecurityPolicy(policy)) = view.object(policy) else { return FilterKinds::NONE };
    let mut unskippable = authentication_kinds(&policy.spec);

    // The policy's own login lets any request with a token pass, and relies on `jwt` to verify it.
    let passes_tokens = merged.oidc.as_ref().is_some_and(|oidc| oidc.pass_through_auth_header == Some(true));
    if unskippable.contains(FilterKind::Oidc) && passes_tokens {
        unskippable = unskippable.with(FilterKind::Jwt);
    }
    authentication_kinds(merged).iter().filter(|kind| !unskippable.contains(*kind)).collect()
}

/// Whether any authentication of the policy has requests matched against the rules again.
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
