//! [`ReceivedObject`]: an object from the API server, after *admission*: our own validation, defaulting and decoding.
//!
//! Watches of different kinds are not ordered among each other, so a route may arrive before the Service that it names. The
//! cache therefore *defers* a route until it has seen what the route refers to, and only then *delivers* it to the store.
//! `is_deferrable` says which kinds are treated like this. This module finds the references to wait for.

use super::exposure::{EditEffect, Exposure};
use crate::PackedJson;
use crate::batch::ObservedObject;
use crate::kinds::{is_deferrable, resource};
use crate::raw::RawObject;
use crate::resource_version::ResourceVersion;
use portcullis_api::pod::Pod;
use portcullis_api::{Kind, Object, ObjectKey, admit};
use portcullis_store::{AdmissionError, each_reference, each_target};
use serde_json::Value;
use std::sync::Arc;

/// The result of admission.
#[derive(Debug)]
pub(super) enum Admission {
    Admitted(Object),
    /// The object is invalid or cannot be decoded. The API server may have accepted it under an older or less strict CRD.
    Rejected(Arc<AdmissionError>),
}

/// An object from the API server, after admission.
#[derive(Debug)]
pub(super) struct ReceivedObject {
    pub(super) key: ObjectKey,
    pub(super) resource_version: ResourceVersion,
    /// A hash of the object's content.
    pub(super) fingerprint: u64,
    /// The object's live state. It is passed on only for the kinds whose status we write.
    pub(super) observed: ObservedObject,
    pub(super) admission: Admission,
    /// The objects that must be known before this one is delivered, sorted and deduplicated. Empty for kinds that are
    /// never deferred.
    pub(super) targets: Arc<[ObjectKey]>,
    /// The traffic that the object admits. Empty if the object is rejected, since it then serves nothing.
    pub(super) exposure: Exposure,
    /// How the exposure differs from that of the delivered version.
    pub(super) effect: EditEffect,
    /// The object as written. It is kept only if the edit both admits more traffic and changes a protection, such as an
    /// authentication filter.
    ///
    /// Such an edit may have to wait because policies cannot be read. Then the old version lacks the new protection, and the new
    /// version may lack a policy. So the object is *blocked*: replaced in the store with an error, which needs this text.
    pub(super) text_to_block: Option<Value>,
}

impl ReceivedObject {
    /// Runs admission with the same defaults and rules as for files. `delivered_exposure` is the exposure of the version that
    /// this one replaces.
    pub(super) fn admit(
        key: ObjectKey,
        version: &'static str,
        raw: RawObject,
        delivered_exposure: Option<&Exposure>,
    ) -> Self {
        let resource_version = ResourceVersion::new(raw.resource_version());
        let observed = observed(version, &raw);
        let fingerprint = raw.fingerprint;
        let mut exposure = Exposure::from_object(key.kind, &raw.content);
        let mut effect = exposure.effect(key.kind, delivered_exposure);
        let text_to_block = (effect.widens && effect.tightens).then(|| raw.content.clone());

        let admission = admission(&key, version, raw);

        // A rejected object serves nothing, so it admits no traffic and protects none. The exposure had to be read above,
        // because admission consumes `raw`.
        if matches!(admission, Admission::Rejected(_)) {
            exposure = Exposure::default();
            effect = EditEffect::default();
        }

        let targets = match &admission {
            Admission::Admitted(object) if is_deferrable(key.kind) => targets(&key, object),
            // The object is not deferred for its references, so it has no targets.
            _ => Arc::default(),
        };
        Self {
            key,
            resource_version,
            fingerprint,
            observed,
            admission,
            targets,
            exposure,
            effect,
            text_to_block,
        }
    }
}

/// The live state of an object.
pub(super) fn observed(version: &'static str, raw: &RawObject) -> ObservedObject {
    ObservedObject {
        version,
        uid: raw.uid().into(),
        resource_version: raw.resource_version().into(),
        generation: raw.generation(),
        status: raw.status.as_ref().map(PackedJson::new),
    }
}

/// Validates and decodes an object. A Pod is only read, without validation.
fn admission(key: &ObjectKey, version: &str, raw: RawObject) -> Admission {
    let mut content = raw.content;
    if key.kind == Kind::Pod && raw.decode_error.is_none() {
        return Admission::Admitted(Pod::read(&content).into());
    }

    if let Some(fields) = content.as_object_mut() {
        // List items may omit these fields.
        let names = resource(key.kind, version);
        fields.insert("apiVersion".to_owned(), names.api_version.into());
        fields.insert("kind".to_owned(), names.kind.into());
    }

    // The error keeps the text of a rejected object if its kind is deferrable, such as a route or a policy. The text is
    // needed to write the object's status, and to find the traffic that must be refused rather than served without it.
    let written = if is_deferrable(key.kind) { content.clone() } else { Value::Null };
    if let Some(error) = raw.decode_error {
        let diagnostics = vec![error.diagnostic(key)];
        return Admission::Rejected(Arc::new(AdmissionError { diagnostics, written }));
    }

    let admitted = admit(content);

    // An object counts as admitted only if it decodes to the key that it was read under.
    match admitted.object {
        Some(object) if object.key() == *key => Admission::Admitted(object),
        _ => Admission::Rejected(Arc::new(AdmissionError { diagnostics: admitted.diagnostics, written })),
    }
}

/// The objects that must be known before this one is delivered: its parents, what it refers to, and its class or
/// namespace.
fn targets(key: &ObjectKey, object: &Object) -> Arc<[ObjectKey]> {
    let mut targets = Vec::new();
    if key.kind.is_envoy_gateway_policy() {
        // This policy waits for what its settings refer to, but not for the routes or Gateways that it attaches to. If it
        // did, those could be served without the policy while the policy is deferred.
        each_reference(object, &mut |target| targets.push(target));
    } else {
        each_target(object, &mut |target| targets.push(target));
    }

    if let Object::Gateway(gateway) = object {
        targets.push(ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.as_str()));
    }
    if key.kind.has_rules() || key.kind == Kind::ListenerSet {
        // A listener may allow routes and ListenerSets by the labels of their namespace, so the Namespace must be known too.
        targets.push(ObjectKey::new(Kind::Namespace, "", Arc::clone(&key.namespace)));
    }

    targets.sort();
    targets.dedup();
    targets.into()
}
