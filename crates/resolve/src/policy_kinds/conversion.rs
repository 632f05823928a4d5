//! What the conversion of a SecurityPolicy's or EnvoyExtensionPolicy's settings to filters can ask about their origin
//! and their place.
//!
//! The context's further methods are in [`data_references`] (Secrets and ConfigMaps) and
//! [`services`] (clusters).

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
    pub(crate) gateway: Option<ObjectKey>,
    /// The owner and name of the listener, if the filters depend on it.
    pub(crate) listener: Option<(ObjectKey, Arc<str>)>,
}

/// A [`Validator`] for settings that may be merged from two policies. A method that returns `None` has reported why.
pub(crate) struct PolicyContext<'a> {
    validator: Validator<'a>,
    scope: &'a PolicyScope,
    /// The merged settings as JSON.
    merged: Value,
    /// The clusters of the services that have `backendSettings`.
    clusters: Vec<Arc<Cluster>>,
    /// The number of errors in parts that fail open.
    tolerated_errors: usize,
}

impl<'a> PolicyContext<'a> {
    pub(crate) fn new(validator: Validator<'a>, scope: &'a PolicyScope, merged: Value) -> PolicyContext<'a> {
        PolicyContext { validator, scope, merged, clusters: Vec::new(), tolerated_errors: 0 }
    }

    /// The policy that wrote the field at `path`. References are relative to its namespace.
    pub(crate) fn author(&self, path: &FieldPath) -> ObjectKey {
        let stack = &self.scope.stack;
        let below_spec = path.steps().get(1..).unwrap_or_default();
        let is_inherited = || !has_written(&settings(self.view, &stack.policy), &self.merged, below_spec);
        stack.merged_into.as_ref().filter(|_| is_inherited()).unwrap_or(&stack.policy).clone()
    }

    /// The UID of the policy that wrote a field, or its `namespace/name` if it has none, as in files.
    pub(crate) fn uid(&self, path: &FieldPath) -> Arc<str> {
        let author = self.author(path);
        let uid = self.view.object(&author).and_then(|policy| policy.metadata().uid.as_deref());
        uid.map_or_else(|| format!("{}/{}", author.namespace, author.name).into(), Arc::from)
    }

    /// The Gateway that serves the filters.
    pub(crate) fn gateway(&self) -> Option<&ObjectKey> {
        self.scope.gateway.as_ref()
    }

    /// The Gateway's EnvoyProxy, merged over that of its class.
    pub(crate) fn envoy_proxy(&self) -> Option<EnvoyProxySpec> {
        let config = self.view.get(&ProxyConfigOf { gateway: self.gateway()?.clone() });
        Some(config.as_ref().as_ref().ok()?.as_ref()?.spec.clone())
    }

    /// The options that the listener has from its ClientTrafficPolicy. `None` unless the settings match clients by
    /// location, since other filters are the same on all listeners of a Gateway.
    pub(crate) fn client_options(&self) -> Option<Arc<ClientOptions>> {
        let (owner, name) = self.scope.listener.as_ref()?;
        let listeners = self.view.get(&DeclaredListeners { owner: owner.clone() });
        let index = listeners.iter().position(|listener| listener.name.as_str() == &**name)?;
        Some(
            client_policy(self.view, owner, index)
                .map(|policy| Arc::clone(&policy.options))
                .unwrap_or_default(),
        )
    }

    /// Converts a part that has a `failOpen` field. Errors make the policy invalid in any case. But if `is_open`, its
    /// rules are served without this part.
    pub(crate) fn fail_open<T>(
        &mut self,
        is_open: bool,
        convert: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        let (errors, tolerated) = (self.error_count(), self.tolerated_errors);
        let converted = convert(self);
        let new_errors = self.error_count() - errors;
        if is_open {
            self.tolerated_errors = tolerated + new_errors;
        }
        converted.filter(|_| new_errors == 0)
    }

    /// Whether the policy's rules must not be served.
    pub(crate) fn fails_closed(&self) -> bool {
        self.error_count() > self.tolerated_errors
    }

    /// The clusters of the services that have `backendSettings`, and the findings.
    pub(crate) fn finish(self) -> (Vec<Arc<Cluster>>, Vec<Finding>) {
        let fails_open = !self.fails_closed();
        let mut findings = self.validator.finish();
        // The cause's own words say that traffic is blocked.
        for error in findings.iter_mut().filter(|finding| fails_open && finding.is_error()) {
            error.message = format!("{}; with failOpen, requests pass unchecked", error.message).into();
            error.hint = Some(FAIL_OPEN_HINT.into());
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

/// Whether the value at a path of the merged settings comes from `own`. A list is either replaced, or merged by the
/// `name` of its entries.
fn has_written(own: &Value, merged: &Value, path: &[Step]) -> bool {
    let Some((step, rest)) = path.split_first().filter(|_| own != merged) else { return true };
    let values = match step {
        Step::Field(name) | Step::Key(name) => own.get(&**name).zip(merged.get(&**name)),
        Step::Index(index) => merged.get(index).and_then(|entry| {
            let own = own.as_array()?.iter().find(|own| own.get("name") == entry.get("name"))?;
            Some((own, entry))
        }),
    };
    values.is_some_and(|(own, merged)| has_written(own, merged, rest))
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
