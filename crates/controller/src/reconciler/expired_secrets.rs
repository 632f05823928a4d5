//! The warning about a listener's Secret whose certificate has expired. Resolution has no clock, so it cannot give it.

use std::collections::BTreeSet;

use jiff::Timestamp;
use portcullis_api::{Kind, ObjectKey};
use portcullis_controller_core::object_key;
use portcullis_model::Model;
use portcullis_store::ChangeSet;

use super::change_log::ChangeLog;

/// The Secrets that were logged, each with its expiry in seconds since the Unix epoch.
#[derive(Debug, Default)]
pub(super) struct ExpiredSecrets(BTreeSet<(ObjectKey, i64)>);

impl ExpiredSecrets {
    /// Logs the expired certificates of `model` that are not in the log yet. `changes` are those that led to it.
    pub(super) fn log_new(&mut self, model: &Model, changes: &ChangeSet) {
        // The frequent changes load no certificate, and must not cost a visit to every listener.
        if changes.objects.iter().all(|key| key.kind.is_route() || key.kind == Kind::EndpointSlice) {
            return;
        }
        let now = Timestamp::now().as_second();
        let listeners = model.ports.values().flat_map(|port| &port.listeners);
        let expired: BTreeSet<(ObjectKey, i64)> = listeners
            .filter_map(|listener| listener.protocol.tls())
            .flat_map(|tls| tls.all_certificates())
            .filter(|certificate| certificate.not_after() <= now)
            // An ACME certificate has no object. Its failed orders report its expiry.
            .filter_map(|certificate| Some((object_key(certificate.origin())?, certificate.not_after())))
            .collect();
        let mut change_log = ChangeLog::default();
        for (secret, not_after) in expired.difference(&self.0) {
            change_log.expiry(secret, Timestamp::from_second(*not_after).unwrap_or(Timestamp::MIN));
        }
        change_log.end();
        self.0 = expired;
    }
}
