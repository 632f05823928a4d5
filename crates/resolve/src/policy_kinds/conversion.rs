//! The context in which the settings of a SecurityPolicy or an EnvoyExtensionPolicy are converted to filters.
//!
//! The settings may be merged from two policies: a more specific one, and the parent that it inherits from. The context
//! tells which of the two wrote a field (the field's *author*). That matters because a reference in the field is relative
//! to the author's namespace. The context also knows which Gateway and listener serve the filters.
//!
//! Finally, it counts errors. A policy with an error normally *fails closed*: its rules respond with 500. But an error in
//! a part that has `failOpen` only drops that part.
//!
//! The context's other methods are in [`data_references`] (Secrets and ConfigMaps) and [`services`] (clusters).

mod data_references;
mod services;

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::field_path::Step;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{ClientOptions, Cluster};
use serde_json::Value;

use crate::attachment::listeners::DeclaredListeners;
use crate::attachment::policy_attachment::{PolicyStack, settings};
use crate::base::finding::Finding;
use crate::base::validator::Validator;
use crate::policy_kinds::client_traffic::client_policy;
use crate::references::envoy_proxy::ProxyConfigOf;

const FAIL_OPEN_HINT: &str = "correct it, or remove failOpen to block its targets meanwhile";

/// The policies that are converted, and where their filters are served.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PolicyScope {
    pub(crate) stack: PolicyStack,
    /// The Gateway that serves the filters. `None` if the policy is only checked, and no Gateway serves it.
    pub(crate) gateway: Option<ObjectKey>,
    /// The owner and name of the listener, if the filters depend on it.
    pub(crate) listener: Option<(ObjectKey, Arc<str>)>,
}

/// A [`Validator`] for settings that may be merged from two policies. A method that converts or reads a setting has
/// reported an error if it returns `None`. Accessors such as `gateway` report nothing.
pub(crate) struct PolicyContext<'a> {
    validator: Validator<'a>,
    scope: &'a PolicyScope,
    /// The merged settings as JSON.
    merged: Value,
    /// The clusters of the services that have `backendSettings`.
    clusters: Vec<Arc<Cluster>>,
    /// The number of errors in parts that have `failOpen`. These do not make the policy fail closed.
    tolerated_errors: usize,
}

impl<'a> PolicyContext<'a> {
    pub(crate) fn new(validator: Validator<'a>, scope: &'a PolicyScope, merged: Value) -> PolicyContext<'a> {
        PolicyContext { validator, scope, merged, clusters: Vec::new(), tolerated_errors: 0 }
    }

    /// The policy that wrote the field at `path`. References are relative to its namespace.
    pub(crate) fn author(&self, path: &FieldPath) -> ObjectKey {
        let stack = &self.scope.stack;

        // The first step of the path is `spec`, which the JSON of the settings does not include.
        let below_spec = path.steps().get(1..).unwrap_or_default();
        if let Some(parent) = &stack.merged_into
            && !has_written(&settings(self.view, &stack.policy), &self.merged, below_spec)
        {
            return parent.clone();
        }

        stack.policy.clone()
    }

    /// The UID of the policy that wrote the field at `path`. A policy from a file may have no UID, and then its
    /// `namespace/name` stands in.
    pub(crate) fn uid(&self, path: &FieldPath) -> Arc<str> {
        let author = self.author(path);
        let uid = self.view.object(&author).and_then(|policy| policy.metadata().uid.as_deref());
        match uid {
            Some(uid) => Arc::from(uid),
            None => format!("{}/{}", author.namespace, author.name).into(),
        }
    }

    /// The Gateway that serves the filters.
    pub(crate) fn gateway(&self) -> Option<&ObjectKey> {
        self.scope.gateway.as_ref()
    }

    /// The Gateway's EnvoyProxy, merged over that of its class. `None` if there is no Gateway, or if the Gateway has no
    /// valid EnvoyProxy.
    pub(crate) fn envoy_proxy(&self) -> Option<EnvoyProxySpec> {
        let config = self.view.get(&ProxyConfigOf { gateway: self.gateway()?.clone() });
        match &*config {
            Ok(Some(proxy)) => Some(proxy.spec.clone()),
            Ok(None) | Err(_) => None,
        }
    }

    /// The options that the listener has from its ClientTrafficPolicy. `None` if the scope has no listener. It has one only
    /// if the policy matches clients by location, because all other filters are the same on every listener of a Gateway.
    pub(crate) fn client_options(&self) -> Option<Arc<ClientOptions>> {
        let (owner, name) = self.scope.listener.as_ref()?;
        let listeners = self.view.get(&DeclaredListeners { owner: owner.clone() });
        let index = listeners.iter().position(|listener| listener.name.as_str() == &**name)?;

        let options = match client_policy(self.view, owner, index) {
            Some(policy) => Arc::clone(&policy.options),
            None => Arc::default(),
        };
        Some(options)
    }

    /// Converts a part of the policy that has a `failOpen` field, whose value is `fails_open`. Returns `None` if `convert`
    /// reports any error.
    ///
    /// An error in the part is always reported, so the policy's status shows it as invalid. But if `fails_open` is
    /// true, the policy's rules are nevertheless served, just without this part.
    pub(crate) fn fail_open<T>(
        &mut self,
        fails_open: bool,
        convert: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        let errors_before = self.error_count();
        let tolerated_before = self.tolerated_errors;
        let converted = convert(self);
        let new_errors = self.error_count() - errors_before;

        if fails_open {
            // This assigns rather than adds, so that errors in a nested part that fails open are not counted twice.
            self.tolerated_errors = tolerated_before + new_errors;
        }

        if new_errors > 0 {
            return None;
        }
        converted
    }

    /// Whether the policy's rules must not be served, because there is an error outside the parts that fail open.
    pub(crate) fn fails_closed(&self) -> bool {
        self.error_count() > self.tolerated_errors
    }

    /// Ends the conversion. Returns the clusters of the services that have `backendSettings`, and the findings.
    pub(crate) fn finish(self) -> (Vec<Arc<Cluster>>, Vec<Finding>) {
        let fails_open = !self.fails_closed();
        let mut findings = self.validator.finish();

        // The usual text of an error says that traffic is blocked, which is untrue if the policy fails open.
        if fails_open {
            for error in findings.iter_mut().filter(|finding| finding.is_error()) {
                error.message = format!("{}; with failOpen, requests pass unchecked", error.message).into();
                error.hint = Some(FAIL_OPEN_HINT.into());
            }
        }
        (self.clusters, findings)
    }

    /// Converts each item of a list, and leaves out the invalid ones.
    pub(crate) fn each<S, T>(
        &mut self,
        path: &FieldPath,
        items: &[S],
        mut convert: impl FnMut(&mut Self, &FieldPath, &S) -> Option<T>,
    ) -> Vec<T> {
        items.iter().enumerate().filter_map(|(index, item)| convert(self, &path.index(index), item)).collect()
    }
}

/// Whether the more specific policy wrote the value at `path` of the `merged` settings. `written` is that policy's own
/// settings. This walks down both along `path`. The policy wrote the value if it has that whole path, or if the two
/// become equal on the way.
fn has_written(written: &Value, merged: &Value, path: &[Step]) -> bool {
    let Some((step, rest)) = path.split_first() else { return true };
    if written == merged {
        return true;
    }

    let children = match step {
        Step::Field(name) | Step::Key(name) => written.get(&**name).zip(merged.get(&**name)),
        Step::Index(index) => entries_with_same_name(written, merged, *index),
    };
    children.is_some_and(|(written, merged)| has_written(written, merged, rest))
}

/// The entry of the list `written` that corresponds to entry `index` of the list `merged`, and that merged entry.
///
/// A list is either replaced, or merged by the `name` of its entries, so an entry's index may differ between the two.
fn entries_with_same_name<'a>(
    written: &'a Value,
    merged: &'a Value,
    index: usize,
) -> Option<(&'a Value, &'a Value)> {
    let merged_entry = merged.get(index)?;
    let written_entry =
        written.as_array()?.iter().find(|entry| entry.get("name") == merged_entry.get("name"))?;
    Some((written_entry, merged_entry))
}

impl<'a> Deref for PolicyContext<'a> {
    type Target = Validator<'a>;

    fn deref(&self) -> &Validator<'a> {
        &self.validator
    }
}

impl DerefMut for PolicyContext<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.validator
    }
}
