//! The annotation `portcullis.dev/skip-authentication` of a SecurityPolicy. A mistake in it skips nothing.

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

/// The most entries of a list. Envoy's configuration repeats the list for each of its filters that a client skips.
const MAX_ENTRIES: usize = 256;

/// Query: what the clients of the rules under a stack of policies skip.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct AuthenticationSkipOf {
    pub(super) stack: PolicyStack,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ResolvedSkip {
    pub(super) skip: Option<AuthenticationSkip>,
    /// The warning for the most specific policy.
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
    fn skip(&self, view: &View<'_>) -> Result<Option<AuthenticationSkip>, SkipError> {
        let own = skip_annotation(view, &self.stack.policy);
        let clients = match own {
            Some(own) => Some(parse(own)?),
            // The parent has the warning for its own mistake.
            None => {
                self.stack.merged_into.as_ref().and_then(|parent| parse(skip_annotation(view, parent)?).ok())
            }
        };
        let Some(clients) = clients else { return Ok(None) };
        let Ok(MergedSpec::Security(merged)) = MergedSpec::of(view, &self.stack) else { return Ok(None) };

        let mut kinds = authentication_kinds(&merged);
        if own.is_none() {
            kinds = inherited_kinds(view, &self.stack.policy, &merged);
        } else if kinds.is_empty() {
            return Err(SkipError::NoAuthentication);
        }
        if kinds.is_empty() {
            return Ok(None);
        }

        // A rule that a request is moved to trusts that the request has passed the filters of the first rule.
        if recomputes_route(&merged) {
            return Err(SkipError::RecomputesRoute);
        }
        Ok(Some(AuthenticationSkip::new(clients, kinds)))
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

fn parse(value: &str) -> Result<SkippingClients, SkipError> {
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

/// The kinds that a parent's annotation covers: those of which the merging policy sets no field.
fn inherited_kinds(view: &View<'_>, policy: &ObjectKey, merged: &SecurityPolicySpec) -> FilterKinds {
    let Some(Object::SecurityPolicy(policy)) = view.object(policy) else { return FilterKinds::NONE };
    let mut kept = authentication_kinds(&policy.spec);

    // The policy's own login lets any request with a token pass, and relies on `jwt` to verify it.
    let passes_tokens = merged.oidc.as_ref().is_some_and(|oidc| oidc.pass_through_auth_header == Some(true));
    if kept.contains(FilterKind::Oidc) && passes_tokens {
        kept = kept.with(FilterKind::Jwt);
    }
    authentication_kinds(merged).iter().filter(|kind| !kept.contains(*kind)).collect()
}

fn recomputes_route(spec: &SecurityPolicySpec) -> bool {
    let mut providers = spec.jwt.iter().flat_map(|jwt| &jwt.providers);
    spec.ext_auth.as_ref().is_some_and(|auth| auth.recompute_route == Some(true))
        || providers.any(|provider| provider.recompute_route == Some(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_may_have_256_entries() {
        let list = |length: u16| {
            (0..length).map(|index| format!("2001:db8::{index:x}")).collect::<Vec<_>>().join(",")
        };
        assert!(matches!(parse(&list(256)), Ok(SkippingClients::Networks(it)) if it.as_slice().len() == 256));
        assert_eq!(parse(&list(257)).unwrap_err().to_string(), "it has more than 256 entries");
    }
}
