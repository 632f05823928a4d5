//! IngressClasses, and the ConfigMap of ingress-nginx.

use std::sync::Arc;

use portcullis_api::field_path::Step;
use portcullis_api::ingress::{
    ANNOTATION_PREFIX, Annotation, CONFIG_MAP_ANNOTATION, ConfigKey, DEFAULT_BACKEND_ANNOTATION, Definition,
    Ingress, IngressClass, NGINX_CONTROLLER, Scope, Support, class_config_map, class_controller,
    class_default_backend,
};
use portcullis_api::spelling::nearest_within;
use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey};
use portcullis_model::{AuthorizationAction, AuthorizationRule, HeaderName};

use super::config::NginxConfig;
use super::gateway_defaults::{GatewayDefaults, requires_tls13};
use super::paths::any_key;
use super::reader::{CAUSES, annotation_field, config_field, is_off, parse_flag};
use crate::attachment::route_attachment::{GatewayOfClass, default_class};
use crate::base::causes::{INGRESS_SETTING_UNKNOWN, INGRESS_TUNING_IGNORED};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::unwatched::absence;
use crate::base::validator::Validator;
use crate::base::view::View;

const PUBLISH_STATUS: &str = "portcullis.dev/publish-status";
const SHARED_HOSTS: &str = "portcullis.dev/shared-hosts";
const CONFIGURE_GATEWAY: &str = "portcullis.dev/configure-gateway";
const EXTERNAL_NAMES: &str = "portcullis.dev/external-names";

/// A class that one of our Gateways serves.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ManagedIngressClass {
    pub(super) key: ObjectKey,
    pub(crate) gateway: ObjectKey,
    config_map: Option<ObjectKey>,
    pub(super) config: NginxConfig,
    /// Whether the settings for a whole host cover the Ingresses of all namespaces.
    pub(super) shares_hosts: bool,
    pub(super) allows_external_names: bool,
    pub(crate) publishes_status: bool,
    /// The Service for error pages.
    pub(super) default_backend: Option<ObjectKey>,
    /// The rules of `block-user-agents` and `block-referers`.
    pub(super) blocked_headers: Vec<AuthorizationRule>,
    /// `None` unless it configures its Gateway.
    pub(super) defaults: Option<Arc<GatewayDefaults>>,
    /// An error among them closes all of its Ingresses.
    pub(crate) findings: Vec<Finding>,
}

impl ManagedIngressClass {
    /// Its findings. Those about a key of the ConfigMap are located there.
    pub(crate) fn diagnostics(&self) -> impl Iterator<Item = Diagnostic> {
        self.findings.iter().map(|finding| match (&self.config_map, finding.path.steps()) {
            (Some(map), [_, Step::Key(name)]) if finding.path == config_field(name) => {
                Diagnostic { path: FieldPath::of("data").key(name), ..finding.diagnostic(map) }
            }
            _ => finding.diagnostic(&self.key),
        })
    }
}

/// Query: a class, if it is ours. The empty name stands for the default class.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClassOf {
    pub(crate) key: ObjectKey,
}

impl Query for ClassOf {
    type Value = Option<Arc<ManagedIngressClass>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        if self.key.name.is_empty() {
            return Option::clone(&view.get(&ClassOf { key: default_class(view)? }));
        }
        let class = view.ingress_class(&self.key)?;
        let gateway = Option::clone(&view.get(&GatewayOfClass { class: self.key.clone() }))?;
        let mut validator = Validator::new(view).with_causes(&CAUSES);
        report_unknown_annotations(&mut validator, &class);
        let is_own = class_controller(&class) != NGINX_CONTROLLER;
        if !is_own && class_config_map(&class).is_none() {
            validator.add([unset_config_map()]);
        }
        let config = config(&mut validator, &class).unwrap_or_default();
        let configures_gateway = flag(&class, CONFIGURE_GATEWAY) == Some(true);
        report_keys(&mut validator, &config, configures_gateway);
        Some(Arc::new(ManagedIngressClass {
            key: self.key.clone(),
            gateway,
            allows_external_names: flag(&class, EXTERNAL_NAMES) == Some(true),
            default_backend: class_default_backend(&class),
            blocked_headers: blocked_headers(&mut validator, &config),
            defaults: configures_gateway.then(|| Arc::new(GatewayDefaults::read(&mut validator, &config))),
            config_map: class_config_map(&class),
            config,
            shares_hosts: flag(&class, SHARED_HOSTS) == Some(true),
            publishes_status: flag(&class, PUBLISH_STATUS).unwrap_or(is_own),
            findings: validator.finish(),
        }))
    }
}

fn unset_config_map() -> Finding {
    let path = annotation_field(CONFIG_MAP_ANNOTATION);
    let message = format!(
        "{path} is not set, so the defaults and protections in the ConfigMap of ingress-nginx do not apply"
    );
    let hint =
        "set it to the namespace/name of that ConfigMap, such as ingress-nginx/ingress-nginx-controller";
    Finding { hint: Some(hint.into()), ..Finding::new(CAUSES.ignored, path, message) }
}

/// The class of an Ingress, if it is ours.
pub(crate) fn ingress_class(view: &View<'_>, ingress: &Ingress) -> Option<Arc<ManagedIngressClass>> {
    Option::clone(&view.get(&ClassOf { key: ingress.class_key() }))
}

/// The keys under which the Ingresses that may attach to an object are indexed.
pub(crate) fn class_keys(view: &View<'_>, parent: &ObjectKey) -> Vec<ObjectKey> {
    if parent.kind != Kind::Gateway {
        return Vec::new();
    }
    let mut keys = view.attached(Kind::IngressClass, parent);
    if !keys.is_empty() {
        keys.push(Ingress::default().class_key());
    }
    keys
}

fn flag(class: &IngressClass, name: &str) -> Option<bool> {
    parse_flag(class.metadata.annotations.as_ref()?.get(name)?)
}

/// A misspelt one may be the reference to the ConfigMap, and so to its protections.
fn report_unknown_annotations(validator: &mut Validator<'_>, class: &IngressClass) {
    let known = [
        CONFIG_MAP_ANNOTATION,
        CONFIGURE_GATEWAY,
        DEFAULT_BACKEND_ANNOTATION,
        EXTERNAL_NAMES,
        PUBLISH_STATUS,
        SHARED_HOSTS,
    ];
    for (key, value) in class.metadata.annotations.iter().flatten() {
        let path = annotation_field(key);
        match nearest_within(4, key, known.into_iter()) {
            Some(CONFIG_MAP_ANNOTATION) if key != CONFIG_MAP_ANNOTATION => {
                validator.invalid::<()>(&path, format_args!("did you mean {CONFIG_MAP_ANNOTATION}?"));
            }
            Some(intended) if key != intended => {
                validator.ignored(&path, format_args!("did you mean {intended}?"));
            }
            Some(CONFIGURE_GATEWAY | EXTERNAL_NAMES | PUBLISH_STATUS | SHARED_HOSTS)
                if parse_flag(value).is_none() =>
            {
                validator.ignored(&path, "it is neither true nor false");
            }
            _ => {}
        }
    }
}

/// The protection that an unknown key may be meant as.
fn intended_protection(name: &str) -> Option<ConfigKey> {
    let name = name.strip_prefix(ANNOTATION_PREFIX).unwrap_or(name);
    match Annotation::from_name(name) {
        Some(Annotation::AllowlistSourceRange) => Some(ConfigKey::WhitelistSourceRange),
        Some(Annotation::AuthUrl) => Some(ConfigKey::GlobalAuthUrl),
        _ => ConfigKey::from_name(nearest_within(2, name, ConfigKey::protections().map(ConfigKey::name))?),
    }
}

fn config(validator: &mut Validator<'_>, class: &IngressClass) -> Option<NginxConfig> {
    class.metadata.annotations.as_ref()?.get(CONFIG_MAP_ANNOTATION)?;
    let path = annotation_field(CONFIG_MAP_ANNOTATION);
    let key = class_config_map(class).or_else(|| validator.invalid(&path, "must be namespace/name"))?;
    let map = validator
        .view
        .config_map(&key)
        .or_else(|| validator.invalid(&path, format_args!("{key} {}", absence(validator.view, &key))))?;
    Some(NginxConfig::new(&map))
}

fn blocked_headers(validator: &mut Validator<'_>, config: &NginxConfig) -> Vec<AuthorizationRule> {
    let rule = |(key, header): (ConfigKey, &str)| {
        let invalid = |error| validator.invalid(&config_field(key), error);
        let pattern = any_key(config.get(key)?.split(',')).map_or_else(invalid, Some)?;
        let header_pattern = Some((HeaderName::new(header)?, pattern));
        Some(AuthorizationRule {
            name: key.name().into(),
            action: AuthorizationAction::Deny,
            header_pattern,
            ..AuthorizationRule::default()
        })
    };
    [(ConfigKey::BlockUserAgents, "user-agent"), (ConfigKey::BlockReferers, "referer")]
        .into_iter()
        .filter_map(rule)
        .collect()
}

fn report_keys(validator: &mut Validator<'_>, config: &NginxConfig, configures_gateway: bool) {
    for (name, value) in config.entries() {
        let path = config_field(name);
        let Some(key) = ConfigKey::from_name(name) else {
            match intended_protection(name).filter(|intended| !config.has(*intended)) {
                Some(intended) => {
                    _ = validator
                        .invalid::<()>(&path, format_args!("it is unknown: did you mean {intended}?"))
                }
                None => validator.partly_ignored(&path, "it has no effect"),
            }
            continue;
        };
        if key.definition().scope != Scope::Gateway || configures_gateway || is_off(value) {
            report_support(validator, key, value);
            continue;
        }
        let problem = format_args!("it has no effect unless the IngressClass has {CONFIGURE_GATEWAY}");
        if key != ConfigKey::SslProtocols {
            validator.partly_ignored(&path, problem);
        } else if requires_tls13(config) {
            validator.invalid::<()>(&path, problem);
        }
    }
}

fn report_support(validator: &mut Validator<'_>, key: ConfigKey, value: &str) {
    let Definition { support, note, .. } = *key.definition();
    let path = config_field(key);
    match support {
        Support::NativeOrIgnored if validator.view.engine().is_envoy() => {
            validator.ignored(&path, "only the native engine supports it");
        }
        Support::Both | Support::Native | Support::NativeOrIgnored => {}
        Support::Closes if is_off(value) => {}
        Support::Closes => {
            validator.invalid::<()>(&path, format_args!("it is not supported. {note}"));
        }
        Support::Tuning => validator.report(&INGRESS_TUNING_IGNORED, &path, "it is not needed"),
        Support::Removed => {
            validator.report(&INGRESS_SETTING_UNKNOWN, &path, format_args!("it has no effect. {note}"));
        }
        Support::AlwaysOn if !is_off(value) => {}
        Support::Ignored | Support::AlwaysOn => {
            validator.partly_ignored(&path, format_args!("it has no effect. {note}"));
        }
    }
}
