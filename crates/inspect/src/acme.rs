//! Lets commands such as `check` see the state of automatic (ACME) certificates.
//!
//! The manifests do not say whether a certificate has been issued. Only the running process that orders the
//! certificates knows that, so it serves an [`AcmeReport`] on its admin address. A command fetches the report, adds the
//! states to the command's own store of objects, and resolves the configuration again. The command then shows the same
//! status conditions and diagnostics as the running process.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use portcullis_api::{Diagnostic, Kind, Object, ObjectKey, Severity};
use portcullis_controller_core::{FatalError, Snapshot};
use portcullis_model::Certificate;
use portcullis_resolve::Resolved;
use portcullis_store::{AcmeChallenge, AcmeRequest, AcmeState, Change, KeyedChain, Report, Store};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde::{Deserialize, Serialize};

use crate::admin::{ADDRESS_HINT, AdminResponse};
use crate::offline::{ACME_CODES, listener_index};
use crate::origin::origin;
use crate::trace::ListenerView;
use crate::{Offline, lint};

/// The automatic certificates of a running process, without their keys.
#[derive(Debug, Deserialize, Serialize)]
pub struct AcmeReport {
    certificates: Vec<ReportedCertificate>,
}

/// The state of one automatic certificate. If it has neither an expiry nor an error, its first order is in progress.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct ReportedCertificate {
    #[serde(flatten)]
    id: CertificateId,
    /// The expiry of the certificate that is served.
    not_after: Option<Timestamp>,
    /// Why the last order failed.
    error: Option<Arc<str>>,
}

/// Identifies a certificate request across processes. A command uses it to match each reported certificate with a
/// request from the manifests that the command has read.
#[derive(Debug, PartialEq, Eq, Deserialize, Serialize)]
struct CertificateId {
    /// `namespace/name`.
    gateway: String,
    hostname: Arc<str>,
    /// The directory URL of the ACME server.
    directory: Arc<str>,
    /// The ACME challenge type. `None` for DNS-01, and if nothing can be ordered.
    challenge: Option<String>,
}

impl CertificateId {
    fn for_request(request: &AcmeRequest) -> CertificateId {
        let challenge = request.challenge.map(|challenge| match challenge {
            AcmeChallenge::Http01 => "http-01",
            AcmeChallenge::TlsAlpn01 => "tls-alpn-01",
        });
        CertificateId {
            gateway: format!("{}/{}", request.gateway.namespace, request.gateway.name),
            hostname: Arc::clone(&request.hostname),
            directory: Arc::clone(&request.directory),
            challenge: challenge.map(str::to_owned),
        }
    }
}

impl AcmeReport {
    /// The report's path on the admin address. The report contains hostnames and the CA's error messages, so it is
    /// under `/ui/`, where only clients that may open the dashboard can read it.
    pub const PATH: &str = "/ui/acme.json";

    pub(crate) fn from_snapshot(snapshot: &Snapshot) -> AcmeReport {
        let mut certificates = Vec::new();
        for request in snapshot.acme_requests.iter() {
            let Some(state) = snapshot.store.acme_state(request) else { continue };
            certificates.push(ReportedCertificate {
                id: CertificateId::for_request(request),
                not_after: expiry(request, state),
                error: state.error.clone(),
            });
        }
        AcmeReport { certificates }
    }
}

/// When the issued certificate expires. `None` if none has been issued, or if it cannot be parsed.
fn expiry(request: &AcmeRequest, state: &AcmeState) -> Option<Timestamp> {
    let KeyedChain(pem) = state.certificate.as_ref()?;
    // One PEM text holds both the chain and the key.
    let certificate = Certificate::parse(origin(&request.gateway), pem.as_bytes(), pem.as_bytes()).ok()?;
    Some(Timestamp::from_second(certificate.not_after()).unwrap_or(Timestamp::MAX))
}

impl ReportedCertificate {
    /// The state to put in the command's store. The store expects an issued certificate together with its private key.
    /// A report has no keys, so a generated placeholder stands in for the certificate.
    fn to_state(&self) -> Result<AcmeState, rcgen::Error> {
        let certificate = self.not_after.map(|not_after| self.placeholder(not_after)).transpose()?;
        Ok(AcmeState { certificate, challenge_certificate: None, error: self.error.clone() })
    }

    /// Generates a self-signed certificate with the real certificate's name, key type and expiry.
    fn placeholder(&self, not_after: Timestamp) -> Result<KeyedChain, rcgen::Error> {
        let key = KeyPair::generate()?;
        let mut parameters = CertificateParams::new([self.id.hostname.to_string()])?;
        let since_epoch = Duration::from_secs(not_after.as_second().max(0).unsigned_abs());
        parameters.not_after = date_time_ymd(1970, 1, 1) + since_epoch;

        let pem = key.serialize_pem() + &parameters.self_signed(&key)?.pem();
        Ok(KeyedChain(pem.into()))
    }
}

impl Offline {
    /// Whether a listener asks for an automatic certificate.
    pub fn uses_acme(&self) -> bool {
        !self.resolver.acme_requests().is_empty()
    }

    /// Fetches the state of automatic certificates from the process with this admin address, and resolves again.
    ///
    /// Without a running process, every automatic certificate is assumed to be issued. That assumption remains for a
    /// certificate that the process does not report. The process is only contacted if a listener asks for an automatic
    /// certificate.
    ///
    /// # Errors
    /// If the admin endpoint cannot be queried.
    pub fn read_acme_states(&mut self, admin: SocketAddr) -> Result<(), FatalError> {
        if !self.uses_acme() {
            return Ok(());
        }

        let report = fetch_report(admin)?;
        let mut changes = Vec::new();
        for request in &*self.resolver.acme_requests() {
            let id = CertificateId::for_request(request);
            let Some(reported) = report.certificates.iter().find(|reported| reported.id == id) else {
                continue;
            };
            let state = reported.to_state().map_err(|error| {
                FatalError::new(format!("cannot generate a placeholder certificate: {error}"))
            })?;
            changes.push(Change::Report(Report::Acme(Arc::clone(request), state)));
        }

        let changed = self.store.apply(changes);
        self.resolver.update(&self.store, &changed);
        Ok(())
    }

    /// Warns of automatic certificates that have expired or cannot be renewed. The listener keeps serving such a
    /// certificate, so its status conditions do not show the problem.
    pub fn acme_warnings(&self) -> Vec<Diagnostic> {
        let resolved = self.resolver.resolved();
        let ports: Vec<_> = resolved.model.ports.values().collect();

        let certificate_findings = lint::lint_certificates(&ports, Timestamp::now().as_second());
        let expired = certificate_findings.into_iter().filter(|finding| {
            // A certificate in a Secret was supplied by the user, so it is not an automatic one.
            let is_in_secret = finding.object.as_ref().is_some_and(|object| object.kind == Kind::Secret);
            *finding.rule == lint::CERTIFICATE_EXPIRED && !is_in_secret
        });

        let diagnostics = resolved.diagnostics.values().flat_map(|diagnostics| diagnostics.iter());
        let renewal_warnings = diagnostics.filter(|diagnostic| {
            ACME_CODES.contains(&diagnostic.rule.code) && diagnostic.severity() == Severity::Warning
        });

        expired.chain(renewal_warnings.cloned()).map(|warning| self.sources.with_position(warning)).collect()
    }
}

/// Fetches the state of automatic certificates.
fn fetch_report(admin: SocketAddr) -> Result<AcmeReport, FatalError> {
    let fetch = || -> io::Result<AcmeReport> {
        let response = AdminResponse::get(admin, AcmeReport::PATH)?;
        match response.status() {
            200 => Ok(serde_json::from_reader(io::BufReader::new(response))?),
            status => Err(io::Error::other(format!("it responds with status {status}"))),
        }
    };
    fetch().map_err(|error| {
        FatalError::new(format!("cannot query {admin} for its ACME certificates: {error}")).hint(ADDRESS_HINT)
    })
}

/// Why a listener's automatic certificate cannot be obtained or renewed. `None` if no such problem is reported.
pub(crate) fn listener_error(store: &Store, resolved: &Resolved, listener: &ListenerView) -> Option<String> {
    // The owner is the Gateway or ListenerSet that declares the listener. The diagnostics are attached to it.
    let owner = &listener.owner;
    let kind = [Kind::Gateway, Kind::ListenerSet].into_iter().find(|kind| kind.as_str() == owner.kind)?;
    let owner = ObjectKey::new(kind, owner.namespace.as_str(), owner.name.as_str());
    let listeners = match store.get(&owner)? {
        Object::Gateway(gateway) => &gateway.spec.listeners,
        Object::ListenerSet(set) => &set.spec.listeners,
        _ => return None,
    };

    // A diagnostic refers to a listener by its index in `spec.listeners`, not by its name.
    let index = listeners.iter().position(|declared| declared.name.as_str() == listener.name)?;
    let is_acme_error_of_listener = |diagnostic: &&Diagnostic| {
        ACME_CODES.contains(&diagnostic.rule.code)
            && diagnostic.severity() > Severity::Info
            && listener_index(&diagnostic.path) == Some(index)
    };

    resolved
        .diagnostics
        .get(&owner)?
        .iter()
        .find(is_acme_error_of_listener)
        .map(|diagnostic| diagnostic.message.clone())
}
