//! Works out whether a traced request skips the authentication of its rule.
//!
//! A SecurityPolicy can exempt some clients, such as those on an internal network, from some of its authentication.
//! That exemption is called a *skip*.

use portcullis_model::{AuthenticationSkip, Filter, FilterKind, Rule};
use serde::Serialize;

use super::preparation::Client;

/// The clients that skip a rule's authentication.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SkipView {
    /// The fields of the SecurityPolicy that these clients skip.
    fields: Vec<&'static str>,
    /// `all clients`, or the networks of the clients.
    clients: String,
    /// Whether the request comes from such a client. The explanation's `filters` then lack the skipped ones.
    applies: bool,
}

impl SkipView {
    /// `None` if no client skips the rule's authentication.
    pub(super) fn new(rule: &Rule, client: Client) -> Option<SkipView> {
        let skip = authentication_skip(rule)?;
        Some(SkipView {
            fields: fields(&skip),
            clients: skip.clients().to_string(),
            applies: applies(&skip, client),
        })
    }

    pub(crate) fn text(&self) -> String {
        let verdict = if self.applies { "" } else { ", but not for this request" };
        format!("{} for {}{verdict}", self.fields.join(", "), self.clients)
    }
}

/// A skip in words, such as `skips basicAuth for 10.0.0.0/8`.
pub(crate) fn describe_skip(skip: &AuthenticationSkip) -> String {
    format!("skips {} for {}", fields(skip).join(", "), skip.clients())
}

/// Whether a client skips `filter`. `filter` must be a reference into `rule` and not a copy, because `may_skip`
/// recognizes the policy's filter by its address.
pub(super) fn is_skipped(rule: &Rule, filter: &Filter, client: Client) -> bool {
    rule.may_skip(filter) && authentication_skip(rule).is_some_and(|skip| applies(&skip, client))
}

/// The rule's skip, if it has one. The skip is stored in the rule's serialized `extras`. If those cannot be parsed, the
/// rule responds with 500, so nobody skips anything.
fn authentication_skip(rule: &Rule) -> Option<AuthenticationSkip> {
    rule.parse_extras().ok()?.authentication_skip
}

/// Whether `client` is among the clients that skip authentication.
fn applies(skip: &AuthenticationSkip, client: Client) -> bool {
    match client {
        // A query without an address stands for a client from the internet.
        Client::Unspecified => skip.clients().is_public(),
        Client::At(address) => skip.clients().contains(Some(address)),
        // A trusted proxy has named a client whose address cannot be read.
        Client::Behind(_) => skip.clients().contains(None),
    }
}

/// The SecurityPolicy fields that a skip covers, such as `basicAuth`.
fn fields(skip: &AuthenticationSkip) -> Vec<&'static str> {
    skip.kinds().iter().map(|kind| if kind == FilterKind::Auth { "extAuth" } else { kind.name() }).collect()
}
