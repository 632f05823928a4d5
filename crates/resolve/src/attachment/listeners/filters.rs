//! Listener filters, which run on every request before routing.
//!
//! Source: `Gateway.spec.listeners.filters` and `ListenerSet.spec.listeners.filters` field documentation; GEP-5224.

use portcullis_api::external_auth::{ExternalAuth, ExternalAuthProtocol};
use portcullis_api::listener::{self, ListenerFilter, ListenerFilterType};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{self as model, Failure, FailureReason, FilterKind, ListenerFilters};

use super::declared::DeclaredListeners;
use crate::attachment::restrictions::RestrictionsOf;
use crate::base::causes::{
    Cause, INVALID_LISTENER_FILTER_REF, LISTENER_FILTER_CANNOT_SET_HOST, LISTENER_FILTER_INVALID,
    REF_NOT_PERMITTED, UNSUPPORTED_LISTENER_VALUE,
};
use crate::base::engine::Capabilities;
use crate::base::finding::{Finding, messages};
use crate::base::memo::Query;
use crate::base::protocol::Protocol;
use crate::base::view::View;
use crate::references::backends::UnresolvedBackend;
use crate::references::gateway_api_filters::{self, FilterError, extension_ref, external_auth};

/// Whether a protocol carries HTTP requests, so that filters can apply.
pub(crate) fn is_supported_on(protocol: Protocol) -> bool {
    match protocol {
        Protocol::Http | Protocol::Https | Protocol::Http3 => true,
        Protocol::Tls | Protocol::Tcp | Protocol::Udp => false,
    }
}

/// The error for filters on a listener that does not carry HTTP. A Gateway with this mistake is already rejected when it is
/// loaded, but a ListenerSet is not.
pub(super) fn misplaced(protocol: &listener::Protocol, path: FieldPath) -> Finding {
    let message = format!("filters are supported on HTTP and HTTPS listeners, not on {protocol}");
    Finding::new(&LISTENER_FILTER_INVALID, path, message)
}

/// Validates the filters in the list at `path`, without reading other objects. Any order of filters is valid.
pub(super) fn errors(filters: &[ListenerFilter], engine: &Capabilities, path: &FieldPath) -> Vec<Finding> {
    let mut errors = Vec::new();
    for (index, filter) in filters.iter().enumerate() {
        if let Err((cause, problem)) = validate(filter, engine) {
            errors.push(Finding::new(cause, path.index(index), with_filter_index(index, &problem)));
        }
    }
    errors
}

/// Checks one filter. The error has the cause and the message of a finding.
fn validate(filter: &ListenerFilter, engine: &Capabilities) -> Result<(), (&'static Cause, String)> {
    match &filter.filter_type {
        ListenerFilterType::ExternalAuth => {
            let Some(source) = &filter.external_auth else {
                return Err((&LISTENER_FILTER_INVALID, "ExternalAuth has no configuration".to_owned()));
            };
            if let ExternalAuthProtocol::Other(other) = &source.protocol {
                return Err((
                    &UNSUPPORTED_LISTENER_VALUE,
                    format!("ExternalAuth protocol {other} is not supported"),
                ));
            }

            let invalid = |error: FilterError| (&LISTENER_FILTER_INVALID, error.to_string());
            gateway_api_filters::check_supported(engine, FilterKind::Auth, &filter.filter_type)
                .map_err(invalid)?;
            external_auth::options(source).map_err(invalid)?;
            Ok(())
        }
        ListenerFilterType::ExtensionRef if filter.extension_ref.is_none() => {
            Err((&LISTENER_FILTER_INVALID, "ExtensionRef has no configuration".to_owned()))
        }
        ListenerFilterType::ExtensionRef => Ok(()),
        ListenerFilterType::Other(other) => {
            Err((&UNSUPPORTED_LISTENER_VALUE, format!("filter {other} is not supported")))
        }
    }
}

/// Prefixes a message with the filter's index.
fn with_filter_index(index: usize, what: &str) -> String {
    format!("filters.requests[{index}]: {what}")
}

/// Query: resolves the filters of the listener that `owner` declares at `index`. If any of them cannot be run, every request
/// fails.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FiltersOf {
    pub(crate) owner: ObjectKey,
    pub(crate) index: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FilterOutcome {
    pub(crate) filters: ListenerFilters,
    /// References that do not resolve.
    pub(crate) unresolved: Vec<Finding>,
    /// Warnings and informational findings.
    pub(crate) notes: Vec<Finding>,
}

impl Query for FiltersOf {
    type Value = FilterOutcome;

    fn compute(&self, view: &View<'_>) -> FilterOutcome {
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let Some(listener) = listeners.get(self.index).filter(|listener| !listener.filters.is_empty()) else {
            return FilterOutcome::default();
        };

        let path = listener.path.fields("filters.requests");
        let mut reader =
            FilterResolver { view, owner: &self.owner, auths: Vec::new(), outcome: FilterOutcome::default() };
        let mut failures = errors(&listener.filters, &view.engine().capabilities, &path);
        for (index, filter) in listener.filters.iter().enumerate() {
            if let Some(finding) = reader.read(filter, index, &path.index(index)) {
                failures.push(finding);
            }
        }

        let FilterResolver { auths, mut outcome, .. } = reader;
        outcome.filters = if failures.is_empty() {
            // `Ask` holds the ExternalAuth checks to run on each request.
            ListenerFilters::Ask(auths)
        } else {
            ListenerFilters::Fail(Failure {
                status: 500,
                reason: FailureReason::FilterUnresolved,
                message: messages(&failures).into(),
            })
        };
        outcome
    }
}

/// Resolves the references of one listener's filters.
struct FilterResolver<'a> {
    view: &'a View<'a>,
    owner: &'a ObjectKey,
    /// The ExternalAuth filters that have been resolved.
    auths: Vec<model::ExternalAuth>,
    outcome: FilterOutcome,
}

impl FilterResolver<'_> {
    /// Resolves a filter, and records its findings. Returns the error if the filter refers to something unusable, and `None`
    /// if it is fine.
    fn read(&mut self, filter: &ListenerFilter, index: usize, path: &FieldPath) -> Option<Finding> {
        let finding = match (&filter.external_auth, &filter.extension_ref) {
            (Some(source), _) => self.external_auth(source, index, path)?,
            // No kind of extension is supported on a listener.
            (None, Some(extension)) => {
                let problem = extension_ref::unsupported(extension).to_string();
                Finding::new(
                    &INVALID_LISTENER_FILTER_REF,
                    path.field("extensionRef"),
                    with_filter_index(index, &problem),
                )
            }
            (None, None) => return None,
        };

        // A cause with a `reason` (for a status condition) makes the ResolvedRefs condition false. Other causes are only notes.
        if finding.cause.reason.is_empty() {
            self.outcome.notes.push(finding.clone());
        } else {
            self.outcome.unresolved.push(finding.clone());
        }
        Some(finding)
    }

    /// Resolves an ExternalAuth filter into `auths`. Returns why its authorization service cannot be used, if it cannot.
    ///
    /// The condition reason is `InvalidListenerFilterRef`, with two exceptions: a missing ReferenceGrant gives
    /// `RefNotPermitted`, and unusable backend TLS affects no condition.
    fn external_auth(&mut self, source: &ExternalAuth, index: usize, path: &FieldPath) -> Option<Finding> {
        if let Some(http) = &source.http
            && http.allowed_response_headers.iter().any(|name| name.eq_ignore_ascii_case("host"))
        {
            let path = path.fields(external_auth::RESPONSE_HEADERS_PATH);
            self.outcome.notes.push(Finding::from_cause(&LISTENER_FILTER_CANNOT_SET_HOST, path));
        }

        match external_auth::resolve(self.view, self.owner, source) {
            Ok(auth) => {
                self.outcome.notes.extend(external_auth::empty_list_warning(&auth, path));

                // The Gateway's owner may restrict which addresses a ListenerSet's services can have.
                let restrictions = self.view.get(&RestrictionsOf { parent: self.owner.clone() });
                let error = restrictions.check_addresses(self.view, &auth.cluster, path);
                self.auths.push(auth);
                error
            }
            // These are errors in the filter itself, which `compute` has already collected from `errors`.
            Err(FilterError::Invalid(..) | FilterError::Unresolved(..)) => None,
            Err(FilterError::RequiredBackend(backend) | FilterError::OptionalBackend(backend)) => {
                let UnresolvedBackend { cause, message, .. } = backend;
                let path = path.fields("externalAuth.backendRef");
                let message = with_filter_index(index, &format!("ExternalAuth: {message}"));
                if cause.reason == REF_NOT_PERMITTED.reason || cause.reason.is_empty() {
                    return Some(Finding::new(cause, path, message));
                }
                let hint = Some(cause.rule.hint.into());
                Some(Finding { hint, ..Finding::new(&INVALID_LISTENER_FILTER_REF, path, message) })
            }
        }
    }
}
