//! Reads an IngressClass, and the ConfigMap that holds its global settings in the format of ingress-nginx.
//!
//! A class names the ConfigMap in an annotation. The annotations in `FLAGS` are boolean settings of the class itself.
//!
//! An error (`validator.invalid`) *closes* all Ingresses of the class: their paths respond with an error, because the
//! setting in error may have been meant to protect them. `ignored` and `partly_ignored` only warn.

use std::sync::Arc;

use portcullis_api::field_path::Step;
use portcullis_api::ingress::{
    ANNOTATION_PREFIX, Annotation, CONFIG_MAP_ANNOTATION, ConfigKey, DEFAULT_BACKEND_ANNOTATION, Definition,
    Ingress, IngressClass, NGINX_CONTROLLER, Risk, Scope, Support, class_config_map, class_controller,
    class_default_backend,
};
use portcullis_api::spelling::nearest_within;
use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey};
use portcullis_model::{AuthorizationAction, AuthorizationRule, HeaderName};

use super::config::{NginxConfig, is_known_to_ingress_nginx};
use super::gateway_defaults::{GatewayDefaults, requires_tls13};
use super::http_snippet::HttpSnippet;
use super::log_paths::{self, ACCESS_LOG_PATH_KEYS};
use super::paths::any_key;
use super::reader::{CAUSES, annotation_field, config_field, is_off, parse_flag};
use crate::attachment::route_attachment::{GatewayOfClass, default_class};
use crate::base::causes::{INGRESS_SETTING_UNKNOWN, INGRESS_TUNING_IGNORED};
use crate::base::engine::Capability;
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::unwatched::absence;
use crate::base::validator::Validator;
use crate::base::view::View;

const PUBLISH_STATUS: &str = "portcullis.dev/publish-status";
const SHARED_HOSTS: &str = "portcullis.dev/shared-hosts";
const CONFIGURE_GATEWAY: &str = "portcullis.dev/configure-gateway";
const EXTERNAL_NAMES: &str = "portcullis.dev/external-names";
const NGINX_METRICS: &str = "portcullis.dev/nginx-metrics";
const EXTERNAL_WAF: &str = "portcullis.dev/external-waf";
pub(super) const SSL_PASSTHROUGH: &str = "portcullis.dev/ssl-passthrough";
const FLAGS: [&str; 7] = [
    CONFIGURE_GATEWAY,
    EXTERNAL_NAMES,
    EXTERNAL_WAF,
    NGINX_METRICS,
    PUBLISH_STATUS,
    SHARED_HOSTS,
    SSL_PASSTHROUGH,
];

/// Whether a WAF in front of the Gateway takes the place of ModSecurity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waf {
    Absent,
    External,
}

impl Waf {
    fn from_class(class: &IngressClass) -> Waf {
        if flag(class, EXTERNAL_WAF) == Some(true) { Waf::External } else { Waf::Absent }
    }

    /// Reports a setting of ModSecurity, which is not supported. It is an error unless an external WAF takes its place.
    pub(super) fn report_setting(self, validator: &mut Validator<'_>, path: &FieldPath) {
        match self {
            Waf::External => validator.partly_ignored(path, "ModSecurity is left to the WAF in front"),
            Waf::Absent => {
                let problem = format_args!(
                    "it is not supported. Run a WAF as docs/tasks/waf.md shows, and then \
                     set {EXTERNAL_WAF} on the IngressClass"
                );
                validator.invalid::<()>(path, problem);
            }
        }
    }
}

/// A class that one of our Gateways serves.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ManagedIngressClass {
    pub(super) key: ObjectKey,
    pub(crate) gateway: ObjectKey,
    config_map: Option<ObjectKey>,
    pub(super) config: NginxConfig,
    /// Whether the settings that an Ingress makes for a whole host also apply to other namespaces' Ingresses of that host.
    pub(super) shares_hosts: bool,
    pub(super) allows_external_names: bool,
    /// Whether `ssl-passthrough` has an effect. Turning it off imitates an ingress-nginx that runs without
    /// `--enable-ssl-passthrough`.
    pub(super) allows_passthrough: bool,
    pub(super) waf: Waf,
    /// The highest risk that an annotation may have, on ingress-nginx's scale for `annotations-risk-level`.
    pub(super) risk_level: Risk,
    pub(super) http_snippet: HttpSnippet,
    pub(crate) publishes_status: bool,
    /// The value of the label `controller_class`. `None` unless the class's Ingresses are counted in the metrics of
    /// ingress-nginx.
    pub(super) metrics_class: Option<Arc<str>>,
    /// The Service for error pages.
    pub(super) default_backend: Option<ObjectKey>,
    /// The rules of `block-user-agents` and `block-referers`.
    pub(super) blocked_headers: Vec<AuthorizationRule>,
    /// The listener settings from the ConfigMap. `None` unless the class has `portcullis.dev/configure-gateway`.
    pub(super) defaults: Option<Arc<GatewayDefaults>>,
    /// The problems of the class and its ConfigMap. An error among them closes all Ingresses of the class.
    pub(crate) findings: Vec<Finding>,
}

impl ManagedIngressClass {
    /// The findings as diagnostics. A finding about a key of the ConfigMap points to that key in the ConfigMap. All other
    /// findings point to the class.
    pub(crate) fn diagnostics(&self) -> impl Iterator<Item = Diagnostic> {
        self.findings.iter().map(|finding| {
            if let Some(map) = &self.config_map
                && let [_, Step::Key(name)] = finding.path.steps()
                && finding.path == config_field(name)
            {
                return Diagnostic { path: FieldPath::of("data").key(name), ..finding.diagnostic(map) };
            }
            finding.diagnostic(&self.key)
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

        // A class that still names ingress-nginx as its controller probably relies on that controller's ConfigMap.
        let has_our_controller = class_controller(&class) != NGINX_CONTROLLER;
        if !has_our_controller && class_config_map(&class).is_none() {
            validator.add([missing_config_map_warning()]);
        }

        let config = read_config(&mut validator, &class).unwrap_or_default();
        let configures_gateway = flag(&class, CONFIGURE_GATEWAY) == Some(true);
        let waf = Waf::from_class(&class);
        report_keys(&mut validator, &config, configures_gateway, waf);

        Some(Arc::new(ManagedIngressClass {
            key: self.key.clone(),
            gateway,
            allows_external_names: flag(&class, EXTERNAL_NAMES) == Some(true),
            allows_passthrough: flag(&class, SSL_PASSTHROUGH) != Some(false),
            waf,
            risk_level: risk_level(&mut validator, &config),
            http_snippet: HttpSnippet::read(&mut validator, &config),
            metrics_class: metrics_class(&mut validator, &class),
            default_backend: class_default_backend(&class),
            blocked_headers: blocked_headers(&mut validator, &config),
            defaults: configures_gateway.then(|| Arc::new(GatewayDefaults::read(&mut validator, &config))),
            config_map: class_config_map(&class),
            config,
            shares_hosts: flag(&class, SHARED_HOSTS) == Some(true),
            publishes_status: flag(&class, PUBLISH_STATUS).unwrap_or(has_our_controller),
            findings: validator.finish(),
        }))
    }
}

/// The label `controller_class`, if the class asks for the metrics of ingress-nginx and the engine has them.
fn metrics_class(validator: &mut Validator<'_>, class: &IngressClass) -> Option<Arc<str>> {
    if flag(class, NGINX_METRICS) != Some(true) {
        return None;
    }
    if !validator.view.engine().has(Capability::NginxMetrics) {
        validator.ignored(&annotation_field(NGINX_METRICS), "only the native engine has these metrics");
        return None;
    }
    Some(class_controller(class).into())
}

/// The warning for a class of ingress-nginx's controller that does not name its ConfigMap.
fn missing_config_map_warning() -> Finding {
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

/// The keys of the classes whose Ingresses may attach to `parent`. The store indexes Ingresses by these keys.
pub(crate) fn class_keys(view: &View<'_>, parent: &ObjectKey) -> Vec<ObjectKey> {
    if parent.kind != Kind::Gateway {
        return Vec::new();
    }
    let mut keys = view.attached(Kind::IngressClass, parent);
    if !keys.is_empty() {
        // One of these classes may be the default class, so add the key of Ingresses without a class. It has an empty name.
        keys.push(Ingress::default().class_key());
    }
    keys
}

/// The value of a class's boolean annotation. `None` if it is absent or not a boolean.
fn flag(class: &IngressClass, name: &str) -> Option<bool> {
    parse_flag(class.metadata.annotations.as_ref()?.get(name)?)
}

/// Reports misspelt annotations, and flags that are not booleans. A misspelt reference to the ConfigMap is an error,
/// because the protections in the ConfigMap would not apply.
fn report_unknown_annotations(validator: &mut Validator<'_>, class: &IngressClass) {
    let known = [CONFIG_MAP_ANNOTATION, DEFAULT_BACKEND_ANNOTATION];
    for (key, value) in class.metadata.annotations.iter().flatten() {
        let path = annotation_field(key);

        // Find the annotation that this key is, or is a misspelling of: one that is at most 4 edits away.
        match nearest_within(4, key, known.into_iter().chain(FLAGS)) {
            Some(CONFIG_MAP_ANNOTATION) if key != CONFIG_MAP_ANNOTATION => {
                validator.invalid::<()>(&path, format_args!("did you mean {CONFIG_MAP_ANNOTATION}?"));
            }
            Some(intended) if key != intended => {
                validator.ignored(&path, format_args!("did you mean {intended}?"));
            }
            Some(name) if FLAGS.contains(&name) && parse_flag(value).is_none() => {
                validator.ignored(&path, "it is neither true nor false");
            }
            _ => {}
        }
    }
}

/// The protective key, such as an allow list, that the user may have meant by the unknown key `name`. The name may be
/// that of the corresponding annotation, or a misspelling by up to 2 edits.
fn intended_protection(name: &str) -> Option<ConfigKey> {
    let name = name.strip_prefix(ANNOTATION_PREFIX).unwrap_or(name);
    match Annotation::from_name(name) {
        Some(Annotation::AllowlistSourceRange) => Some(ConfigKey::WhitelistSourceRange),
        Some(Annotation::AuthUrl) => Some(ConfigKey::GlobalAuthUrl),
        _ => ConfigKey::from_name(nearest_within(2, name, ConfigKey::protections().map(ConfigKey::name))?),
    }
}

/// Reads the ConfigMap that the class names. `None` if it names none, or after reporting an error.
fn read_config(validator: &mut Validator<'_>, class: &IngressClass) -> Option<NginxConfig> {
    if !class.metadata.annotations.as_ref()?.contains_key(CONFIG_MAP_ANNOTATION) {
        return None;
    }

    let path = annotation_field(CONFIG_MAP_ANNOTATION);
    let Some(key) = class_config_map(class) else {
        return validator.invalid(&path, "must be namespace/name");
    };
    let Some(map) = validator.view.config_map(&key) else {
        return validator.invalid(&path, format_args!("{key} {}", absence(validator.view, &key)));
    };
    Some(NginxConfig::new(&map))
}

/// Reads `annotations-risk-level`. Without that key, annotations of any risk are allowed. Snippets, which have the
/// highest risk, then need only `allow-snippet-annotations`.
fn risk_level(validator: &mut Validator<'_>, config: &NginxConfig) -> Risk {
    let Some(text) = config.get(ConfigKey::AnnotationsRiskLevel) else { return Risk::Critical };
    let level = Risk::ALL.into_iter().find(|risk| risk.name().eq_ignore_ascii_case(text));
    level.unwrap_or_else(|| {
        let problem = "it is none of Low, Medium, High and Critical, and so counts as Low";
        validator.partly_ignored(&config_field(ConfigKey::AnnotationsRiskLevel), problem);
        Risk::Low
    })
}

/// The rules of `block-user-agents` and `block-referers`.
fn blocked_headers(validator: &mut Validator<'_>, config: &NginxConfig) -> Vec<AuthorizationRule> {
    let by_user_agent = blocked_header(validator, config, ConfigKey::BlockUserAgents, "user-agent");
    let by_referer = blocked_header(validator, config, ConfigKey::BlockReferers, "referer");
    by_user_agent.into_iter().chain(by_referer).collect()
}

/// The rule that denies requests whose `header` matches an item of `key`. `None` if the key is absent or invalid.
fn blocked_header(
    validator: &mut Validator<'_>,
    config: &NginxConfig,
    key: ConfigKey,
    header: &str,
) -> Option<AuthorizationRule> {
    let pattern = match any_key(config.get(key)?.split(',')) {
        Ok(pattern) => pattern,
        Err(error) => return validator.invalid(&config_field(key), error),
    };
    Some(AuthorizationRule {
        name: key.name().into(),
        action: AuthorizationAction::Deny,
        header_pattern: Some((HeaderName::new(header)?, pattern)),
        ..AuthorizationRule::default()
    })
}

/// Reports the keys of the ConfigMap that do not have their full effect.
fn report_keys(validator: &mut Validator<'_>, config: &NginxConfig, configures_gateway: bool, waf: Waf) {
    for (name, value) in config.entries() {
        let path = config_field(name);
        let Some(key) = ConfigKey::from_name(name) else {
            // A misnamed protection would silently not apply, so it is an error. It is not one if the right key is set too.
            match intended_protection(name).filter(|intended| !config.has(*intended)) {
                Some(intended) => {
                    validator.invalid::<()>(&path, format_args!("it is unknown: did you mean {intended}?"));
                }
                None if ACCESS_LOG_PATH_KEYS.contains(&name) => log_paths::report(validator, name, value),
                None if is_known_to_ingress_nginx(name) => {
                    validator.partly_ignored(&path, "it has no effect");
                }
                None => validator.report(&INGRESS_SETTING_UNKNOWN, &path, "ingress-nginx has no such key"),
            }
            continue;
        };

        // A key that configures listeners takes effect only if the class has the flag `configure-gateway`. A key that is
        // turned off is not reported when that flag is missing.
        let lacks_gateway_flag =
            key.definition().scope == Scope::Gateway && !configures_gateway && !is_off(value);
        if !lacks_gateway_flag {
            report_support(validator, key, value, waf);
            continue;
        }

        let problem = format_args!("it has no effect unless the IngressClass has {CONFIGURE_GATEWAY}");
        if key != ConfigKey::SslProtocols {
            validator.partly_ignored(&path, problem);
        } else if requires_tls13(config) {
            // Ignoring `ssl-protocols` matters only if it excludes TLS 1.2. The listener would then allow a version that the
            // user has forbidden, so this is an error.
            validator.invalid::<()>(&path, problem);
        }
    }
}

/// Reports a known key of the ConfigMap if we do not fully support it with this value.
fn report_support(validator: &mut Validator<'_>, key: ConfigKey, value: &str, waf: Waf) {
    let Definition { support, note, .. } = *key.definition();
    let path = config_field(key);
    match support {
        Support::NativeOrIgnored if !validator.view.engine().has(Capability::AllNginxSettings) => {
            validator.ignored(&path, "only the native engine supports it");
        }
        Support::Both | Support::Native | Support::NativeOrIgnored => {}

        // Turning off a feature that we lack changes nothing.
        Support::Closes | Support::NeedsWaf if is_off(value) => {}
        Support::NeedsWaf => waf.report_setting(validator, &path),
        Support::Closes => {
            validator.invalid::<()>(&path, format_args!("it is not supported. {note}"));
        }
        Support::Tuning => validator.report(&INGRESS_TUNING_IGNORED, &path, "it is not needed"),
        Support::Removed => {
            validator.report(&INGRESS_SETTING_UNKNOWN, &path, format_args!("it has no effect. {note}"));
        }

        // Turning on a feature that is always on changes nothing.
        Support::AlwaysOn if !is_off(value) => {}
        Support::Ignored | Support::AlwaysOn => {
            validator.partly_ignored(&path, format_args!("it has no effect. {note}"));
        }
    }
}
