//! Detects paths that a backend may normalise to the path of a protected rule. For example, `//admin` matches the
//! rule for `/` instead of the one for `/admin`, but a backend may read it as `/admin`.
//!
//! A rule is *protected* if it restricts which requests reach its backends, for example with authentication or a
//! rate limit. The *variants* of a path are the other paths that a backend may read it as.

use std::sync::Arc;

use portcullis_model::{Rule, TooManyVariants, many_path_variants};

use crate::table::Table;
use crate::{HeaderSource, ListenerTable, Request};

/// Why a request must not be served by the rule that matches it, *the request's rule*. The client gets a 400 response
/// instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AmbiguousPath {
    /// A variant of the path matches a rule with a protection that the request's rule lacks.
    #[error(
        "a backend may read the path as {variant}, which is protected by rule {} of {}", rule.id.index, rule.id.route
    )]
    Protected {
        /// The variant.
        variant: String,
        /// The rule that it matches.
        rule: Arc<Rule>,
    },
    /// The authorization (allow and deny lists, or an external service) of the request's rule may be stricter for a
    /// variant of the path.
    #[error("a backend may read the path as {variant}, which the authorization rules may treat differently")]
    Authorization {
        /// The variant.
        variant: String,
    },
    /// Not all variants can be checked.
    #[error(transparent)]
    TooManyVariants(#[from] TooManyVariants),
}

/// The path that an external authorization service may read from `//host/x`: `/x`. Such a service is sent the path in
/// `X-Forwarded-Uri`. If it parses that header as a URL, it takes `host` for the authority (RFC 3986 §4.2).
///
/// `None` if the path does not start with `//`.
fn without_authority(path: &str) -> Option<&str> {
    let authority_and_path = path.strip_prefix("//")?;
    let path_start = authority_and_path.find('/');
    Some(path_start.and_then(|start| authority_and_path.get(start..)).unwrap_or("/"))
}

impl<T> ListenerTable<T> {
    /// Checks that a request cannot bypass a protected rule through `matched_rule`, the rule that
    /// [`lookup`](Self::lookup) found for it. Costs one comparison on a listener without protected rules.
    ///
    /// # Errors
    /// - One of the [`many_path_variants`] matches a rule with a protection that `matched_rule` lacks.
    /// - The authorization rules of `matched_rule` may deny a variant.
    /// - The path has too many variants to check, and the rules of the host are not all protected alike.
    #[inline]
    pub fn check_path<H: HeaderSource + ?Sized>(
        &self,
        request: &Request<'_, H>,
        matched_rule: &Rule,
    ) -> Result<(), AmbiguousPath> {
        if self.has_protected_rules() { self.check_variants(request, matched_rule) } else { Ok(()) }
    }

    /// The slow path of `check_path`, for a listener that has protected rules.
    #[inline(never)]
    fn check_variants<H: HeaderSource + ?Sized>(
        &self,
        request: &Request<'_, H>,
        matched_rule: &Rule,
    ) -> Result<(), AmbiguousPath> {
        // If the rule sends the path to an external authorization service, that service may allow `//host/x` because
        // it reads `/x`. That is harmless only if the rule denies every request anyway.
        if let Some(variant) = without_authority(request.path)
            && !matched_rule.denies_every_request()
            && matched_rule.backends_authorized_by_path().is_some()
        {
            return Err(AmbiguousPath::Authorization { variant: variant.to_owned() });
        }

        let variants = match many_path_variants(request.path) {
            Ok(variants) => variants,
            // There are too many variants to check. That is harmless if the request is denied anyway, or if every rule
            // that a variant could match is protected like `matched_rule`.
            Err(_)
                if matched_rule.denies_every_request()
                    || self.is_protected_evenly(request.host, matched_rule) =>
            {
                return Ok(());
            }
            Err(too_many) => return Err(too_many.into()),
        };

        for variant in variants {
            let variant_match = self.lookup(&request.with_path(&variant));
            if let Some(variant_match) = variant_match {
                let rule = variant_match.entry().rule();
                if matched_rule.lacks_protection_of(request.path, rule, &variant) {
                    return Err(AmbiguousPath::Protected { variant, rule: Arc::clone(rule) });
                }
            }

            // The request goes to the backend of `matched_rule`, which may read the path as the variant. So that rule's
            // authorization must not be stricter for the variant than for the path as it was sent.
            if matched_rule
                .authorization()
                .is_some_and(|rules| rules.is_stricter_for(&variant, request.path, request.query))
            {
                return Err(AmbiguousPath::Authorization { variant });
            }
        }
        Ok(())
    }

    /// Whether all rules of a host are [protected like](Rule::is_protected_like) `matched_rule`.
    fn is_protected_evenly(&self, host: &str, matched_rule: &Rule) -> bool {
        let http_matches = self.hosts().matching(host).flat_map(|table| table.candidates());
        let grpc_matches = self.calls().matching(host).flat_map(|table| table.candidates());
        http_matches.chain(grpc_matches).all(|candidate| candidate.entry.rule.is_protected_like(matched_rule))
    }
}
