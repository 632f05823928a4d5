//! Creates and removes the TXT records with which DNS-01 challenges prove control of a domain (RFC 8555 §8.4).
//!
//! A *provider* is the service through which the domain's records are changed. A record should be removed there when
//! its order has ended, even if this process crashes first. So each record is added to a list in the state directory
//! before it is created. A listed record whose order has ended is a *leftover*, and this or a later process removes it.
//! Records that are not in the list are never touched.
//!
//! Read in this order: `zone` (where a record belongs, and when it is visible), the providers `rfc2136`, `cloudflare` and
//! `program`, `validation` (when the CA may look), and `exchange` (DNS messages).

mod cloudflare;
mod exchange;
mod program;
mod rfc2136;
mod validation;
mod zone;

use std::io;
use std::path::{Path, PathBuf};

use portcullis_store::{DnsChallenge, DnsProvider};
use serde::{Deserialize, Serialize};

use crate::error::{AcmeError, DnsError};
use crate::limits::MAX_LEFTOVER_RECORDS;
use crate::storage::{LockedFile, StateFile};
use cloudflare::Cloudflare;
pub(crate) use validation::Validation;
use zone::Resolvers;

/// The TTL of a challenge's record, in seconds. Cloudflare allows no less.
const RECORD_TTL: u32 = 60;

/// A challenge's record, as it is stored. The names are in lower case, with a trailing dot.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
struct TxtRecord {
    zone: String,
    name: String,
    value: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RecordAction {
    Add,
    Remove,
}

/// Publishes and removes the records for one certificate.
pub(crate) struct DnsSolver {
    /// The certificate's hostname, without any leading `*.`.
    domain: String,
    challenge: DnsChallenge,
    /// The program of `--acme-dns-program`, for the provider that runs a program.
    program: Option<PathBuf>,
    /// The list of the records that may still exist at the provider.
    records_file: StateFile,
    state_dir: PathBuf,
}

/// A lock on a domain's challenge records, which also excludes other processes.
///
/// Orders for `example.com` and `*.example.com` use the same record name, and some providers keep only one value for a
/// name. So these orders must take turns.
pub(crate) struct DnsSession<'s> {
    solver: &'s DnsSolver,
    locked: LockedFile,
}

impl DnsSolver {
    pub(crate) fn new(
        hostname: &str,
        challenge: DnsChallenge,
        program: Option<PathBuf>,
        state_dir: &Path,
    ) -> DnsSolver {
        let domain = hostname.trim_start_matches("*.").to_owned();
        let records_file = StateFile::dns_records(state_dir, &domain);
        DnsSolver { domain, challenge, program, records_file, state_dir: state_dir.to_owned() }
    }

    /// Waits until nobody else is changing the domain's records.
    pub(crate) async fn session(&self) -> Result<DnsSession<'_>, AcmeError> {
        Ok(DnsSession { solver: self, locked: self.records_file.lock().await? })
    }

    /// Removes the leftover records. A failure is only logged, and the next call tries again.
    pub(crate) async fn clean_up(&self) {
        if self.has_no_leftovers() {
            return;
        }
        let removal = async { self.session().await?.remove_leftovers().await };
        if let Err(error) = removal.await {
            tracing::warn!(domain = %self.domain, error = %error.to_line(), "cannot remove the challenge's TXT records");
        }
    }

    /// Whether the list of records is missing or empty.
    ///
    /// A damaged list does not count as empty. `clean_up` then goes on to overwrite it with a valid list, so that the
    /// damage is not logged again and again.
    fn has_no_leftovers(&self) -> bool {
        match self.records_file.read() {
            Ok(None) => true,
            Ok(Some(text)) => {
                serde_json::from_str::<Vec<TxtRecord>>(&text).is_ok_and(|records| records.is_empty())
            }
            Err(_) => false,
        }
    }

    /// The records that may still exist at the provider.
    fn stored(&self) -> Result<Vec<TxtRecord>, AcmeError> {
        let Some(text) = self.records_file.read()? else { return Ok(Vec::new()) };

        // A damaged list must not fail the order. At worst, an old record stays in DNS. That is harmless, whereas a
        // failed order could let the certificate expire.
        Ok(serde_json::from_str(&text).unwrap_or_else(|error| {
            let path = self.records_file.path();
            tracing::warn!(path = %path.display(), %error, "ignoring a damaged list of TXT records to remove");
            Vec::new()
        }))
    }

    /// Adds or removes a record at the provider.
    async fn apply(&self, action: RecordAction, record: &TxtRecord) -> Result<(), DnsError> {
        match &self.challenge.provider {
            DnsProvider::Cloudflare(token) => Cloudflare::new(token).apply(action, record).await?,
            DnsProvider::Rfc2136 { host, port, key_name, algorithm, key } => {
                let signer = rfc2136::signer(key_name, algorithm, key)?;
                rfc2136::apply(host, *port, &signer, action, record).await?;
            }
            DnsProvider::Program(entries) => {
                let path = self.program.as_deref().ok_or(DnsError::NoProgram)?;
                program::apply(path, entries, action, record).await?;
            }
            _ => return Err(DnsError::UnsupportedProvider),
        }
        Ok(())
    }
}

impl DnsSession<'_> {
    /// Creates the record with `value`, and waits until the CA can see it.
    ///
    /// The caller must keep the result until the CA has validated the record. When it is dropped, it notes the time, so
    /// that the next validation of the same name can wait for the CA's cache to expire.
    pub(crate) async fn publish(&self, value: String) -> Result<Validation, AcmeError> {
        let resolvers = Resolvers::new(&self.solver.challenge.resolvers);
        let name = resolvers.record_name(&self.solver.domain).await?;
        let zone = resolvers.zone_of(&name).await?;
        let record = TxtRecord { zone: zone.name.to_ascii(), name: name.to_ascii(), value };

        // These are the leftovers that could not be removed just now. They stay in the list, to be tried again later.
        let mut records = self.remove_leftovers().await?;

        // A name belongs to only one zone. If a leftover has this name but another zone, the resolvers gave that
        // earlier order a wrong zone, as a home router may. Removing the record from that zone would fail forever, so
        // stop trying.
        records.retain(|earlier| {
            let is_in_wrong_zone = earlier.name == record.name && earlier.zone != record.zone;
            !is_in_wrong_zone
        });

        // List the new record before creating it. It may be listed already, since a CA repeats the value of a challenge
        // that is still pending. It goes first, so that a full list drops its oldest record and not this one.
        records.retain(|earlier| *earlier != record);
        records.insert(0, record.clone());
        records.truncate(MAX_LEFTOVER_RECORDS);
        self.store(&records)?;

        // If a wrong zone could be the cause of an error, the message says which zone was used, and which resolvers
        // named it.
        let with_zone_hint = |error| resolvers.explain(error, &zone);
        self.solver.apply(RecordAction::Add, &record).await.map_err(with_zone_hint)?;
        tracing::info!(name = %record.name, "created the challenge's TXT record; waiting for the nameservers");
        zone.wait_for(&name, &record.value).await.map_err(with_zone_hint)?;

        // The CA may still have cached this name's records from an earlier validation. `begin` waits until they expire.
        let time_file = StateFile::dns_validation(&self.solver.state_dir, &record.name);
        Validation::begin(&time_file, &record.name).await
    }

    /// Removes all listed records at the provider. They are all leftovers, since the lock that `self` holds keeps out any other
    /// order. Returns those whose removal failed, which stay in the list for another try.
    async fn remove_leftovers(&self) -> Result<Vec<TxtRecord>, AcmeError> {
        let mut remaining = Vec::new();
        for record in self.solver.stored()? {
            match self.solver.apply(RecordAction::Remove, &record).await {
                Ok(()) => {}
                Err(error) if error.is_unknown_zone() => {
                    tracing::info!(name = %record.name, zone = %record.zone, "forgetting a TXT record in a zone that the provider does not have");
                }
                Err(error) => {
                    let error = AcmeError::from(error).to_line();
                    tracing::warn!(name = %record.name, %error, "cannot remove the challenge's TXT record");
                    remaining.push(record);
                }
            }
        }

        self.store(&remaining)?;
        Ok(remaining)
    }

    /// Replaces the list of the records that may exist at the provider.
    fn store(&self, records: &[TxtRecord]) -> Result<(), AcmeError> {
        let text = serde_json::to_string(records).map_err(io::Error::other);
        self.locked.write(&text.map_err(AcmeError::storage(self.solver.records_file.path()))?)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use portcullis_testkit::dns::{NOERROR, Record, ScriptedServer};

    use super::*;
    use crate::manager::tests::golden_state;

    pub(super) fn record() -> TxtRecord {
        TxtRecord { zone: "app.test.".into(), name: "_acme-challenge.app.test.".into(), value: "ours".into() }
    }

    #[test]
    fn the_stored_records_of_format_version_1_are_read() {
        let challenge = DnsChallenge::new(DnsProvider::Program([].into()), Vec::new());
        let solver = DnsSolver::new("*.app.test", challenge, None, &golden_state());
        assert_eq!(solver.stored().unwrap(), [record()]);
    }

    #[tokio::test]
    async fn a_damaged_list_of_records_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let challenge = DnsChallenge::new(DnsProvider::Program([].into()), Vec::new());
        let solver = DnsSolver::new("app.test", challenge, None, folder.path());
        solver.session().await.unwrap().locked.write("[{").unwrap();
        solver.clean_up().await;
        assert_eq!(solver.records_file.read().unwrap().as_deref(), Some("[]"));
    }

    /// A resolver that knows one zone, whose nameserver it is too.
    fn resolver_with_zone(zone: &str) -> ScriptedServer {
        let answers = [Record::ns(zone, "ns.test"), Record::address("ns.test", "127.0.0.1")];
        ScriptedServer::start((Ipv4Addr::LOCALHOST, 0).into(), move |query| {
            vec![query.response(NOERROR, &answers)]
        })
    }

    /// A solver for `app.test` whose provider fails at everything.
    fn failing_solver(resolver: &ScriptedServer, state_dir: &Path) -> DnsSolver {
        let challenge = DnsChallenge::new(DnsProvider::Program([].into()), vec![resolver.address]);
        DnsSolver::new("app.test", challenge, Some("false".into()), state_dir)
    }

    async fn publishing_error(solver: &DnsSolver, value: &str) -> String {
        solver.session().await.unwrap().publish(value.into()).await.err().unwrap().to_string()
    }

    #[tokio::test]
    async fn an_error_names_the_zone_the_resolvers_and_the_remedy() {
        let folder = tempfile::tempdir().unwrap();
        let remedy = "set public resolvers with `site set HOST --acme --dns-resolvers` or acmeDNSResolvers";

        let router = resolver_with_zone("test");
        let expected = format!(
            "false failed: exit status: 1: no message. The resolvers ({}) put the record in the zone test. \
             If the CA sees another zone or other nameservers, {remedy}",
            router.address
        );
        assert_eq!(publishing_error(&failing_solver(&router, folder.path()), "ours").await, expected);

        let router = resolver_with_zone("other.test");
        let expected = format!(
            "the resolvers ({}) know no zone with nameservers for _acme-challenge.app.test.; {remedy}",
            router.address
        );
        assert_eq!(publishing_error(&failing_solver(&router, folder.path()), "ours").await, expected);
    }

    #[tokio::test]
    async fn a_record_that_cannot_be_removed_is_kept_unless_its_zone_was_wrong() {
        let folder = tempfile::tempdir().unwrap();
        publishing_error(&failing_solver(&resolver_with_zone("test"), folder.path()), "misled").await;

        let solver = failing_solver(&resolver_with_zone("app.test"), folder.path());
        publishing_error(&solver, "ours").await;
        publishing_error(&solver, "later").await;
        assert_eq!(solver.stored().unwrap(), [TxtRecord { value: "later".into(), ..record() }, record()]);
    }
}
