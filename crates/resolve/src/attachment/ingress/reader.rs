//! Reads the annotations of an Ingress. The reader remembers which annotations were asked for, so that at the end it can
//! report the remaining ones as having no effect.
//!
//! A *protection* is an annotation that restricts access, such as an allow list. If its value cannot be parsed, that is an
//! error, which *closes* the Ingress: all its paths respond with an error. For other annotations, such a value is only a
//! warning, and the default applies, as in ingress-nginx.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::sync::Arc;

use portcullis_api::ingress::{
    ANNOTATION_PREFIX, Annotation, ConfigKey, Definition, Ingress, Risk, Role, Support, ValueType,
};
use portcullis_api::spelling::{nearest, nearest_within};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::GeoIpVariable;

use super::class::ManagedIngressClass;
use super::variables::VariableUses;
use super::{other_controllers, snippets};
use crate::base::causes::{
    INGRESS_CLOSED, INGRESS_SETTING_IGNORED, INGRESS_SETTING_UNKNOWN, INGRESS_TUNING_IGNORED,
};
use crate::base::engine::{Capability, Source};
use crate::base::finding::Finding;
use crate::base::validator::{ValidationCauses, Validator};
use crate::base::view::View;

pub(super) static CAUSES: ValidationCauses = ValidationCauses {
    invalid: &INGRESS_CLOSED,
    not_permitted: &INGRESS_CLOSED,
    ignored: &INGRESS_SETTING_IGNORED,
    deprecated: &INGRESS_SETTING_IGNORED,
};

/// The value of an annotation or a ConfigMap key. It is never empty.
pub(super) struct Setting<'a> {
    pub(super) text: &'a str,
    pub(super) path: FieldPath,
}

impl<'a> Setting<'a> {
    /// The comma-separated items of the value, without empty ones.
    pub(super) fn items(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.text.split(',').map(str::trim).filter(|item| !item.is_empty())
    }
}

/// The state of reading one Ingress: its annotations, the ConfigMap of its class, and the findings so far.
pub(super) struct AnnotationReader<'a> {
    pub(super) validator: Validator<'a>,
    pub(super) key: &'a ObjectKey,
    pub(super) ingress: &'a Ingress,
    pub(super) class: &'a ManagedIngressClass,
    /// The variables that the snippets set, as far as they have been read.
    pub(super) variables: Vec<Arc<str>>,
    /// The GeoIP variables that templates have used, and for which no lookup directive has been generated yet.
    pub(super) geo_ip_variables: Vec<GeoIpVariable>,
    pub(super) uses: VariableUses,
    /// The annotations that have been read.
    read: Vec<Annotation>,
}

impl<'a> AnnotationReader<'a> {
    pub(super) fn new(
        view: &'a View<'a>,
        key: &'a ObjectKey,
        ingress: &'a Ingress,
        class: &'a ManagedIngressClass,
    ) -> Self {
        AnnotationReader {
            validator: Validator::new(view).with_causes(&CAUSES),
            key,
            ingress,
            class,
            variables: Vec::new(),
            geo_ip_variables: Vec::new(),
            uses: VariableUses {
                empty: snippets::empty_variables(ingress, &class.config),
                ..VariableUses::default()
            },
            read: Vec::new(),
        }
    }

    /// The value of an annotation. `None` if it is absent or not supported. This marks the annotation as read, so it is not
    /// reported as having no effect.
    pub(super) fn get(&mut self, annotation: Annotation) -> Option<Setting<'a>> {
        let text = self.ingress.value_of(annotation)?;
        if !self.is_supported(annotation.definition()) {
            return None;
        }
        self.read.push(annotation);
        Some(Setting { text, path: nginx_field(annotation) })
    }

    /// The value of a key in the class's ConfigMap. `None` if it is absent or not supported.
    pub(super) fn config(&self, key: ConfigKey) -> Option<Setting<'a>> {
        let text = self.class.config.get(key)?;
        if !self.is_supported(key.definition()) {
            return None;
        }
        Some(Setting { text, path: config_field(key) })
    }

    /// Whether a setting is supported with the current engine, which is Envoy or our own (*native*) proxy.
    fn is_supported(&self, Definition { support, .. }: &Definition) -> bool {
        let is_ignored = *support == Support::NativeOrIgnored
            && !self.validator.view.engine().has(Capability::AllNginxSettings);
        support.is_implemented() && !is_ignored
    }

    /// The value of an annotation, or else of the ConfigMap key that is its default.
    pub(super) fn inherited(&mut self, annotation: Annotation) -> Option<Setting<'a>> {
        self.get(annotation).or_else(|| self.config(annotation.default_key()?))
    }

    /// Parses a boolean. `None` after warning of any other value.
    pub(super) fn flag(&mut self, value: &Setting<'_>) -> Option<bool> {
        parse_flag(value.text).or_else(|| self.ignored(value, "it is neither true nor false"))
    }

    /// The boolean value of an annotation, or else of its [default in the ConfigMap](Self::inherited), or else `default`.
    pub(super) fn is_on(&mut self, annotation: Annotation, default: bool) -> bool {
        self.inherited(annotation).and_then(|value| self.flag(&value)).unwrap_or(default)
    }

    /// The boolean value of a key that only the ConfigMap has, or else `default`.
    pub(super) fn is_on_in_config(&mut self, key: ConfigKey, default: bool) -> bool {
        self.config(key).and_then(|value| self.flag(&value)).unwrap_or(default)
    }

    /// The number in an annotation, or else in its [default in the ConfigMap](Self::inherited).
    pub(super) fn number(&mut self, annotation: Annotation, range: RangeInclusive<u32>) -> Option<u32> {
        let value = self.inherited(annotation)?;
        self.in_range(&value, range)
    }

    /// The number under a key that only the ConfigMap has.
    pub(super) fn configured_number(&mut self, key: ConfigKey, range: RangeInclusive<u32>) -> Option<u32> {
        let value = self.config(key)?;
        self.in_range(&value, range)
    }

    /// Parses a number that must be in `range`. `None` after warning of any other value.
    pub(super) fn in_range<T: std::str::FromStr + PartialOrd + Display>(
        &mut self,
        value: &Setting<'_>,
        range: RangeInclusive<T>,
    ) -> Option<T> {
        if value.text.parse::<i64>().is_err() {
            self.validator.report(
                &INGRESS_SETTING_UNKNOWN,
                &value.path,
                "it is not a plain number, so the default applies",
            );
            return None;
        }

        match value.text.parse() {
            Ok(number) if range.contains(&number) => Some(number),
            _ => self
                .ignored(value, format_args!("it is not a number from {} to {}", range.start(), range.end())),
        }
    }

    /// The object of the Ingress's namespace that a value names. `None` after reporting that it names none there.
    pub(super) fn object(&mut self, value: &Setting<'_>, kind: Kind) -> Option<ObjectKey> {
        let key = self.ingress.local_object(kind, value.text);
        key.or_else(|| self.invalid(value, format_args!("must name a {kind} of the Ingress's namespace")))
    }

    /// Reports a value that closes the Ingress. Returns `None`, for the caller to pass on.
    pub(super) fn invalid<T>(&mut self, value: &Setting<'_>, problem: impl Display) -> Option<T> {
        self.validator.invalid(&value.path, problem)
    }

    /// The result of parsing a value. `None` after reporting its error, which closes the Ingress.
    pub(super) fn valid<T>(&mut self, value: &Setting<'_>, parsed: Result<T, impl Display>) -> Option<T> {
        match parsed {
            Ok(parsed) => Some(parsed),
            Err(error) => self.invalid(value, error),
        }
    }

    /// Closes the Ingress and returns `None` if the engine is Envoy, which does not support this setting.
    pub(super) fn require_native(&mut self, value: &Setting<'_>) -> Option<()> {
        self.require_native_for(value, "it")
    }

    /// Closes the Ingress and returns `None` if the engine is Envoy, which does not support `part` of this setting.
    pub(super) fn require_native_for(&mut self, value: &Setting<'_>, part: &str) -> Option<()> {
        if !self.validator.view.engine().has(Capability::AllNginxSettings) {
            return self.invalid(value, format_args!("only the native engine supports {part}"));
        }
        Some(())
    }

    /// Reports a value that has no effect. Returns `None`, for the caller to pass on.
    pub(super) fn ignored<T>(&mut self, value: &Setting<'_>, reason: impl Display) -> Option<T> {
        self.validator.ignored(&value.path, reason);
        None
    }

    /// Reports the schema violations that were found when the Ingress was loaded from a file. In a cluster they are not
    /// reported: the API server has accepted the Ingress, and a field that seems unknown may just be newer than we are.
    pub(super) fn report_problems(&mut self) {
        if self.validator.view.engine().source != Source::Files {
            return;
        }
        for problem in &self.ingress.problems {
            let finding = Finding::new(&INGRESS_CLOSED, problem.path.clone(), problem.message.as_str());
            self.validator.add([Finding { hint: Some(problem.hint().to_owned().into()), ..finding }]);
        }
    }

    /// Why the class does not allow an annotation with this value. `None` if it does.
    fn prohibition(&self, name: &str, value: &str) -> Option<String> {
        let level = self.class.risk_level;
        let risk = Annotation::from_name(name).map_or(Risk::Low, |annotation| annotation.definition().risk);
        if risk > level {
            return Some(format!(
                "its risk is {}, and annotations-risk-level is {}",
                risk.name(),
                level.name()
            ));
        }

        let blocklist = self.config(ConfigKey::AnnotationValueWordBlocklist)?;
        let word = blocklist.items().find(|word| value.contains(word))?;
        Some(format!("it has {word:?}, which is in annotation-value-word-blocklist"))
    }

    /// Whether the Ingress has this annotation, and the class does not allow it.
    pub(super) fn is_forbidden(&self, annotation: Annotation) -> bool {
        let value = self.ingress.value_of(annotation);
        value.is_some_and(|value| self.prohibition(annotation.name(), value).is_some())
    }

    /// Whether the Ingress has any annotation that the class does not allow.
    pub(super) fn has_forbidden(&self) -> bool {
        self.ingress.nginx_annotations().any(|(name, value)| self.prohibition(name, value).is_some())
    }

    /// Reports each annotation that the class does not allow as an error. `get` still returns such an annotation, because it
    /// may determine which requests the Ingress matches, and so which requests must get the error.
    pub(super) fn report_forbidden(&mut self) {
        for (name, value) in self.ingress.nginx_annotations() {
            if let Some(problem) = self.prohibition(name, value) {
                self.validator.invalid::<()>(&nginx_field(name), problem);
            }
        }
    }

    /// Reports the annotations that have not been read, and misplaced or misspelt protections. `reason` says why an
    /// annotation that we support has no effect here.
    pub(super) fn report_unread(&mut self, reason: &str) {
        for (name, value) in self.ingress.nginx_annotations() {
            match Annotation::from_name(name) {
                Some(annotation) if self.read.contains(&annotation) => {}
                Some(annotation) => self.report_unused(annotation, value, reason),
                None => self.report_unknown(name, value),
            }
        }

        other_controllers::report_protections(self);
        for (path, intended) in stray_protections(self.ingress) {
            self.validator.invalid::<()>(
                &path,
                format_args!("did you mean the annotation {ANNOTATION_PREFIX}{intended}?"),
            );
        }
    }

    /// Reports a known annotation that has not been read, according to how far it is supported.
    fn report_unused(&mut self, annotation: Annotation, value: &str, reason: &str) {
        let Definition { support, role, note, value: value_type, .. } = *annotation.definition();
        let path = nginx_field(annotation);
        let validator = &mut self.validator;
        // An empty protection is probably a mistake, and so an error. The exceptions are a snippet and a deny list, which
        // can sensibly be empty.
        let may_be_empty = value_type == ValueType::Snippet || annotation == Annotation::DenylistSourceRange;
        if value.is_empty() && role == Role::Protection && !may_be_empty {
            validator.invalid::<()>(
                &path,
                "it is empty, as after a template's missing value: set it or remove it",
            );
            return;
        }

        if let Some(needed) = prerequisite(annotation)
            && self.ingress.value_of(needed).is_none_or(is_off)
        {
            validator.report(
                &INGRESS_SETTING_UNKNOWN,
                &path,
                format_args!("it has no effect without {needed}"),
            );
            return;
        }

        match support {
            Support::NativeOrIgnored if !validator.view.engine().has(Capability::AllNginxSettings) => {
                validator.ignored(&path, "only the native engine supports it");
            }
            Support::Both | Support::Native | Support::NativeOrIgnored => {
                validator.ignored(&path, if value.is_empty() { "it is empty" } else { reason });
            }
            Support::Closes | Support::NeedsWaf if is_off(value) => {}
            Support::NeedsWaf => self.class.waf.report_setting(validator, &path),
            Support::Closes => {
                validator.report(&INGRESS_CLOSED, &path, format_args!("it is not supported. {note}"));
            }
            Support::Removed => validator.report(&INGRESS_SETTING_UNKNOWN, &path, note),
            Support::AlwaysOn if !is_off(value) => {}
            Support::Ignored | Support::AlwaysOn => {
                validator.partly_ignored(&path, format_args!("it has no effect. {note}"));
            }
            Support::Tuning => validator.report(&INGRESS_TUNING_IGNORED, &path, note),
        }
    }

    /// Warns of an annotation that ingress-nginx does not have. A misspelt protection is skipped, because it is an error,
    /// which [`stray_protections`] finds.
    fn report_unknown(&mut self, name: &str, value: &str) {
        if intended_protection(self.ingress, name, value).is_some() {
            return;
        }
        let suggestion = intended_annotation(name).map(|known| format!(": did you mean {known}?"));
        let problem = format_args!("there is no such annotation{}", suggestion.unwrap_or_default());
        self.validator.report(&INGRESS_SETTING_UNKNOWN, &nginx_field(name), problem);
    }
}

/// Finds the *stray* protections: keys that seem meant as a protective annotation, but are misspelt, have a wrong prefix, or
/// are among the labels. Each comes with the annotation that was probably meant.
pub(super) fn stray_protections(ingress: &Ingress) -> Vec<(FieldPath, Annotation)> {
    let mut strays = Vec::new();
    for (field, entries) in
        [("annotations", &ingress.metadata.annotations), ("labels", &ingress.metadata.labels)]
    {
        let Some(entries) = entries else { continue };
        for (key, value) in entries {
            if is_off(value.trim()) {
                continue;
            }
            let (prefix, name) = split_key(key);
            let resembles_our_prefix = prefix.contains("ingress") || prefix.contains("nginx");
            if resembles_our_prefix
                && !other_controllers::is_known_prefix(prefix)
                && let Some(intended) = intended_protection(ingress, name, value)
            {
                strays.push((FieldPath::of("metadata").field(field).key(key), intended));
            }
        }
    }
    strays
}

/// Splits a key into its prefix and name, even if the slash between them is missing or is another character. A key
/// without any prefix gets the prefix `ingress`, so that `stray_protections` examines it.
fn split_key(key: &str) -> (&str, &str) {
    let parts = key.rsplit_once('/').or_else(|| key.split_once(".io")).or_else(|| key.rsplit_once('.'));
    let (prefix, name) = parts.unwrap_or(("ingress", key));
    (prefix, name.trim_start_matches(|c: char| c.is_ascii_punctuation()))
}

/// The protective annotation whose name is at most 2 edits away from `name`. `None` if the mistake does no harm: the Ingress
/// also has the right annotation, or `value` is a snippet that protects nothing.
fn intended_protection(ingress: &Ingress, name: &str, value: &str) -> Option<Annotation> {
    let nearest = nearest_within(2, name, Annotation::protections().map(Annotation::name))?;
    let intended = Annotation::from_name(nearest).filter(|intended| !ingress.has(*intended))?;
    let is_harmless = intended.definition().value == ValueType::Snippet && snippets::protects_nothing(value);
    (!is_harmless).then_some(intended)
}

/// The annotation without which ingress-nginx does not read this one.
fn prerequisite(annotation: Annotation) -> Option<Annotation> {
    use Annotation as A;
    Some(match annotation {
        A::AuthMethod
        | A::AuthResponseHeaders
        | A::AuthProxySetHeaders
        | A::AuthRequestRedirect
        | A::AuthSignin
        | A::AuthSigninRedirectParam
        | A::AuthSnippet
        | A::AuthCacheKey
        | A::AuthCacheDuration => A::AuthUrl,
        A::AuthRealm => A::AuthType,
        A::CorsAllowOrigin
        | A::CorsAllowMethods
        | A::CorsAllowHeaders
        | A::CorsAllowCredentials
        | A::CorsExposeHeaders
        | A::CorsMaxAge => A::EnableCors,
        A::SessionCookieName
        | A::SessionCookiePath
        | A::SessionCookieMaxAge
        | A::SessionCookieExpires
        | A::SessionCookieDomain
        | A::SessionCookieSamesite
        | A::SessionCookieSecure => A::Affinity,
        A::PermanentRedirectCode => A::PermanentRedirect,
        A::TemporalRedirectCode => A::TemporalRedirect,
        _ => return None,
    })
}

/// The annotation to suggest for an unknown name.
fn intended_annotation(name: &str) -> Option<Annotation> {
    // By spelling alone, a name with `whitelist` or `allowlist` would lead to `limit-whitelist`. That only exempts clients
    // from rate limits, and the user most likely wants to restrict access.
    if !name.starts_with("limit") && (name.contains("whitelist") || name.contains("allowlist")) {
        return Some(Annotation::AllowlistSourceRange);
    }
    if matches!(name, "secure-backends" | "grpc-backend") {
        // `backend-protocol` has replaced these two annotations.
        return Some(Annotation::BackendProtocol);
    }
    Annotation::from_name(nearest(name, Annotation::ALL.iter().map(|annotation| annotation.name()))?)
}

/// Whether a value turns its setting off.
pub(super) fn is_off(value: &str) -> bool {
    ["", "0", "false", "off"].iter().any(|off| value.eq_ignore_ascii_case(off))
}

/// Parses a boolean as ingress-nginx does, that is, like Go's `strconv.ParseBool`.
pub(super) fn parse_flag(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

pub(super) fn annotation_field(key: &str) -> FieldPath {
    FieldPath::of("metadata").field("annotations").key(key)
}

/// The field of the annotation with this name under ingress-nginx's prefix.
pub(super) fn nginx_field(name: impl AsRef<str>) -> FieldPath {
    annotation_field(&format!("{ANNOTATION_PREFIX}{}", name.as_ref()))
}

/// A key of the class's ConfigMap, as messages name it.
pub(super) fn config_field(name: impl AsRef<str>) -> FieldPath {
    FieldPath::of("ConfigMap").key(name.as_ref())
}
