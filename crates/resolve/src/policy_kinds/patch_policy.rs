//! EnvoyPatchPolicy: which patches a Gateway has, and the status of each policy.
//!
//! Such a policy holds JSON patches for the xDS resources that we generate for Envoy. Unlike with other policies, all of
//! those on one target apply, so they never conflict. Only the engine can tell whether a patch fits the resources. It
//! reports the patches that fail, and we put that in the status.
//!
//! Source: Envoy Gateway's conditions `Accepted` and `Programmed` for this kind.

mod native;

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::patch_policy::{EnvoyPatchPolicySpec, PatchType};
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};
use portcullis_model::{XdsPatch, XdsPatchSet};

use crate::attachment::gateways::ManagedGateway;
use crate::attachment::policy_attachment::{ancestors_of, capacity};
use crate::base::age::age;
use crate::base::causes::{
    PATCH_FAILED, PATCH_NOT_NEEDED, PATCH_RESOURCE_NOT_FOUND, PATCHES_DISABLED, POLICY_INVALID,
    POLICY_NO_EFFECT, POLICY_NO_TARGET,
};
use crate::base::engine::{Capability, Source};
use crate::base::finding::{Conditions, Finding, condition};
use crate::base::memo::Query;
use crate::base::origin::origin;
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;
use crate::references::envoy_proxy::Class;
use crate::references::policy_targets::{Target, all_targets, attachments};

/// Query: the patches of a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PatchesOf {
    pub(crate) gateway: ObjectKey,
}

impl Query for PatchesOf {
    type Value = Vec<Arc<XdsPatchSet>>;

    fn compute(&self, view: &View<'_>) -> Vec<Arc<XdsPatchSet>> {
        let Some(target_object) = patch_target(view, &self.gateway) else { return Vec::new() };
        let target = Target::new(target_object, None);
        let attached = attachments(view, Kind::EnvoyPatchPolicy, &target.object);
        let policies: BTreeSet<ObjectKey> =
            attached.into_iter().map(|attachment| attachment.policy).collect();

        let accepted = policies.iter().filter(|policy| rejection(view, policy, &target).is_none());
        accepted.filter_map(|policy| patch_set(view, policy).map(Arc::new)).collect()
    }
}

/// What a policy must target to patch this Gateway: its class if that merges Gateways, otherwise the Gateway itself.
/// `None` if this controller does not manage the Gateway.
fn patch_target(view: &View<'_>, gateway: &ObjectKey) -> Option<ObjectKey> {
    let managed = view.get(&ManagedGateway { key: gateway.clone() });
    let class = &managed.as_ref().as_ref()?.class;

    if class.merges_gateways {
        Some(ObjectKey::new(Kind::GatewayClass, "", Arc::clone(&class.name)))
    } else {
        Some(gateway.clone())
    }
}

/// The patches of the EnvoyPatchPolicy `key`. `None` if it does not exist.
fn patch_set(view: &View<'_>, key: &ObjectKey) -> Option<XdsPatchSet> {
    let Object::EnvoyPatchPolicy(policy) = view.object(key)? else { return None };
    // The two skipped fields have been checked by `rejection`.
    let EnvoyPatchPolicySpec { patch_type: _, json_patches, priority, target_ref: _ } = &policy.spec;

    let patches = json_patches.iter().map(|patch| XdsPatch {
        type_url: patch.resource_type.as_str().into(),
        name: Arc::clone(&patch.name),
        operation: patch.operation_json().to_string().into(),
    });

    Some(XdsPatchSet {
        origin: origin(key),
        priority: priority.unwrap_or_default(),
        age: age(&policy.metadata),
        patches: patches.collect(),
    })
}

/// Why the policy `key` is not accepted for a target. `None` if it is accepted.
fn rejection(view: &View<'_>, key: &ObjectKey, target: &Target) -> Option<Finding> {
    let spec = FieldPath::of("spec");
    let invalid = |field, message: String| Some(Finding::new(&POLICY_INVALID, spec.field(field), message));

    if !view.engine().has(Capability::Patches) {
        if native::is_redundant(view, key, &target.object) {
            return Some(Finding::from_cause(&PATCH_NOT_NEEDED, spec));
        }
        let message =
            format!("only the Envoy engine has EnvoyPatchPolicy, so this has no effect on {target}");
        return Some(Finding::new(&POLICY_NO_EFFECT, spec, message));
    }

    if !view.engine().applies_patches {
        return Some(Finding::from_cause(&PATCHES_DISABLED, spec));
    }

    if let Some(Object::EnvoyPatchPolicy(policy)) = view.object(key)
        && let PatchType::Other(other) = &policy.spec.patch_type
    {
        return invalid("type", format!("{other:?} is not supported"));
    }

    if !can_be_patched(view, &target.object) {
        let expected = "a Gateway, or its GatewayClass if that merges Gateways";
        return invalid("targetRef", format!("{target} cannot be patched: the target must be {expected}"));
    }

    None
}

/// Whether an object is a GatewayClass that merges Gateways, or a Gateway that is not merged.
fn can_be_patched(view: &View<'_>, object: &ObjectKey) -> bool {
    if object.kind == Kind::GatewayClass {
        let class = view.get(&Class { name: Arc::clone(&object.name) });
        return Option::as_ref(&class).is_some_and(|class| class.merges_gateways);
    }

    patch_target(view, object).as_ref() == Some(object)
}

/// The status and diagnostics of a policy. In a cluster it gets none if its target belongs to another controller.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(policy) = view.object(key) else { return Outcome::default() };

    let mut entries = Vec::new();
    let mut findings = Vec::new();
    for target in all_targets(view, key) {
        // In a cluster, a missing target may just not have been created yet. With files, it is a mistake.
        if view.object(&target.object).is_none() && view.engine().source == Source::Files {
            let message = format!("the target {} does not exist", target.object);
            findings.push(Finding::new(&POLICY_NO_TARGET, FieldPath::of("spec").field("targetRef"), message));
        }

        for ancestor in ancestors_of(view, &target) {
            let mut conditions = Conditions::for_generation(policy.metadata().generation.unwrap_or(1));
            if let Some(rejection) = rejection(view, key, &target) {
                conditions.set_false(
                    condition::ACCEPTED,
                    rejection.cause.reason,
                    Arc::clone(&rejection.message),
                );
                findings.push(rejection);
            } else {
                let failures = failures(view, key);
                conditions.set_true(condition::ACCEPTED, "Accepted", "the policy is accepted");
                conditions.set_true_unless(
                    condition::PROGRAMMED,
                    "Programmed",
                    "the patches are applied",
                    &failures,
                );
                findings.extend(failures);
            }
            entries.push(ancestor.status(conditions.finish()));
        }
    }

    // A status has room for only a limited number of ancestors.
    entries.truncate(capacity(view, key));

    // Each ancestor has added the same findings, so drop the repeats.
    findings.dedup();

    let status = if entries.is_empty() {
        None
    } else {
        Some(Status::Policy(portcullis_api::status::PolicyStatus { ancestors: entries }))
    };
    Outcome::new(key, status, &findings)
}

/// The errors that the engine has reported for the policy's patches. Any of them means that the patches are not applied.
fn failures(view: &View<'_>, key: &ObjectKey) -> Vec<Finding> {
    let finding = |cause, message: &Arc<str>| {
        let one_line = message.split_whitespace().collect::<Vec<_>>().join(" ");
        Finding::new(cause, FieldPath::of("spec").field("jsonPatches"), one_line)
    };

    let missing = view.missing_patch_resource(key).map(|message| finding(&PATCH_RESOURCE_NOT_FOUND, message));
    let others = view.engine_errors(key).iter().map(|message| finding(&PATCH_FAILED, message));
    missing.into_iter().chain(others).collect()
}
