//! Where the settings of the Gateway's owner override what an Ingress asks for.

use std::sync::Arc;

use portcullis_api::ingress::path_field;
use portcullis_api::{Kind, Object};

use super::paths::is_challenge_path;
use super::reader::{AnnotationReader, Setting};
use crate::attachment::listeners::DeclaredListeners;
use crate::attachment::policy_hierarchy::listener_policies;
use crate::attachment::route_attachment::ingress_attachment;
use crate::base::causes::INGRESS_CHALLENGE_PROTECTED;
use crate::base::protocol::Protocol;
use crate::references::envoy_proxy::SettingsOf;

/// Whether a setting that turns off the access log counts. No Ingress can hide requests from the logs of an EnvoyProxy.
pub(super) fn may_skip_access_log(reader: &mut AnnotationReader<'_>, at: &Setting<'_>) -> bool {
    let settings = reader.validator.view.get(&SettingsOf { gateway: reader.class.gateway.clone() });
    if !settings.access_logs.is_empty() {
        reader.validator.partly_ignored(
            &at.path,
            "its requests are logged, since the Gateway's EnvoyProxy has access logs",
        );
    }
    settings.access_logs.is_empty()
}

/// Warns if a SecurityPolicy stands between a CA and the path of an HTTP-01 challenge, such as cert-manager's.
pub(super) fn report_protected_challenge(reader: &mut AnnotationReader<'_>) -> Option<()> {
    let (view, gateway) = (reader.validator.view, &reader.class.gateway);
    let indexes = reader.ingress.rules.iter().enumerate().find_map(|(index, rule)| {
        Some((index, rule.paths.iter().position(|one| is_challenge_path(&one.path))?))
    })?;
    let attached = ingress_attachment(view, reader.key)?.listeners.ok()?;
    let declared = view.get(&DeclaredListeners { owner: gateway.clone() });
    let plaintext = declared.iter().filter(|one| one.protocol == Some(Protocol::Http));
    let protection = |name: Arc<str>| {
        let policy = listener_policies(view, Kind::SecurityPolicy, gateway, &name).first()?.policy.clone();
        let Object::SecurityPolicy(object) = view.object(&policy)? else { return None };
        let spec = &object.spec;
        let checks = [
            spec.api_key_auth.is_some(),
            spec.authorization.is_some(),
            spec.basic_auth.is_some(),
            spec.ext_auth.is_some(),
            spec.jwt.is_some(),
            spec.oidc.is_some(),
        ];
        checks.contains(&true).then(|| format!("{policy} applies to it on listener {name}"))
    };
    let message =
        plaintext.map(|one| one.name.shared()).filter(|name| attached.contains(name)).find_map(protection)?;
    reader.validator.report(&INGRESS_CHALLENGE_PROTECTED, &path_field(indexes).field("path"), message);
    Some(())
}
