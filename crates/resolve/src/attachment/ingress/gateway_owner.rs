//! Warnings for the cases in which a Gateway's own configuration overrides what an Ingress asks for: the Gateway's access
//! logs cannot be turned off, and its SecurityPolicies apply even to ACME challenges.

use std::sync::Arc;

use portcullis_api::ingress::{Ingress, path_field};
use portcullis_api::{Kind, Object, ObjectKey};

use super::paths::is_challenge_path;
use super::reader::{AnnotationReader, Setting};
use crate::attachment::listeners::DeclaredListeners;
use crate::attachment::policy_hierarchy::listener_policies;
use crate::attachment::route_attachment::ingress_attachment;
use crate::base::causes::INGRESS_CHALLENGE_PROTECTED;
use crate::base::protocol::Protocol;
use crate::base::view::View;
use crate::references::envoy_proxy::SettingsOf;

/// Whether `setting` may turn off the access log. It may not if the Gateway's EnvoyProxy configures access logs, because
/// an Ingress must not hide requests from the Gateway's owner. A warning is reported in that case.
pub(super) fn may_skip_access_log(reader: &mut AnnotationReader<'_>, setting: &Setting<'_>) -> bool {
    let proxy_settings = reader.validator.view.get(&SettingsOf { gateway: reader.class.gateway.clone() });
    if proxy_settings.access_logs.is_empty() {
        return true;
    }
    let problem = "its requests are logged, since the Gateway's EnvoyProxy has access logs";
    reader.validator.partly_ignored(&setting.path, problem);
    false
}

/// Warns if the Ingress has a path for ACME HTTP-01 challenges, as cert-manager creates, and a SecurityPolicy may deny the
/// CA's requests to that path. No certificate could be issued then.
pub(super) fn report_protected_challenge(reader: &mut AnnotationReader<'_>) {
    let view = reader.validator.view;
    let gateway = &reader.class.gateway;
    let Some(indexes) = first_challenge_path(reader.ingress) else { return };
    let Some(attachment) = ingress_attachment(view, reader.key) else { return };
    let Ok(attached) = attachment.listeners else { return };

    // Only HTTP listeners matter, because the CA sends its request in plaintext.
    let declared = view.get(&DeclaredListeners { owner: gateway.clone() });
    for listener in declared.iter().filter(|listener| listener.protocol == Some(Protocol::Http)) {
        let name = listener.name.shared();
        if attached.contains(&name)
            && let Some(policy) = restricting_policy(view, gateway, &name)
        {
            // "It" is the path for challenges, at which the message is reported.
            let message = format!("{policy} applies to it on listener {name}");
            reader.validator.report(
                &INGRESS_CHALLENGE_PROTECTED,
                &path_field(indexes).field("path"),
                message,
            );
            return;
        }
    }
}

/// The position of an Ingress's first path for ACME challenges: the index of its rule, and its index in that rule.
fn first_challenge_path(ingress: &Ingress) -> Option<(usize, usize)> {
    for (rule_index, rule) in ingress.rules.iter().enumerate() {
        if let Some(path_index) = rule.paths.iter().position(|path| is_challenge_path(&path.path)) {
            return Some((rule_index, path_index));
        }
    }
    None
}

/// The SecurityPolicy of a listener, if it authenticates or authorizes requests.
fn restricting_policy(view: &View<'_>, gateway: &ObjectKey, listener: &Arc<str>) -> Option<ObjectKey> {
    let policy = listener_policies(view, Kind::SecurityPolicy, gateway, listener).first()?.policy.clone();
    let Object::SecurityPolicy(object) = view.object(&policy)? else { return None };
    let spec = &object.spec;
    let restricts = spec.api_key_auth.is_some()
        || spec.authorization.is_some()
        || spec.basic_auth.is_some()
        || spec.ext_auth.is_some()
        || spec.jwt.is_some()
        || spec.oidc.is_some();
    restricts.then_some(policy)
}
