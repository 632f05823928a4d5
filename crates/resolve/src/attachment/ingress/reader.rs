//! Reads the annotations of an Ingress, and reports those that nothing has read.
//!
//! A value that cannot be parsed is an error if it may protect. Otherwise it is a warning, and the default applies, as
//! in ingress-nginx.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::sync::Arc;

use portcullis_api::ingress::{ANNOTATION_PREFIX, Ingress};
use portcullis_api::spelling::{nearest, nearest_within};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::GeoIpVariable;

use super::class::ManagedIngressClass;
use super::support::{ANNOTATIONS, CONFIG_KEYS, Support, Table, is_off, support_of};
use crate::base::causes::{
    INGRESS_CLOSED, INGRESS_SETTING_IGNORED, INGRESS_SETTING_UNKNOWN, INGRESS_TUNING_IGNORED,
};
use crate::base::engine::Source;
use crate::base::finding::Finding;
use crate::base::validator::{ValidationCauses, Validator};
use crate::base::view::View;

pub(super) static CAUSES: ValidationCauses = ValidationCauses {
    invalid: &INGRESS_CLOSED,
    not_permitted: &INGRESS_CLOSED,
    ignored: &INGRESS_SETTING_IGNORED,
    deprecated: &INGRESS_SETTING_IGNORED,
};

/// The annotations whose absence opens a path, so that a misspelt or misplaced one is an error.
const PROTECTIONS: [&str; 11] = [
    "allowlist-source-range",
    "auth-secret",
    "auth-tls-match-cn",
    "auth-tls-secret",
    "auth-type",
    "auth-url",
    "configuration-snippet",
    "denylist-source-range",
    "server-snippet",
    "ssl-passthrough",
    "whitelist-source-range",
];

/// The value of an annotation or a ConfigMap key. It is never empty.
pub(super) struct Setting<'a> {
    pub(super) text: &'a str,
    pub(super) path: FieldPath,
}

impl<'a> Setting<'a> {
    /// Its items, which commas separate.
    pub(super) fn items(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.text.split(',').map(str::trim).filter(|item| !item.is_empty())
    }
}

pub(super) struct AnnotationReader<'a> {
    pub(super) validator: Validator<'a>,
    pub(super) key: &'a ObjectKey,
    pub(super) ingress: &'a Ingress,
    pub(super) class: &'a ManagedIngressClass,
    /// The variables that the snippets set, as far as they have been read.
    pub(super) variables: Vec<Arc<str>>,
    /// Those that have been used, and that no directive sets yet.
    pub(super) geo_ip_variables: Vec<GeoIpVariable>,
    read: Vec<&'static str>,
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
            read: Vec::new(),
        }
    }

    /// An annotation, which then counts as having an effect.
    pub(super) fn get(&mut self, name: &'static str) -> Option<Setting<'a>> {
        let text = self.ingress.annotation(name)?;
        self.is_supported(ANNOTATIONS, name).then_some(())?;
        self.read.push(name);
        Some(Setting { text, path: nginx_field(name) })
    }

    /// A key of the class's ConfigMap.
    pub(super) fn config(&self, name: &str) -> Option<Setting<'a>> {
        Some(Setting { text: self.class.config.get(name)?, path: config_field(name) })
            .filter(|_| self.is_supported(CONFIG_KEYS, name))
    }

    fn is_supported(&self, table: Table, name: &str) -> bool {
        match support_of(table, name) {
            Some((Support::Both | Support::Native | Support::Gateway, _)) => true,
            Some((Support::NativeOrIgnored, _)) => !self.validator.view.engine().is_envoy(),
            _ => false,
        }
    }

    /// An annotation, or else its default in the ConfigMap.
    pub(super) fn inherited(&mut self, name: &'static str) -> Option<Setting<'a>> {
        self.get(name).or_else(|| self.config(name))
    }

    pub(super) fn flag(&mut self, value: &Setting<'_>) -> Option<bool> {
        parse_flag(value.text).or_else(|| self.ignored(value, "it is neither true nor false"))
    }

    /// An [inherited](Self::inherited) flag.
    pub(super) fn is_on(&mut self, name: &'static str, default: bool) -> bool {
        self.inherited(name).and_then(|value| self.flag(&value)).unwrap_or(default)
    }

    /// A flag that only the ConfigMap has.
    pub(super) fn is_configured(&mut self, name: &str, default: bool) -> bool {
        self.config(name).and_then(|value| self.flag(&value)).unwrap_or(default)
    }

    /// An [inherited](Self::inherited) number.
    pub(super) fn number(&mut self, name: &'static str, range: RangeInclusive<u32>) -> Option<u32> {
        let value = self.inherited(name)?;
        self.in_range(&value, range)
    }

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
        let number = value.text.parse().ok().filter(|number| range.contains(number));
        number.or_else(|| {
            self.ignored(value, format_args!("it is not a number from {} to {}", range.start(), range.end()))
        })
    }

    /// The object of the Ingress's namespace that a value names.
    pub(super) fn object(&mut self, value: &Setting<'_>, kind: Kind) -> Option<ObjectKey> {
        let key = self.ingress.local_object(kind, value.text);
        key.or_else(|| self.invalid(value, format_args!("must name a {kind} of the Ingress's namespace")))
    }

    /// Reports a value that closes the Ingress. Returns `None`, for the caller to pass on.
    pub(super) fn invalid<T>(&mut self, value: &Setting<'_>, problem: impl Display) -> Option<T> {
        self.validator.invalid(&value.path, problem)
    }

    /// The result of parsing a value, whose error closes the Ingress.
    pub(super) fn valid<T>(&mut self, value: &Setting<'_>, parsed: Result<T, impl Display>) -> Option<T> {
        parsed.map_or_else(|error| self.invalid(value, error), Some)
    }

    /// Closes the Ingress if the engine is Envoy.
    pub(super) fn require_native(&mut self, value: &Setting<'_>) -> Option<()> {
        self.require_native_for(value, "it")
    }

    /// The same for a part of a value.
    pub(super) fn require_native_for(&mut self, value: &Setting<'_>, part: &str) -> Option<()> {
        match self.validator.view.engine().is_envoy() {
            true => self.invalid(value, format_args!("only the native engine supports {part}")),
            false => Some(()),
        }
    }

    /// Reports a value that has no effect. Returns `None`, for the caller to pass on.
    pub(super) fn ignored<T>(&mut self, value: &Setting<'_>, reason: impl Display) -> Option<T> {
        self.validator.ignored(&value.path, reason);
        None
    }

    /// Reports what admission found. In a cluster, the API server has judged that, and may know more fields.
    pub(super) fn report_problems(&mut self) {
        if self.validator.view.engine().source != Source::Files {
            return;
        }
        for problem in &self.ingress.problems {
            let finding = Finding::new(&INGRESS_CLOSED, problem.path.clone(), problem.message.as_str());
            self.validator.add([Finding { hint: Some(problem.hint().to_owned().into()), ..finding }]);
        }
    }

    /// Reports the annotations that have not been read. `reason` is for those that we support.
    pub(super) fn report_unread(&mut self, reason: &str) {
        for (name, value) in self.ingress.nginx_annotations().filter(|(name, _)| !self.read.contains(name)) {
            let (path, validator) = (nginx_field(name), &mut self.validator);
            match support_of(ANNOTATIONS, name) {
                _ if value.is_empty()
                    && PROTECTIONS.contains(&name)
                    && !name.ends_with("snippet")
                    && !name.starts_with("deny") =>
                {
                    validator.invalid::<()>(
                        &path,
                        "it is empty, as after a template's missing value: set it or remove it",
                    );
                }
                Some((Support::NativeOrIgnored, _)) if validator.view.engine().is_envoy() => {
                    validator.ignored(&path, "only the native engine supports it");
                }
                Some((Support::Both | Support::Native | Support::NativeOrIgnored | Support::Gateway, _)) => {
                    validator.ignored(&path, if value.is_empty() { "it is empty" } else { reason });
                }
                Some((Support::Closes, _)) if is_off(value) => {}
                Some((Support::Closes, note)) => {
                    validator.report(&INGRESS_CLOSED, &path, format_args!("it is not supported. {note}"));
                }
                Some((Support::Removed, note)) => validator.report(&INGRESS_SETTING_UNKNOWN, &path, note),
                Some((Support::AlwaysOn, _)) if !is_off(value) => {}
                Some((Support::Ignored | Support::AlwaysOn, note)) => {
                    validator.partly_ignored(&path, format_args!("it has no effect. {note}"));
                }
                Some((Support::Tuning, note)) => validator.report(&INGRESS_TUNING_IGNORED, &path, note),
                None if intended_protection(self.ingress, name).is_some() => {}
                None => {
                    let suggestion =
                        intended_annotation(name).map(|known| format!(": did you mean {known}?"));
                    let problem =
                        format_args!("there is no such annotation{}", suggestion.unwrap_or_default());
                    validator.report(&INGRESS_SETTING_UNKNOWN, &path, problem);
                }
            }
        }
        for (path, intended) in stray_protections(self.ingress) {
            self.validator.invalid::<()>(
                &path,
                format_args!("did you mean the annotation {ANNOTATION_PREFIX}{intended}?"),
            );
        }
    }
}

/// The protections that are misspelt, have another prefix, or are among the labels, each with its right name.
pub(super) fn stray_protections(ingress: &Ingress) -> Vec<(FieldPath, &'static str)> {
    let mut found = Vec::new();
    for (field, entries) in
        [("annotations", &ingress.metadata.annotations), ("labels", &ingress.metadata.labels)]
    {
        for (key, _) in entries.iter().flatten().filter(|(_, value)| !is_off(value.trim())) {
            let (prefix, name) = split_key(key);
            if (prefix.contains("ingress") || prefix.contains("nginx"))
                && let Some(intended) = intended_protection(ingress, name)
            {
                found.push((FieldPath::of("metadata").field(field).key(key), intended));
            }
        }
    }
    found
}

/// The prefix and the name, also if the slash between them is missing or another character.
fn split_key(key: &str) -> (&str, &str) {
    let parts = key.rsplit_once('/').or_else(|| key.split_once(".io")).or_else(|| key.rsplit_once('.'));
    let (prefix, name) = parts.unwrap_or(("ingress", key));
    (prefix, name.trim_start_matches(|c: char| c.is_ascii_punctuation()))
}

fn intended_protection(ingress: &Ingress, name: &str) -> Option<&'static str> {
    nearest_within(2, name, PROTECTIONS.into_iter()).filter(|intended| ingress.annotation(intended).is_none())
}

fn intended_annotation(name: &str) -> Option<&'static str> {
    // The nearest name would be `limit-whitelist`, which restricts nobody.
    if !name.starts_with("limit") && (name.contains("whitelist") || name.contains("allowlist")) {
        return Some("allowlist-source-range");
    }
    if matches!(name, "secure-backends" | "grpc-backend") {
        return Some("backend-protocol"); // their successor
    }
    nearest(name, ANNOTATIONS.iter().flat_map(|(_, names, _)| names.split(' ')))
}

/// As Go's `strconv.ParseBool` reads it.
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

pub(super) fn nginx_field(name: &str) -> FieldPath {
    annotation_field(&format!("{ANNOTATION_PREFIX}{name}"))
}

/// A key of the class's ConfigMap, as messages name it.
pub(super) fn config_field(name: &str) -> FieldPath {
    FieldPath::of("ConfigMap").key(name)
}
