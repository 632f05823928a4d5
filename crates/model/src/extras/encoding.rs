//! The encoding of *extras*: settings that were added after the public structs of rules and listeners had been
//! released. Extras must fit into existing fields, both in memory and on the wire to proxies of older releases.
//!
//! Rules and listeners already have *records* of which policy set each of their fields. A record is an
//! [`EffectivePolicy`], and lists field paths with values in JSON. Every released proxy accepts any such record, and
//! ignores the paths that it does not know. So the extras are encoded as additional paths:
//!
//! | setting | stored in | path | value |
//! |---|---|---|---|
//! | [`RuleExtras`] | a record of [`RuleOptions::filter_policies`] that names no policy | `extras` | an object |
//! | [`AuthenticationSkip`] | another such record | `skip.KIND`, for each skipped filter | `"all"`, or a list of networks |
//! | ALPN protocols | [`ClientOptions::effective_policy`] | `tls.alpnProtocols` | a list of names |

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{ExtrasError, RuleExtras};
use crate::serial::is_default;
use crate::{
    AuthenticationSkip, ClientOptions, EffectiveField, EffectivePolicy, FilterKind, FilterKinds, Origin,
    Rule, RuleOptions, SkippingClients,
};

const RULE_EXTRAS_PATH: &str = "extras";
const SKIP_PATH_PREFIX: &str = "skip.";
/// This is also the path of the field in a ClientTrafficPolicy. If a policy sets that field, the policy's ordinary
/// record already holds the list, and nothing more needs to be encoded.
const ALPN_PROTOCOLS_PATH: &str = "tls.alpnProtocols";
/// [`SkippingClients::All`] in JSON.
const ALL_CLIENTS: &str = "\"all\"";

/// Whether an entry of [`RuleOptions::filter_policies`] encodes extras, and so describes no policy.
pub(crate) fn encodes_extras(record: &EffectivePolicy) -> bool {
    is_rule_extras_record(record) || is_skip_record(record)
}

pub(super) fn read_rule_extras(options: &RuleOptions) -> Result<RuleExtras, ExtrasError> {
    let mut extras = RuleExtras::default();
    if let Some(record) = options.filter_policies.iter().find(|record| is_rule_extras_record(record))
        && let Some(field) = find_field(record, RULE_EXTRAS_PATH)
    {
        extras = parse(field)?;
    }

    if let Some(record) = find_skip_record(options) {
        extras.authentication_skip = read_skip(record)?;
    }
    Ok(extras)
}

pub(super) fn write_rule_extras(options: &mut RuleOptions, extras: &RuleExtras) {
    options.filter_policies.retain(|record| !encodes_extras(record));

    if let Some(skip) = &extras.authentication_skip {
        options.filter_policies.push(Arc::clone(&skip.encoded.0));
    }

    // Most rules have no extras, and are spared the serialization.
    if is_default(extras) {
        return;
    }
    let value = to_json(extras);

    // The extras serialize to an empty object if only `authentication_skip` is set, which is stored above.
    if &*value != "{}" {
        let field = new_field(RULE_EXTRAS_PATH.into(), value, placeholder_origin(RULE_EXTRAS_PATH));
        options.filter_policies.push(record_without_policy(vec![field]));
    }
}

/// The listener's ALPN protocols, whether a policy or the object that defines the listener set them. `None` if neither
/// did.
pub(super) fn read_alpn_protocols(options: &ClientOptions) -> Result<Option<Vec<Arc<str>>>, ExtrasError> {
    let Some(record) = &options.effective_policy else { return Ok(None) };
    let Some(field) = find_field(record, ALPN_PROTOCOLS_PATH) else { return Ok(None) };
    parse(field)
}

pub(super) fn write_alpn_protocols(options: &mut ClientOptions, protocols: &[Arc<str>], owner: &Origin) {
    let empty_record = || {
        Arc::new(EffectivePolicy {
            policies: vec![owner.clone()],
            fields: Vec::new(),
            overridden: Vec::new(),
        })
    };
    let record = Arc::make_mut(options.effective_policy.get_or_insert_with(empty_record));

    record.fields.push(new_field(ALPN_PROTOCOLS_PATH.into(), to_json(&protocols), owner.clone()));
    sort_by_path(&mut record.fields);
}

/// The encoded form of an [`AuthenticationSkip`], which says which clients may skip which authentication filters. Its
/// list of networks can be long, so all rules that one policy applies to share the same allocation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EncodedSkip(Arc<EffectivePolicy>);

impl EncodedSkip {
    pub(crate) fn new(clients: &SkippingClients, kinds: FilterKinds) -> EncodedSkip {
        let value = match clients {
            SkippingClients::All => ALL_CLIENTS.into(),
            SkippingClients::Networks(networks) => to_json(networks),
        };

        let mut fields = Vec::new();
        for kind in kinds.iter() {
            let path = format!("{SKIP_PATH_PREFIX}{kind}").into();
            fields.push(new_field(path, Arc::clone(&value), placeholder_origin(SKIP_PATH_PREFIX)));
        }
        sort_by_path(&mut fields);
        EncodedSkip(record_without_policy(fields))
    }
}

/// The clients that may skip a filter, still in JSON, for comparing two versions of a rule. The comparison only asks
/// whether all clients skip the filter, or whether both versions have the same clients, so the JSON is not parsed.
#[derive(Clone, Copy)]
pub(crate) struct EncodedClients<'r>(&'r str);

impl<'r> EncodedClients<'r> {
    /// The clients that skip the SecurityPolicy's filter of this kind on a rule. `None` if no client does.
    pub(crate) fn skipping(rule: &'r Rule, kind: FilterKind) -> Option<EncodedClients<'r>> {
        let record = find_skip_record(rule.options.as_ref()?)?;
        let field = record.fields.iter().find(|field| skipped_kind_name(field) == Some(kind.name()))?;
        Some(EncodedClients(&field.value))
    }

    pub(crate) fn is_all(self) -> bool {
        self.0 == ALL_CLIENTS
    }

    /// A text that is equal for equal clients.
    pub(crate) fn key(self) -> &'r str {
        self.0
    }
}

fn read_skip(record: &Arc<EffectivePolicy>) -> Result<Option<AuthenticationSkip>, ExtrasError> {
    // There is one field for each skipped kind of filter, and all of them hold the same clients.
    let Some(first_field) = record.fields.first() else { return Ok(None) };
    let clients = if &*first_field.value == ALL_CLIENTS {
        SkippingClients::All
    } else {
        SkippingClients::Networks(parse(first_field)?)
    };

    // A controller of a later release may name a kind of filter that we do not know. Dropping that name is safe: it can
    // only make clients skip fewer filters.
    let kind_names = record.fields.iter().filter_map(skipped_kind_name);
    let kinds = kind_names.filter_map(FilterKind::from_name).collect();
    Ok(Some(AuthenticationSkip { clients, kinds, encoded: EncodedSkip(Arc::clone(record)) }))
}

fn find_skip_record(options: &RuleOptions) -> Option<&Arc<EffectivePolicy>> {
    options.filter_policies.iter().find(|record| is_skip_record(record))
}

fn skipped_kind_name(field: &EffectiveField) -> Option<&str> {
    field.path.strip_prefix(SKIP_PATH_PREFIX)
}

fn is_rule_extras_record(record: &EffectivePolicy) -> bool {
    record.policies.is_empty() && find_field(record, RULE_EXTRAS_PATH).is_some()
}

fn is_skip_record(record: &EffectivePolicy) -> bool {
    record.policies.is_empty() && record.fields.first().and_then(skipped_kind_name).is_some()
}

fn find_field<'r>(record: &'r EffectivePolicy, path: &str) -> Option<&'r EffectiveField> {
    record.fields.iter().find(|field| &*field.path == path)
}

fn parse<T: DeserializeOwned>(field: &EffectiveField) -> Result<T, ExtrasError> {
    serde_json::from_str(&field.value)
        .map_err(|source| ExtrasError { setting: Arc::clone(&field.path), source })
}

/// Encodes a value as JSON. That can only fail for a map whose keys are not strings, and the extras have no such map.
/// If it failed anyway, the result would be an empty text. The engine could not parse that, and would refuse the traffic.
fn to_json(value: &impl Serialize) -> Arc<str> {
    serde_json::to_string(value).unwrap_or_default().into()
}

fn new_field(path: Arc<str>, value: Arc<str>, origin: Origin) -> EffectiveField {
    EffectiveField { path, value, origin, overrides: Vec::new() }
}

fn record_without_policy(fields: Vec<EffectiveField>) -> Arc<EffectivePolicy> {
    Arc::new(EffectivePolicy { policies: Vec::new(), fields, overridden: Vec::new() })
}

/// A made-up origin, because every field of a record needs one. It does not name the rule, so that rules with the same
/// settings still have equal options, and can share one allocation.
fn placeholder_origin(name: &str) -> Origin {
    Origin { kind: "Rule".into(), namespace: "".into(), name: name.into() }
}

fn sort_by_path(fields: &mut [EffectiveField]) {
    fields.sort_by(|left, right| left.path.cmp(&right.path));
}
