//! Which upgrades a rule allows.
//!
//! Source: `BackendTrafficPolicy.spec.httpUpgrade`.

use portcullis_model::{FilterKind, Rule, Upgrade};

use super::RequestError;
use crate::error::{ProxyError, Stage};
use crate::reason::Reason;

const FORBIDDEN: RequestError =
    RequestError { status: 403, error: ProxyError::downstream(Stage::Route, Reason::Unsupported) };

/// Checks the value of a request's `Upgrade`. The backend may choose any protocol of that list, so all must be allowed.
#[cold]
pub(super) fn check_upgrade(rule: &Rule, protocols: &[u8]) -> Result<(), RequestError> {
    let is_allowed = match rule.options.as_ref().and_then(|options| options.upgrades.as_ref()) {
        Some(allowed) => protocols.split(|byte| *byte == b',').all(|protocol| {
            allowed.iter().any(|upgrade| match upgrade {
                Upgrade::Protocol(name) => name.as_bytes().eq_ignore_ascii_case(protocol.trim_ascii()),
                Upgrade::Connect { .. } => false,
            })
        }),
        // A tunnel would bypass the request buffer's limit.
        None => !rule.filter_kinds().contains(FilterKind::RequestBuffer),
    };
    if is_allowed { Ok(()) } else { Err(FORBIDDEN) }
}
