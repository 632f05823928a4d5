//! [`Mention`]: one object in a file, admitted or rejected.

use crate::positions::Source;
use crate::yaml::Node;
use portcullis_api::admission::salvage::{is_salvaged, substitute_key};
use portcullis_api::{Diagnostic, Object, ObjectKey};
use portcullis_store::Refusal;
use std::sync::Arc;

/// Errors of a rejected object that its status and `explain` quote; the log and `check` have all.
const QUOTED_ERRORS: usize = 3;

/// One object in a file.
#[derive(Clone, Debug)]
pub(crate) struct Mention {
    pub(crate) key: ObjectKey,
    /// None if admission refused it.
    pub(crate) object: Option<Object>,
    /// Why, if the traffic that it covers is to be refused then.
    pub(crate) refusal: Option<Arc<Refusal>>,
    /// Whether it only stands in for a document without a valid key, or of a file that cannot be used. It is never a
    /// last good version.
    pub(crate) is_substitute: bool,
    pub(crate) source: Source,
}

impl Mention {
    pub(super) fn admitted(key: ObjectKey, object: Object, source: Source) -> Self {
        Self { key, object: Some(object), refusal: None, is_substitute: false, source }
    }

    /// A rejected document under its own key, if it has one, and under a substitute if that key is of no use.
    pub(super) fn rejected(
        key: Option<ObjectKey>,
        found: &[Diagnostic],
        node: &Node,
        source: &Source,
    ) -> Vec<Self> {
        let closes =
            key.as_ref().is_none_or(|key| is_salvaged(key.kind)) && found.iter().any(Diagnostic::is_error);
        let refusal = closes.then(|| refusal(found, node));
        let substitute = refusal.as_ref().and_then(|refusal| substitute_key(&refusal.written));
        let mention = |key, refusal, is_substitute| Self {
            key,
            object: None,
            refusal,
            is_substitute,
            source: source.clone(),
        };
        let own = key.map(|key| mention(key, refusal.clone().filter(|_| substitute.is_none()), false));
        own.into_iter().chain(substitute.map(|key| mention(key, refusal, true))).collect()
    }

    /// A policy that was read from a file that cannot be used, for this reason.
    pub(super) fn unusable(self, node: &Node, why: &[Diagnostic]) -> Self {
        Self { object: None, refusal: Some(refusal(why, node)), is_substitute: true, ..self }
    }
}

fn refusal(found: &[Diagnostic], node: &Node) -> Arc<Refusal> {
    let errors = found.iter().filter(|diagnostic| diagnostic.is_error()).take(QUOTED_ERRORS);
    Arc::new(Refusal { diagnostics: errors.cloned().collect(), written: node.to_json() })
}
