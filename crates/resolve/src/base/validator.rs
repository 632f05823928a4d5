//! Parses the values that several kinds of object share, and collects what is wrong with them.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::duration::Duration as ApiDuration;
use portcullis_api::envoy_proxy::telemetry::metrics::{self as api, StringMatchType};
use portcullis_api::http_route::PathMatchType;
use portcullis_api::quantity::ByteQuantity;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    CelCondition, Filter, FormatString, HeaderName, HeaderValue, Operator, Part, PathMatch, Pattern,
    StringMatch,
};
use serde_json::Value;

use crate::base::causes::{
    Cause, PATH_WILDCARD, POLICY_DEPRECATED_FIELD, POLICY_FIELD_IGNORED, POLICY_INVALID,
    POLICY_REF_NOT_PERMITTED,
};
use crate::base::engine::Source;
use crate::base::finding::Finding;
use crate::base::json_paths::matching_values;
use crate::base::pattern_budget::{check_budget, check_condition_budget};
use crate::base::unwatched::NOT_WATCHED;
use crate::base::view::View;

/// The shortest interval of health checks, outlier detection and DNS refreshes. All namespaces share the threads that run
/// them, so one namespace must not be able to keep those busy.
pub const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// The causes that a [`Validator`] reports, which depend on the kind of object.
pub(crate) struct ValidationCauses {
    pub(crate) invalid: &'static Cause,
    pub(crate) not_permitted: &'static Cause,
    pub(crate) ignored: &'static Cause,
    pub(crate) deprecated: &'static Cause,
}

static POLICY_CAUSES: ValidationCauses = ValidationCauses {
    invalid: &POLICY_INVALID,
    not_permitted: &POLICY_REF_NOT_PERMITTED,
    ignored: &POLICY_FIELD_IGNORED,
    deprecated: &POLICY_DEPRECATED_FIELD,
};

/// The warning for a path that is written like a glob, such as `/admin/*`. It does not match the paths that its author
/// meant, so any access control on it would miss them.
pub(crate) fn literal_wildcard(
    kind: &PathMatchType,
    value: &str,
    path: impl FnOnce() -> FieldPath,
) -> Option<Finding> {
    let effect = match kind {
        PathMatchType::Exact | PathMatchType::PathPrefix if value.contains('*') => "is matched literally",
        PathMatchType::RegularExpression if value.ends_with("/*") || value.contains("/*/") => {
            "is read as any number of slashes"
        }
        _ => return None,
    };
    let message = format!("the * in {value} {effect}, not as a wildcard");
    Some(Finding::new(&PATH_WILDCARD, path().field("value"), message))
}

/// Collects the findings about the settings of one object. A method that returns `None` has reported why, unless the
/// optional value that it was given is absent.
pub(crate) struct Validator<'a> {
    pub(crate) view: &'a View<'a>,
    pub(crate) causes: &'static ValidationCauses,
    findings: Vec<Finding>,
    /// The objects that the settings come from. Large regular expressions count against these objects' share of the memory
    /// budget for patterns.
    objects: &'a [ObjectKey],
}

impl<'a> Validator<'a> {
    /// A validator for settings without regular expressions. It has no objects, and so no share of the memory budget, and
    /// rejects every large regular expression.
    pub(crate) fn new(view: &'a View<'a>) -> Validator<'a> {
        Validator::for_objects(view, &[])
    }

    /// A validator for settings that may have regular expressions.
    pub(crate) fn for_objects(view: &'a View<'a>, objects: &'a [ObjectKey]) -> Validator<'a> {
        Validator { view, causes: &POLICY_CAUSES, findings: Vec::new(), objects }
    }

    /// Replaces the causes, which are a policy's by default.
    pub(crate) fn with_causes(self, causes: &'static ValidationCauses) -> Validator<'a> {
        Validator { causes, ..self }
    }

    /// The namespace that the settings come from. Empty if they have no object.
    pub(crate) fn namespace(&self) -> Arc<str> {
        self.objects.first().map_or_default(|object| Arc::clone(&object.namespace))
    }

    /// Whether any finding is an error.
    pub(crate) fn has_errors(&self) -> bool {
        self.error_count() > 0
    }

    pub(crate) fn error_count(&self) -> usize {
        self.findings.iter().filter(|finding| finding.is_error()).count()
    }

    /// The message of the first finding with this cause.
    pub(crate) fn first_message(&self, cause: &Cause) -> Option<Arc<str>> {
        self.findings
            .iter()
            .find(|finding| finding.cause == cause)
            .map(|finding| Arc::clone(&finding.message))
    }

    pub(crate) fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        self.findings.extend(findings);
    }

    pub(crate) fn finish(self) -> Vec<Finding> {
        self.findings
    }

    /// Reports a problem with any cause. The message begins with `path`.
    pub(crate) fn report(&mut self, cause: &'static Cause, path: &FieldPath, problem: impl Display) {
        self.findings.push(Finding::new(cause, path.clone(), format!("{path}: {problem}")));
    }

    /// Reports a value that makes the object invalid. Returns `None`, for the caller to pass on.
    pub(crate) fn invalid<T>(&mut self, path: &FieldPath, problem: impl Display) -> Option<T> {
        self.report(self.causes.invalid, path, problem);
        None
    }

    /// The result of parsing the value at `path`. `None` after reporting its error, which makes the object invalid.
    fn valid<T>(&mut self, path: &FieldPath, parsed: Result<T, impl Display>) -> Option<T> {
        match parsed {
            Ok(value) => Some(value),
            Err(error) => self.invalid(path, error),
        }
    }

    /// Reports a reference into another namespace that has no ReferenceGrant, or is not watched.
    pub(crate) fn not_permitted<T>(
        &mut self,
        path: &FieldPath,
        target: impl Display,
        namespace: &str,
    ) -> Option<T> {
        if !self.view.is_watched(namespace) {
            return self.invalid(path, format_args!("{target} {NOT_WATCHED}"));
        }
        let problem = format_args!("the reference to {target} is not permitted by a ReferenceGrant");
        self.report(self.causes.not_permitted, path, problem);
        None
    }

    /// Reports a value of an enumeration that this release does not know.
    pub(crate) fn unknown<T>(&mut self, path: &FieldPath, value: &str) -> Option<T> {
        self.invalid(path, format_args!("{value:?} is not supported"))
    }

    /// Returns the `value` of an optional field that is required in this case, for example by a `type` field. Reports an error
    /// if it is absent.
    pub(crate) fn required<T>(&mut self, path: &FieldPath, value: Option<T>) -> Option<T> {
        value.or_else(|| self.invalid(path, "the field is required"))
    }

    /// Reports a field that has no effect.
    pub(crate) fn ignored(&mut self, path: &FieldPath, reason: impl Display) {
        let message = format!("{path} has no effect: {reason}");
        self.findings.push(Finding::new(self.causes.ignored, path.clone(), message));
    }

    /// Warns about a field with the same cause as `ignored`, but without the words "has no effect". It is for a field that
    /// has only part of its effect, or whose `problem` says by itself what the effect is.
    pub(crate) fn partly_ignored(&mut self, path: &FieldPath, problem: impl Display) {
        self.report(self.causes.ignored, path, problem);
    }

    pub(crate) fn deprecated(&mut self, path: &FieldPath, replacement: &str) {
        let message = format!("{path} is deprecated: use {replacement}");
        self.findings.push(Finding::new(self.causes.deprecated, path.clone(), message));
    }

    /// Reports the filters that the engine does not have.
    pub(crate) fn require_filters(&mut self, path: &FieldPath, filters: &[Filter]) {
        let supported = self.view.engine().capabilities.filters;
        for kind in filters.iter().map(Filter::kind).filter(|kind| !supported.contains(*kind)) {
            self.invalid::<()>(path, format_args!("this engine has no {kind} filter"));
        }
    }

    /// An integer that must be in a range.
    pub(crate) fn integer<T: TryFrom<i64> + PartialOrd + Display>(
        &mut self,
        path: &FieldPath,
        value: impl Into<i64>,
        range: RangeInclusive<T>,
    ) -> Option<T> {
        match T::try_from(value.into()) {
            Ok(value) if range.contains(&value) => Some(value),
            _ => self.invalid(path, format_args!("must be between {} and {}", range.start(), range.end())),
        }
    }

    /// An optional count, which must not be negative.
    pub(crate) fn count(&mut self, path: &FieldPath, value: Option<i32>) -> Option<u32> {
        self.integer(path, value?, 0..=u32::MAX)
    }

    /// An optional size in bytes, which must be in a range.
    pub(crate) fn bytes(
        &mut self,
        path: &FieldPath,
        value: Option<&ByteQuantity>,
        range: RangeInclusive<u32>,
    ) -> Option<u32> {
        let bytes = value?.bytes().and_then(|bytes| i64::try_from(bytes).ok());

        // A size that cannot be represented is reported as out of range.
        self.integer(path, bytes.unwrap_or(i64::MAX), range)
    }

    /// An optional duration, which must not be zero.
    pub(crate) fn period(&mut self, path: &FieldPath, value: Option<ApiDuration>) -> Option<Duration> {
        let value = value?;
        if value.is_zero() { self.invalid(path, "must be above zero") } else { Some(value.get()) }
    }

    /// An optional [`period`](Self::period) for background work of the proxy, such as health checks. A value below
    /// [`MIN_INTERVAL`] is raised to it, with a warning.
    pub(crate) fn interval(&mut self, path: &FieldPath, value: Option<ApiDuration>) -> Option<Duration> {
        let interval = self.period(path, value)?;
        if interval < MIN_INTERVAL {
            self.partly_ignored(path, format_args!("it is raised to the minimum of {MIN_INTERVAL:?}"));
        }
        Some(interval.max(MIN_INTERVAL))
    }

    pub(crate) fn header_name(&mut self, path: &FieldPath, name: &str) -> Option<HeaderName> {
        HeaderName::new(name)
            .or_else(|| self.invalid(path, format_args!("{name:?} is not a valid header name")))
    }

    pub(crate) fn header_names(&mut self, path: &FieldPath, names: &[Arc<str>]) -> Vec<HeaderName> {
        self.each(path, names, |validator, path, name| validator.header_name(path, name))
    }

    /// The optional name of a header that carries a credential or an identity. A filter will remove or set this header, so it
    /// must not be one that the proxy itself relies on. An empty name counts as absent.
    pub(crate) fn identity_header(&mut self, path: &FieldPath, name: Option<&str>) -> Option<HeaderName> {
        let name = name.filter(|name| !name.is_empty())?;
        let name = self.header_name(path, name)?;
        if name.is_hop_by_hop_or_framing() || name.as_str() == "host" {
            return self
                .invalid(path, format_args!("{} cannot carry a credential or an identity", name.as_str()));
        }
        Some(name)
    }

    /// The value of a header. It is never shown in a message, since it may be a credential.
    pub(crate) fn header_value(&mut self, path: &FieldPath, value: &str) -> Option<HeaderValue> {
        HeaderValue::new(value.as_bytes()).or_else(|| self.invalid(path, "the value has control characters"))
    }

    /// A header to add or set, whose value may have command operators.
    pub(crate) fn header(
        &mut self,
        path: &FieldPath,
        name: &str,
        value: &str,
    ) -> Option<(HeaderName, FormatString)> {
        let name = self.header_name(&path.field("name"), name)?;
        if name.is_hop_by_hop_or_framing() {
            return self.invalid(&path.field("name"), format_args!("only the proxy sets {}", name.as_str()));
        }

        let value_path = path.field("value");
        let value = value.trim_ascii();
        // This only checks for control characters.
        self.header_value(&value_path, value)?;
        Some((name, self.message_format(&value_path, value)?))
    }

    /// Text with Envoy's command operators, such as `%REQ(x)%`, for a header or a body.
    ///
    /// In a cluster the text may not use `%ENVIRONMENT%`, because Envoy's environment can hold secrets that the author must not
    /// see. `%COALESCE%` is forbidden too, because it can wrap any other operator.
    pub(crate) fn message_format(&mut self, path: &FieldPath, text: &str) -> Option<FormatString> {
        let format = self.format_string(path, text)?;
        let operators = envoy_only_operators(&format);
        let reads_environment = operators.contains("ENVIRONMENT") || operators.contains("COALESCE");

        // Only an engine with Envoy's operators expands these two.
        if reads_environment
            && self.view.engine().capabilities.envoy_log_operators
            && self.view.engine().source != Source::Files
        {
            return self
                .invalid(path, "in a cluster, headers and bodies may not use %ENVIRONMENT% or %COALESCE%");
        }
        Some(format)
    }

    /// Text with command operators. Those that the engine lacks are reported.
    pub(crate) fn format_string(&mut self, path: &FieldPath, text: &str) -> Option<FormatString> {
        let format = self.valid(path, FormatString::new(text))?;
        if !self.view.engine().capabilities.envoy_log_operators {
            for name in envoy_only_operators(&format) {
                self.partly_ignored(path, format_args!("only Envoy has a value for %{name}%"));
            }
        }
        Some(format)
    }

    /// Checks that a regular expression is within its namespace's share of the memory budget.
    pub(crate) fn within_budget(&mut self, path: &FieldPath, text: &str) -> Option<()> {
        self.valid(path, check_budget(self.view, self.objects, text))
    }

    /// A regular expression, which must be within the memory budget.
    pub(crate) fn pattern(&mut self, path: &FieldPath, text: &str) -> Option<Pattern> {
        self.within_budget(path, text)?;
        self.valid(path, Pattern::new(text))
    }

    /// A CEL expression about a request.
    pub(crate) fn condition(&mut self, path: &FieldPath, source: &str) -> Option<CelCondition> {
        self.valid(path, check_condition_budget(self.view, self.objects, source))?;
        self.valid(path, CelCondition::new(source))
    }

    /// The path match with the `type` and `value` of the object at `path`.
    pub(crate) fn path_match(
        &mut self,
        path: &FieldPath,
        kind: &PathMatchType,
        value: &Arc<str>,
    ) -> Option<PathMatch> {
        self.add(literal_wildcard(kind, value, || path.clone()));
        match kind {
            PathMatchType::Exact => Some(PathMatch::Exact(Arc::clone(value))),
            PathMatchType::PathPrefix => Some(PathMatch::Prefix(value.trim_end_matches('/').into())),
            PathMatchType::RegularExpression => {
                self.pattern(&path.field("value"), value).map(PathMatch::Regex)
            }
            PathMatchType::Other(other) => self.unknown(&path.field("type"), other),
        }
    }

    pub(crate) fn string_match(
        &mut self,
        path: &FieldPath,
        source: &api::StringMatch,
    ) -> Option<StringMatch> {
        let value = Arc::clone(&source.value);
        match &source.match_type {
            None | Some(StringMatchType::Exact) => Some(StringMatch::Exact(value)),
            Some(StringMatchType::Prefix) => Some(StringMatch::Prefix(value)),
            Some(StringMatchType::Suffix) => Some(StringMatch::Suffix(value)),
            Some(StringMatchType::RegularExpression) => {
                self.pattern(&path.field("value"), &value).map(StringMatch::Regex)
            }
            Some(StringMatchType::Other(other)) => self.unknown(&path.field("type"), other),
        }
    }

    /// Converts each item of a list, and leaves out the invalid ones.
    pub(crate) fn each<S, T>(
        &mut self,
        path: &FieldPath,
        items: &[S],
        mut convert: impl FnMut(&mut Self, &FieldPath, &S) -> Option<T>,
    ) -> Vec<T> {
        // `collect` would reserve capacity for four, while most lists have one item.
        let mut list = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            if let Some(converted) = convert(self, &path.index(index), item) {
                list.push(converted);
            }
        }
        list
    }
}

/// The operators that only Envoy supports.
pub(crate) fn envoy_only_operators(format: &FormatString) -> BTreeSet<&'static str> {
    let operators = format.parts().iter().filter_map(|part| match part {
        Part::Operator { operator: Operator::EnvoyOnly(name), .. } => Some(*name),
        Part::Operator { .. } | Part::Literal(_) => None,
    });
    operators.collect()
}

/// Warns of the fields that a policy of this `kind` sets, and that the engine ignores. `settings` are the policy's fields
/// as JSON, and `base` is their path in the object.
pub(crate) fn ignored_fields(
    view: &View<'_>,
    kind: Kind,
    settings: &Value,
    base: &FieldPath,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for field in view.engine().capabilities.ignored_policy_fields.iter().filter(|field| field.kind == kind) {
        let honoured_value = field.except.and_then(|value| serde_json::from_str::<Value>(value).ok());
        for (path, value) in matching_values(settings, base, field.path) {
            if Some(value) != honoured_value.as_ref() {
                let message = format!("{path} has no effect: {}", field.reason);
                findings.push(Finding::new(&POLICY_FIELD_IGNORED, path, message));
            }
        }
    }
    findings
}
